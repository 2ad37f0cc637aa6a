/* Tests the cache of credentials, with a source that the test holds up or lets fail. */
#include "backup/repository/identity.h"

#include <criterion/criterion.h>
#include <sched.h>
#include <stdio.h>

#include "base/thread.h"

constexpr int CALLERS = 16;

static atomic_int fetches, running, arrived;
static atomic_bool is_held, fails, never;
static _Atomic uint64_t lifetime_s, clock_ms;

static uint64_t now_ms(void)
{
    return clock_ms;
}

static bool fetch(const struct identity_source *, const struct token_client *client,
                  struct credentials *ret_credentials, struct error *error)
{
    cr_assert_eq(++running, 1);
    snprintf(ret_credentials->token, sizeof ret_credentials->token, "%d", ++fetches);
    ret_credentials->lifetime_s = lifetime_s;
    while (is_held && !*client->is_cancelled)
        sched_yield();
    running--;
    error_set(error, "busy");
    error_because(error, CAUSE_TRANSIENT);
    return !fails && !*client->is_cancelled;
}

static struct identity *open_as(const char *file)
{
    return identity_open(&(struct identity_source){ fetch, { [IDENTITY_FILE] = file }, now_ms });
}

static void fetches_await(int count)
{
    while (fetches < count)
        sched_yield();
}

struct caller {
    pthread_t thread;
    struct identity *identity;
    atomic_bool is_cancelled;
    bool ok;
    struct credentials credentials;
};

static struct caller callers[CALLERS];

static void *caller_run(void *owner)
{
    struct caller *c = owner;
    struct error error;
    arrived++;
    c->ok = identity_get(c->identity, &c->is_cancelled, &c->credentials, &error);
    return nullptr;
}

static void callers_start(int count)
{
    for (int i = 0; i < count; i++) {
        callers[i].identity = open_as("file");
        cr_assert_eq(thread_start(&callers[i].thread, 1 << 20, caller_run, &callers[i]), 0);
    }
    while (arrived < count)
        sched_yield();
    fetches_await(1);
}

static const char *token_of(struct identity *identity)
{
    static struct credentials credentials;
    struct error error;
    return identity_get(identity, &never, &credentials, &error) ? credentials.token : "none";
}

TestSuite(identity, .timeout = 60);

Test(identity, sixteen_handles_share_one_fetch_and_one_replacement)
{
    is_held = true;
    callers_start(CALLERS);
    is_held = false;
    for (int i = 0; i < CALLERS; i++)
        pthread_join(callers[i].thread, nullptr);
    for (struct caller *c = callers; c < callers + CALLERS; c++) {
        struct error error;
        bool are_new;
        cr_assert_str_eq(c->credentials.token, "1");
        cr_assert(identity_replace(c->identity, &never, &c->credentials, &are_new, &error));
        cr_assert(are_new);
        cr_assert_str_eq(c->credentials.token, "2");
        identity_close(c->identity);
    }
}

Test(identity, another_source_is_another_identity)
{
    struct identity *all[] = { open_as("a"), open_as("b"), open_as(nullptr), open_as("a") };
    const char *const tokens[] = { "1", "2", "3", "1" };
    for (size_t i = 0; i < 4; i++)
        cr_assert_str_eq(token_of(all[i]), tokens[i]);
    for (size_t i = 0; i < 4; i++)
        identity_close(all[i]);
}

constexpr uint64_t MINUTE_MS = 60'000;

Test(identity, a_renewal_comes_early_and_holds_up_no_request)
{
    struct identity *identity = open_as("file");
    lifetime_s = 3600;
    cr_assert_str_eq(token_of(identity), "1");
    is_held = true; /* a request that waited for the renewal would never return */
    clock_ms = 55 * MINUTE_MS;
    cr_assert_str_eq(token_of(identity), "1");
    fetches_await(2);
    cr_assert_str_eq(token_of(identity), "1");
    is_held = false;
    while (strcmp(token_of(identity), "2") != 0)
        sched_yield();
    clock_ms += 54 * MINUTE_MS;
    cr_assert_str_eq(token_of(identity), "2");
    identity_close(identity);
    cr_assert_eq(fetches, 2);
}

Test(identity, expired_credentials_are_not_used_and_retries_do_not_add_up)
{
    struct identity *identity = open_as("file");
    lifetime_s = 3600;
    cr_assert_str_eq(token_of(identity), "1");
    clock_ms = 60 * MINUTE_MS;
    fails = true;
    for (int i = 0; i < CALLERS; i++)
        cr_assert_str_eq(token_of(identity), "none");
    fails = false;
    clock_ms += 1000;
    cr_assert_str_eq(token_of(identity), "3");
    identity_close(identity);
}

Test(identity, a_failed_replacement_keeps_the_credentials)
{
    struct identity *identity = open_as("file");
    struct credentials credentials = { .token = "1" };
    struct error error;
    bool are_new;
    cr_assert_str_eq(token_of(identity), "1");
    fails = true;
    cr_assert_not(identity_replace(identity, &never, &credentials, &are_new, &error));
    cr_assert_eq(error.cause, CAUSE_TRANSIENT);
    cr_assert_str_eq(token_of(identity), "1");
    identity_close(identity);
}

Test(identity, a_cancelled_caller_aborts_the_fetch_and_the_others_start_another)
{
    is_held = true;
    callers_start(2);
    callers[0].is_cancelled = true;
    pthread_join(callers[0].thread, nullptr);
    fetches_await(2);
    is_held = false;
    pthread_join(callers[1].thread, nullptr);
    cr_assert(!callers[0].ok && callers[1].ok);
    identity_close(callers[0].identity);
    identity_close(callers[1].identity);
}
