#include "server/auth/password.h"

#include <criterion/criterion.h>
#include <crypt.h>

static const uint8_t salt[PASSWORD_SALT_BYTES] = "sixteen of them";

Test(password, a_hash_matches_its_password)
{
    static const char *const passwords[] = { "", "secret", "pässword", "\xff\xa3 of no alphabet" };
    char hash[PASSWORD_HASH_BYTES + 1];
    for (size_t i = 0; i < sizeof passwords / sizeof passwords[0]; i++) {
        cr_assert(password_hash(passwords[i], PASSWORD_COST_MIN, salt, hash));
        cr_assert_eq(memcmp(hash, "$2a$04$", 7), 0);
        cr_assert(password_matches(passwords[i], slice_of_text(hash)));
        cr_assert_not(password_matches("other", slice_of_text(hash)));
    }
    cr_assert_not(password_hash("x", PASSWORD_COST_MAX + 1, salt, hash));
    cr_assert_not(password_matches("x", slice_of_text("")));
    cr_assert_not(password_matches("x", slice_of_text("$6$salt$hash")));
}

Test(password, nobody_has_a_hash_of_the_same_cost)
{
    char hash[PASSWORD_HASH_BYTES + 1];
    struct crypt_data data = { 0 };
    password_hash_dummy(PASSWORD_COST_MIN, hash);
    cr_assert_not(password_matches("", slice_of_text(hash)));
    const char *made = crypt_rn("", hash, &data, sizeof data);
    cr_assert(made, "bcrypt takes it, and so takes its time");
    cr_assert_eq(memcmp(made, "$2a$04$", 7), 0);
}

/* Made by golang.org/x/crypto/bcrypt, which etcd uses. */
static const struct {
    const char *password;
    const char *hash;
} of_etcd[] = {
    { "secret", "$2a$04$r6y.5KvancgkLJliYNacv.1wTMMg/5PfkQf4OaDHYPAJWobAvH0em" },
    { "\xff\xa3", "$2a$04$.qO9maR8a3Q6KMLSeJDHQ.iQBbOQfRc2J9gZvZQZFXn2/3rkrQVOq" },
    { "\xff\xa3"
      "34\xff\xff\xff\xa3"
      "345",
      "$2a$04$pZRlIDrb5teKRkaZ9Kg2heCBw.f0jWVgziPZoXgm6lXmqIc3u5CIa" },
    { "", "$2a$04$s.bo5baG6METamD/tTQPMuxegjlNGh2yYcFX9J94C9xXPcfr75NB2" },
};

Test(password, hashes_of_etcd_match)
{
    for (size_t i = 0; i < sizeof of_etcd / sizeof of_etcd[0]; i++)
        cr_assert(password_matches(of_etcd[i].password, slice_of_text(of_etcd[i].hash)), "%zu", i);
}
