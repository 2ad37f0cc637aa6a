/* Tests the cache of users who may write all keys of a lease, with checks that race against
 * attachments. */
#include "state/keyspace/lease_writers.h"

#include <criterion/criterion.h>

enum { LEASE = 7, EPOCH = 3 };

static struct lease_writers *writers;

static void setup(void)
{
    writers = lease_writers_new(hash_seed_fixed(1), hash_seed_fixed(2));
}

static void done(void)
{
    lease_writers_free(writers);
}

TestSuite(lease_writers, .init = setup, .fini = done);

static uint64_t begin(const char *user, uint64_t epoch)
{
    return lease_writers_begin(writers, LEASE, slice_of_text(user), epoch);
}

static bool is_cached(const char *user, uint64_t epoch)
{
    return lease_writers_has(writers, LEASE, slice_of_text(user), epoch);
}

Test(lease_writers, a_check_is_cached_per_user_and_epoch)
{
    uint64_t check = begin("ann", EPOCH);
    cr_assert_not(is_cached("ann", EPOCH));
    lease_writers_end(writers, LEASE, check);
    cr_assert(is_cached("ann", EPOCH));
    cr_assert_not(is_cached("ann", EPOCH + 1));
    cr_assert_not(is_cached("bob", EPOCH));
    lease_writers_on_attach(writers, LEASE, slice_of_text("ann"));
    cr_assert(is_cached("ann", EPOCH));
    lease_writers_on_attach(writers, LEASE, slice_of_text("bob"));
    cr_assert_not(is_cached("ann", EPOCH));
}

/* A client may renew again before the first check has finished. */
Test(lease_writers, a_stale_check_does_not_complete_a_newer_one)
{
    uint64_t first = begin("ann", EPOCH);
    lease_writers_on_attach(writers, LEASE, slice_of_text("bob"));
    uint64_t second = begin("ann", EPOCH);
    lease_writers_end(writers, LEASE, first); /* this check did not see bob's key */
    cr_assert_not(is_cached("ann", EPOCH));
    cr_assert_neq(begin("ann", EPOCH + 1), second);
    lease_writers_end(writers, LEASE, second); /* permissions have changed since */
    cr_assert_not(is_cached("ann", EPOCH + 1));
}
