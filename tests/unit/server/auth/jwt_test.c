/* The tokens in tests/fixtures/jwt come from etcd's JWT library (see README.md there). */
#include "server/auth/jwt.h"

#include <criterion/criterion.h>
#include <stdio.h>

#define DIR "tests/fixtures/jwt/"

enum { NOW_MS = 1000 * 1000, EXPIRY_MS = 2000 * 1000 };

static const struct {
    const char *method;
    const char *private_key;
} methods[] = {
    { "RS256", "rsa.pem" },     { "RS384", "rsa.pem" },   { "RS512", "rsa.pem" },
    { "PS256", "rsa.pem" },     { "PS384", "rsa.pem" },   { "PS512", "rsa.pem" },
    { "ES256", "P-256.pem" },   { "ES384", "P-384.pem" }, { "ES512", "P-521.pem" },
    { "HS256", "secret" },      { "HS384", "secret" },    { "HS512", "secret" },
    { "EdDSA", "ed25519.pem" },
};

enum { METHODS = sizeof methods / sizeof methods[0] };

static struct jwt *jwt_of(size_t method)
{
    char path[200];
    struct error error;
    struct jwt *jwt;
    snprintf(path, sizeof path, DIR "%s", methods[method].private_key);
    const struct jwt_options options = { .sign_method = methods[method].method,
                                         .public_key_file = "",
                                         .private_key_file = path,
                                         .ttl_ms = EXPIRY_MS - NOW_MS };
    cr_assert(jwt_open(&jwt, &options, &error), "%s", error.message);
    return jwt;
}

/* Returns the fixture token for `method`. The file has one line per method. */
static struct slice token_of(const char *method, char line[JWT_BYTES_MAX])
{
    FILE *file = fopen(DIR "tokens", "r");
    cr_assert(file);
    while (fgets(line, JWT_BYTES_MAX, file)) {
        if (strncmp(line, method, strlen(method)) == 0)
            break;
    }
    fclose(file);
    char *token = strchr(line, ' ') + 1;
    return slice_of(token, strcspn(token, "\n"));
}

static void expect_claims(const struct jwt *jwt, struct slice token, const char *method)
{
    struct jwt_claims claims;
    cr_assert(jwt_verify(jwt, token, NOW_MS, &claims), "%s", method);
    cr_assert_str_eq(claims.user, "ann \"é\"");
    cr_assert_eq(claims.auth_revision, 7);
    cr_assert_eq(claims.expires_s, EXPIRY_MS / 1000);
    cr_assert_not(jwt_verify(jwt, token, EXPIRY_MS, &claims), "%s: expired", method);
}

Test(jwt, tokens_from_another_library_verify)
{
    char line[JWT_BYTES_MAX];
    for (size_t i = 0; i < METHODS; i++) {
        struct jwt *jwt = jwt_of(i);
        expect_claims(jwt, token_of(methods[i].method, line), methods[i].method);
        jwt_close(jwt);
    }
}

Test(jwt, own_tokens_verify)
{
    char token[JWT_BYTES_MAX];
    for (size_t i = 0; i < METHODS; i++) {
        struct jwt *jwt = jwt_of(i);
        size_t size = jwt_sign(jwt, "ann \"é\"", 7, NOW_MS, token);
        cr_assert_gt(size, 0, "%s", methods[i].method);
        expect_claims(jwt, slice_of(token, size), methods[i].method);
        jwt_close(jwt);
    }
}

/* The important case is algorithm confusion: a token signed with a public key as the HMAC
 * secret. */
Test(jwt, a_token_signed_with_another_method_is_rejected)
{
    char line[JWT_BYTES_MAX];
    struct jwt_claims claims;
    for (size_t i = 0; i < METHODS; i++) {
        struct jwt *jwt = jwt_of(i);
        for (size_t j = 0; j < METHODS; j++)
            cr_assert_eq(jwt_verify(jwt, token_of(methods[j].method, line), NOW_MS, &claims),
                         i == j, "%s for %s", methods[j].method, methods[i].method);
        jwt_close(jwt);
    }
}

