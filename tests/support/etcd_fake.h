/* etcd_fake.h: a small, correct key-value store that implements etcd's KV service and can be
 * configured to misbehave. Used to test clients, and the checkers of the histories they record.
 *
 * It runs on struct io in the test's own thread. Keys are "k000" to "k998", and every version is
 * kept. The seed determines the response delays. One fake may listen on several addresses, like a
 * cluster whose members always agree.
 *
 * Lifetime: until etcd_fake_close runs its callback. Until then, the test calls etcd_fake_flush at
 * the end of each turn. */
#ifndef TESTS_SUPPORT_ETCD_FAKE_H
#define TESTS_SUPPORT_ETCD_FAKE_H

#include "base/io.h"

/* Bugs that can be injected. The selected bug triggers at random. */
enum etcd_fake_bug {
    ETCD_FAKE_NO_BUG,
    ETCD_FAKE_STALE_READ,     /* a linearizable read returns an older state */
    ETCD_FAKE_STALE_VALUE,    /* older values are returned with a new revision */
    ETCD_FAKE_LOST_WRITE,     /* a put is acknowledged but not applied */
    ETCD_FAKE_APPLIED_TWICE,  /* a write is applied twice */
    ETCD_FAKE_FALSE_REFUSAL,  /* a write fails with "no leader" but is applied */
    ETCD_FAKE_COMPARE_MISSED, /* a transaction ignores its compares */
    ETCD_FAKE_PARTIAL_TXN,    /* a transaction is only partly applied */
    ETCD_FAKE_BUGS
};

struct etcd_fake_options {
    struct io *io;
    uint64_t seed;
    enum etcd_fake_bug bug;
    uint32_t refuse_percent;        /* "no leader"; not applied */
    uint32_t lost_request_percent;  /* "request timed out"; not applied */
    uint32_t lost_response_percent; /* "request timed out", but applied */
};

struct etcd_fake;

/* Fails the test on any error. */
struct etcd_fake *etcd_fake_open(const struct etcd_fake_options *options);
struct io_addr etcd_fake_listen(struct etcd_fake *f);
void etcd_fake_flush(struct etcd_fake *f);
int64_t etcd_fake_revision(const struct etcd_fake *f);
uint64_t etcd_fake_bugs_triggered(const struct etcd_fake *f);
void etcd_fake_close(struct etcd_fake *f, void (*fn)(void *owner), void *owner);

#endif
