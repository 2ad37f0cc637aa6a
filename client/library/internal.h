/* internal.h: shared by the files of libholdfast. Only names that begin with holdfast_ are exported
 * (tools/make/library.mk). Ownership, threads and errors are as in holdfast.h. */
#ifndef CLIENT_LIBRARY_INTERNAL_H
#define CLIENT_LIBRARY_INTERNAL_H

#include "base/arena.h"
#include "client/client.h"
#include "client/library/tool.h"

#include "rpc.pb-c.h"

enum { LIBRARY_ARENA_BYTES_MAX = 1 << 30 };

struct holdfast {
    struct client *client; /* NULL: holdfast_open has failed */
    struct client_options options;
    const char *endpoints[CLIENT_ENDPOINT_COUNT_MAX + 1]; /* client_open rejects the extra one */
    struct arena strings;                                 /* of the options */
    uint64_t sent_ms; /* when the last attempt at a call began, on CLIENT_LEASE_CLOCK */
    struct client_error error;
};

/* ---- connection.c ---- */

static inline bool is_open(const struct holdfast *h)
{
    return h && h->client;
}

static inline uint64_t deadline_after(int wait_ms)
{
    return wait_ms < 0 ? UINT64_MAX : clock_now_ms() + (uint64_t)wait_ms;
}

enum holdfast_status fail(struct holdfast *h, enum holdfast_status status, const char *message);
enum holdfast_status fail_no_memory(struct holdfast *h);
enum holdfast_status fail_null(struct holdfast *h); /* accepts a connection that is not open */
enum holdfast_status status_of(const struct client_error *error);

/* A call that is repeatable does no harm if it is applied twice, so it is never in doubt. */
enum holdfast_status connection_call(struct holdfast *h, const struct client_method *method,
                                     bool is_repeatable, const ProtobufCMessage *request,
                                     ProtobufCMessage **ret_response);

/* ---- request.c ---- */

/* Validates and copies the caller's arguments. Check `status` once, after the last step. */
struct builder {
    struct holdfast *h;
    struct arena arena; /* holds what is built; the caller releases it */
    enum holdfast_status status;
    bool writes;
};

struct builder builder_of(struct holdfast *h);
void build_range(struct builder *b, struct holdfast_range range, ProtobufCBinaryData *ret_key,
                 ProtobufCBinaryData *ret_end);
void build_op(struct builder *b, const struct holdfast_op *op, Etcdserverpb__RequestOp *ret_op);
void build_txn(struct builder *b, const struct holdfast_transaction *txn,
               Etcdserverpb__TxnRequest *ret_request);

/* ---- kv.c ---- */

/* Sends the request unless building it has failed, and releases the builder. */
enum holdfast_status kv_send(struct builder *b, const struct client_method *method,
                             const ProtobufCMessage *request, struct holdfast_result **ret_result);

/* ---- result.c ---- */

/* Copies a response of the KV service, or a watch's events. Only a transaction needs the request.
 */
enum holdfast_status result_make(struct holdfast *h, const ProtobufCMessage *request,
                                 const ProtobufCMessage *response,
                                 struct holdfast_result **ret_result);

/* ---- watch.c ---- */

/* Waits until there are events. Returns HOLDFAST_TIMEOUT also if other_fd becomes readable. */
enum holdfast_status watch_wait(struct holdfast_watch *w, uint64_t deadline_ms, int other_fd);

/* ---- key_monitor.c ---- */

struct key_monitor {
    struct client *client;
    struct holdfast_bytes key;
    int64_t create_revision;
    int stop_fd;
};

/* Waits until the key is deleted, through any failure. Returns false once stop_fd is readable. */
bool key_monitor_wait(const struct key_monitor *m);

/* ---- lease.c ---- */

/* Makes the lease count as lost once the lock's key is deleted. Borrows the key until it is
 * revoked. */
enum holdfast_status lease_monitor_lock(const struct holdfast_lock *lock);

#endif
