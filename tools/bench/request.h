/* request.h: encodes requests as DATA frame payloads: the gRPC prefix followed by the message.
 *
 * Puts and ranges are templates: they are encoded once, and only the key's digits change between
 * calls. Other requests are encoded for each call. The encoding must match proto/rpc.proto, which
 * the tests verify by unpacking the requests.
 *
 * Owner:  the caller frees with bench_request_done. Thread: the owner's.
 * Errors: functions return false or NULL if out of memory. */
#ifndef TOOLS_BENCH_REQUEST_H
#define TOOLS_BENCH_REQUEST_H

#include "base/buffer.h"
#include "base/slice.h"

/* A key is the prefix and a decimal number with leading zeros. */
struct bench_keys {
    struct slice prefix;
    size_t digits;
};

struct bench_request {
    struct buffer bytes;
    size_t digits_at; /* offset of the digits of the key's number; 0: the request has none */
};

struct bench_range {
    uint64_t first; /* the key's number */
    bool to_end;    /* read to the end of the prefix; false: one key */
    uint64_t end;   /* read up to this key's number instead; 0: not set */
    uint64_t limit; /* 0: no limit */
    bool serializable;
    bool count_only;
};

struct bench_txn {
    uint64_t key;
    uint64_t mod_revision; /* 0: the key does not exist */
    struct slice value;
    bool deletes; /* instead of a put */
};

struct bench_lock {
    uint64_t name; /* the number of its key */
    uint64_t lease;
};

struct bench_watches {
    uint64_t count;
    uint64_t from_revision; /* 0: from now on */
    bool of_one_key;        /* each watch covers one key; false: the whole prefix */
    uint64_t first_key;     /* key of the first watch; later watches take successive keys */
    uint64_t keys;          /* key numbers wrap around at this value; > 0 */
    uint64_t end_key;       /* if not 0, all watches cover first_key up to this key instead */
    bool prev_kv;
};

void bench_request_done(struct bench_request *r);

bool bench_request_empty(struct bench_request *r); /* a message without fields */
bool bench_request_put(struct bench_request *r, const struct bench_keys *keys, struct slice value);
bool bench_request_range(struct bench_request *r, const struct bench_keys *keys,
                         const struct bench_range *range);

/* Builds a txn that puts or deletes the key if it has this mod_revision, and otherwise reads it
 * without its value. */
bool bench_request_txn(struct bench_request *r, const struct bench_keys *keys,
                       const struct bench_txn *txn);

bool bench_request_compact(struct bench_request *r, uint64_t revision);
bool bench_request_grant(struct bench_request *r, uint64_t ttl_s, uint64_t lease);
bool bench_request_keep_alive(struct bench_request *r, uint64_t lease);
bool bench_request_lock(struct bench_request *r, const struct bench_keys *keys,
                        const struct bench_lock *lock);
bool bench_request_unlock(struct bench_request *r, const struct bench_keys *keys,
                          const struct bench_lock *lock);

bool bench_request_login(struct bench_request *r, struct slice user, struct slice password);

/* Builds one create request per watch, concatenated. */
bool bench_request_watches(struct bench_request *r, const struct bench_keys *keys,
                           const struct bench_watches *watches);

/* Writes the number into the key of a put or range. */
void bench_request_set_key(struct bench_request *r, const struct bench_keys *keys, uint64_t number);

static inline struct slice bench_request_bytes(const struct bench_request *r)
{
    return buffer_slice(&r->bytes);
}

#endif
