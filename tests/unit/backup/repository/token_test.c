/* Tests which failures of a token service are worth waiting for, and when a token expires. */
#include "backup/repository/token.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/support/http_script.h"
#include "tests/support/no_cloud.h"

TestSuite(token, .init = no_cloud_environment);

Test(token, only_a_service_that_exists_can_be_busy)
{
    static const struct {
        enum token_service service;
        bool has_succeeded;
        const char *response; /* NULL: the port is closed */
        bool is_transient;
    } rows[] = {
        { TOKEN_METADATA, false, nullptr, false },  { TOKEN_METADATA, true, nullptr, true },
        { TOKEN_LOCAL, false, nullptr, true },      { TOKEN_REMOTE, false, nullptr, true },
        { TOKEN_METADATA, false, "404 No", false }, { TOKEN_METADATA, true, "404 No", true },
        { TOKEN_METADATA, false, "410 No", true },  { TOKEN_METADATA, false, "429 No", true },
        { TOKEN_REMOTE, false, "503 No", true },    { TOKEN_REMOTE, true, "400 No", false },
        { TOKEN_REMOTE, true, "404 No", false },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        const struct http_step steps[2] = { { { "GET" }, .response = rows[i].response } };
        static atomic_bool is_cancelled;
        const struct token_client client = { &is_cancelled, nullptr, rows[i].has_succeeded };
        char url[64];
        struct token response;
        struct error error;
        snprintf(url, sizeof url, "http://127.0.0.1:%d/?secret",
                 rows[i].response != nullptr ? http_script_begin(steps) : 1);
        const struct token_request request = { rows[i].service, "GET", .url = url };
        cr_assert_not(token_fetch(&client, &request, &response, &error));
        if (rows[i].response != nullptr)
            http_script_end();
        token_advise(&error, "advice");
        cr_assert_eq(error.cause == CAUSE_TRANSIENT, rows[i].is_transient, "row %zu", i);
        cr_assert_eq(strstr(error.message, "advice") == nullptr, rows[i].is_transient);
        cr_assert_null(strstr(error.message, "secret"));
    }
}

Test(token, an_expiry_may_have_a_fraction_and_a_time_zone)
{
    const char *const same[] = { "2200-01-01T12:00:00.123Z", "2200-01-01T13:30:00+01:30",
                                 "2200-01-01T04:00:00-08:00" };
    const char *const unknown[] = { "", "soon", "2200-01-01T12:00:00", "2001-01-01T00:00:00Z" };
    uint64_t left_s = token_seconds_until("2200-01-01T12:00:00Z");
    cr_assert_gt(left_s, 0);
    for (size_t i = 0; i < sizeof same / sizeof same[0]; i++)
        cr_assert_lt(left_s - token_seconds_until(same[i]), 600, "%s", same[i]);
    for (size_t i = 0; i < sizeof unknown / sizeof unknown[0]; i++)
        cr_assert_eq(token_seconds_until(unknown[i]), 0, "%s", unknown[i]);
}
