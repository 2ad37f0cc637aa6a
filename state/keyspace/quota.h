/* quota.h: the prefixes in which writes are restricted, by an operator's quota or because the
 * NOSPACE alarm applies to them.
 *
 * The leader decides when a prefix is full (server/quota), and replicates its verdict. Apply obeys
 * the verdict and nothing else (I5). A full prefix refuses new keys. It must still be possible to
 * clean up, and Kubernetes writes a slightly larger version of an object before it deletes it, so
 * an existing key may grow by QUOTA_CLEANUP_GROWTH_BYTES per write, at the rate that the verdict
 * allows. A quota limits live data, so it charges only the growth to that rate. NOSPACE is also
 * about history, and charges the whole write.
 *
 * Kubernetes also puts "compact_rev_key" before it compacts. Under NOSPACE, whatever its scope,
 * that write has a small allowance of its own.
 *
 * Rates are measured by the entries' timestamps, which are the same on every member.
 *
 * Owner:    the keyspace.
 * Lifetime: a pointer to a quota is valid until the next entry is applied.
 * Thread:   the event loop.
 * Bounds:   QUOTAS_MAX and QUOTA_SCOPES_MAX. A write costs a binary search, or nothing if there
 *           are no quotas. */
#ifndef STATE_KEYSPACE_QUOTA_H
#define STATE_KEYSPACE_QUOTA_H

#include "state/keyspace/keyspace.h"

/* proto/etcd_error.h quotes the first two. */
constexpr size_t QUOTA_PREFIX_BYTES_MAX = 256;
constexpr size_t QUOTAS_MAX = 1000;
constexpr size_t QUOTA_SCOPES_MAX = 8;
constexpr int64_t QUOTA_CLEANUP_GROWTH_BYTES = 1024;
constexpr uint64_t QUOTA_CLEANUP_BURST_S = 10; /* a rate's unused allowance is kept for this long */

enum quota_kind : uint8_t {
    QUOTA_LIMIT, /* set by an operator */
    QUOTA_SCOPE, /* of the NOSPACE alarm, with which it ends */
};

struct quota_verdict {
    bool refuses_keys;
    uint32_t cleanup_bytes_per_s; /* 0: existing keys may be overwritten freely */
};

struct quota_allowance {
    uint64_t charged_ms;
    uint64_t bucket; /* base/rate_limit.h */
};

/* Live keys, and the uncompressed bytes of those keys and their values. */
struct quota_usage {
    int64_t keys;
    int64_t bytes;
};

enum quota_meter_state : uint8_t {
    QUOTA_UNMEASURED,
    QUOTA_MEASURING, /* `usage` has the keys before quotas->measured_to */
    QUOTA_MEASURED,
};

/* This member's count. server/quota/meter.c scans the prefix once, and apply adds every change. */
struct quota_meter {
    enum quota_meter_state state;
    struct quota_usage usage;
    int64_t low_bytes; /* for the leader: the least usage since the prefix became full */
};

struct quota {
    enum quota_kind kind;
    uint16_t prefix_bytes;
    uint8_t prefix[QUOTA_PREFIX_BYTES_MAX];
    uint64_t bytes_max; /* 0: no limit */
    uint64_t keys_max;
    int64_t revision; /* at which it was created */
    struct quota_verdict verdict;
    struct quota_allowance allowance;
    /* Not stored. */
    struct quota_meter meter;
    struct quota *parent; /* the next one that covers all of this one's keys, or NULL */
    bool is_dirty;        /* the entry has changed it, and not written its row yet */
};

struct quotas {
    size_t count;
    size_t scope_count;
    struct quota_allowance compactor;
    /* Not stored. */
    bool is_dirty; /* any row */
    bool compactor_is_dirty;
    uint64_t tombstone_bytes; /* an estimate, for the keys that were deleted in the scopes */
    bool has_news;            /* a quota or its usage has changed; server/quota resets this */
    struct slice measured_to; /* borrowed from the scan; empty: the end of the prefix */
    struct quota items[QUOTAS_MAX + QUOTA_SCOPES_MAX]; /* sorted by prefix and kind */
};

struct quotas *keyspace_quotas(const struct keyspace *ks); /* valid until a snapshot is installed */

static inline struct slice quota_prefix(const struct quota *q)
{
    return slice_of(q->prefix, q->prefix_bytes);
}

static inline bool quota_prefix_is_valid(struct slice prefix)
{
    return prefix.size > 0 && prefix.size <= QUOTA_PREFIX_BYTES_MAX;
}

struct quota *quota_find(struct quotas *quotas, struct slice prefix, enum quota_kind kind);

/* Returns the innermost quota or scope that covers the key, or NULL. `parent` has the others. */
struct quota *quota_covering(struct quotas *quotas, struct slice key);

bool quota_is_in_scope(struct quotas *quotas, struct slice key); /* of the NOSPACE alarm */

/* Whether a request puts, and nothing but a small value of "compact_rev_key". */
bool quota_is_compactor_write(const ProtobufCMessage *request);

/* Whether the compactor's allowance covers a write with this timestamp. */
bool quota_admits_compactor(const struct quotas *quotas, uint64_t wall_ms);

/* Whether a scope of the NOSPACE alarm would refuse a request in the current state, so
 * that it need not enter the log. As in etcd, the puts of both branches count. Reads one key at
 * most, and returns false if it cannot. */
bool quota_scope_refuses(const struct keyspace *ks, const ProtobufCMessage *request,
                         uint64_t wall_ms);

/* Converts a row for a snapshot file (storage/snapshot/etcd_table.h). The file has only the limits,
 * since the restored cluster measures again. A row that has none gets an empty key. */
bool quota_row_to_etcd(struct slice key, struct slice row, struct arena *arena,
                       struct slice *ret_key, struct slice *ret_value);

/* Whether a row of such a file can be loaded as it is. */
bool quota_etcd_row_is_valid(struct slice key, struct slice row);

#endif
