/* line.h: audit events as lines of JSON, without the number and the hash that chain.h adds.
 *
 * "request" summarizes a request: its numbers, and the texts whose fields are named in `shown`
 * (line.c), which are keys, ranges and names. Values, passwords and tokens are not among them, and
 * a new field is left out until its name is added there. "cut":true says that the summary is
 * incomplete.
 *
 * The client controls the size and depth of a transaction, so it could push a put out of the
 * summary. "writes" therefore lists every nested put and delete, ahead of the summary. If they do
 * not fit, the line has "more":true and the list continues in lines with the event "writes".
 *
 * Thread: any.
 * Bounds: AUDIT_LINE_BYTES_MAX per line. The record of a rate-limited or rejected call has one
 *         line; any other is linear in the size of its request. */
#ifndef SERVER_AUDIT_LINE_H
#define SERVER_AUDIT_LINE_H

#include <protobuf-c/protobuf-c.h>

#include "base/buffer.h"
#include "proto/grpc_status.h"

enum {
    AUDIT_LINE_BYTES_MAX = 4096,
    AUDIT_KEY_SHOWN_BYTES = 512, /* a longer key: this prefix, its size and its SHA-256 */
};

enum audit_event {
    AUDIT_CALL,    /* a call with one request has ended */
    AUDIT_REQUEST, /* a request of a stream has come */
    AUDIT_END,     /* a stream has ended */
    AUDIT_REFUSED, /* a request of a stream was refused, and the stream continues */
    AUDIT_REVOKED, /* a watch was cancelled because its permission is gone */
};

/* Calls that were not authorized cost their sender nothing, so their records are rate-limited. Each
 * class has its own budget, so that a flood of one cannot hide the others. */
enum audit_limit {
    AUDIT_UNLIMITED,
    AUDIT_LIMIT_ANONYMOUS, /* the caller has not authenticated */
    AUDIT_LIMIT_PASSWORD,  /* a wrong user name or password */
    AUDIT_LIMIT_DENIED,    /* an authenticated user lacks the permission */
    AUDIT_LIMIT_COUNT,
};

struct audit_call {
    enum audit_event event;
    uint64_t wall_ms;
    struct slice user; /* empty: not known */
    const char *from;
    const char *method;
    const ProtobufCMessage *request; /* NULL: none, or it could not be read */
    enum grpc_status status;         /* not with AUDIT_REQUEST */
    const char *error;               /* why the call was denied; NULL: it was not */
    int64_t revision;                /* of the answer; 0: it has none */
    uint64_t took_ms;
    enum audit_limit limit;
    bool is_change;    /* it may have changed something, and audit_admits reserved its space */
    bool was_rejected; /* it failed before it was proposed: one line, without "writes" */
};

/* Filled in place by the functions below; do not copy it. */
struct audit_line {
    struct buffer text; /* in storage */
    char storage[AUDIT_LINE_BYTES_MAX];
};

/* Passes each line of the call's record to `fn`, which must copy what it keeps. */
typedef void audit_line_fn(void *owner, const struct audit_line *line);
void audit_lines_of_call(const struct audit_call *call, audit_line_fn *fn, void *owner);

/* Events of the log itself. `after`: the hash of the line before, in hexadecimal. */
void audit_line_of_begin(struct audit_line *line, uint64_t wall_ms, uint64_t member_id,
                         const char *after);
void audit_line_of_loss(struct audit_line *line, uint64_t wall_ms, uint64_t lines);
void audit_line_of_suppression(struct audit_line *line, uint64_t wall_ms, enum audit_limit limit,
                               uint64_t lines);

#endif