Test(jwt, a_modified_token_is_rejected)
{
    char line[JWT_BYTES_MAX];
    struct jwt_claims claims;
    struct jwt *jwt = jwt_of(6); /* other signatures have unused bits in their last digit */
    struct slice token = token_of("ES256", line);
    uint8_t *bytes = (uint8_t *)(uintptr_t)token.data;
    for (size_t i = 0; i < token.size; i++) {
        uint8_t kept = bytes[i];
        cr_assert_not(jwt_verify(jwt, slice_of(bytes, i), NOW_MS, &claims), "truncated at %zu", i);
        bytes[i] = kept == 'Q' ? 'g' : 'Q';
        cr_assert_not(jwt_verify(jwt, token, NOW_MS, &claims), "at %zu", i);
        bytes[i] = kept;
    }
    jwt_close(jwt);
}

Test(jwt, bad_options_are_refused)
{
    static const struct jwt_options rows[] = {
        { "", "", DIR "rsa.pem", 1 },
        { "none", "", DIR "rsa.pem", 1 },
        { "RS256", "", "", 1 },
        { "RS256", "", DIR "P-256.pem", 1 },
        { "ES384", "", DIR "P-256.pem", 1 },
        { "RS256", DIR "missing", "", 1 },
        { "HS256", DIR "secret", "", 1 },
        { "RS256", DIR "rsa.pub", DIR "secret", 1 },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct error error = { 0 };
        struct jwt *jwt;
        cr_assert_not(jwt_open(&jwt, &rows[i], &error), "row %zu", i);
        cr_assert_neq(error.message[0], '\0');
    }
}

Test(jwt, a_public_key_alone_can_verify_but_not_sign)
{
    char line[JWT_BYTES_MAX];
    struct error error;
    const struct jwt_options options = { "RS256", DIR "rsa.pub", "", 1 };
    struct jwt *jwt;
    cr_assert(jwt_open(&jwt, &options, &error), "%s", error.message);
    cr_assert_not(jwt_can_sign(jwt));
    expect_claims(jwt, token_of("RS256", line), "RS256");
    jwt_close(jwt);
}

static bool hs256_verify(const char *token, uint64_t wall_ms, struct jwt_claims *ret_claims)
{
    size_t method = 0;
    while (strcmp(methods[method].method, "HS256") != 0)
        method++;
    struct jwt *jwt = jwt_of(method);
    bool is_valid = jwt_verify(jwt, slice_of_text(token), wall_ms, ret_claims);
    jwt_close(jwt);
    return is_valid;
}

Test(jwt, a_signed_name_with_a_nul_is_rejected)
{
    /* {"username":"root\u0000x"} */
    static const char token[] = "eyJhbGciOiJIUzI1NiJ9.eyJ1c2VybmFtZSI6InJvb3RcdTAwMDB4In0."
                                "jHrZTZCUCFMwVfVw2VVIUKEQwrRYOdVGFWsIp7ZBF18";
    struct jwt_claims claims;
    cr_assert_not(hs256_verify(token, NOW_MS, &claims));
    cr_assert_eq(claims.valid_from_s, UINT64_MAX);
}

Test(jwt, a_token_that_is_not_yet_valid_reports_its_start_time)
{
    /* {"username":"ann","nbf":1500} */
    static const char token[] = "eyJhbGciOiJIUzI1NiJ9.eyJ1c2VybmFtZSI6ImFubiIsIm5iZiI6MTUwMH0."
                                "wudT_RXNqxUYB5WdpY9sw4zlOGb01-LdYmLN_wSGLeI";
    struct jwt_claims claims;
    cr_assert_not(hs256_verify(token, NOW_MS, &claims));
    cr_assert_eq(claims.valid_from_s, 1500);
    cr_assert(hs256_verify(token, 1500 * 1000, &claims));
}
