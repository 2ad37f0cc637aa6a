/* line.h: formats audit events as JSON lines, without the number and hash that chain.h adds.
 *
 * "request" summarizes a request. It has the numeric fields, and the string fields listed in
 * `allowlist` (line.c): keys, ranges and names. Values, passwords and tokens are never included,
 * and a new string field is omitted until it is listed there. "cut":true marks a truncated summary.
 *
 * The client controls the size and depth of a transaction, so it could push a put out of the
 * summary. "writes" therefore lists every nested put and delete, ahead of the summary. If they do
 * not fit, the line has "more":true and the list continues in lines with the event "writes".
 *
 * Thread: any.
 * Bounds: AUDIT_LINE_BYTES_MAX per line. A rate-limited or rejected call produces one line; any
 * other record is linear in the size of its request. */
#ifndef SERVER_AUDIT_LINE_H
#define SERVER_AUDIT_LINE_H

#include <protobuf-c/protobuf-c.h>

#include "base/buffer.h"
#include "proto/grpc_status.h"

enum {
    AUDIT_LINE_BYTES_MAX = 4096,
    AUDIT_KEY_PREFIX_BYTES = 512, /* longer keys: this prefix, the size and the SHA-256 */
};

enum audit_event {
    AUDIT_CALL,    /* a unary call completed */
    AUDIT_REQUEST, /* a request arrived on a stream */
    AUDIT_END,     /* a stream ended */
    AUDIT_REFUSED, /* a request on a stream was refused; the stream continues */
    AUDIT_REVOKED, /* a watch was cancelled because its permission was revoked */
};

/* Unauthorized calls cost their sender nothing, so their records are rate-limited. Each class has
 * its own budget, so that a flood in one cannot hide the others. */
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
    struct slice user; /* empty: unknown */
    const char *from;
    const char *method;
    const ProtobufCMessage *request; /* NULL: none, or it could not be decoded */
    enum grpc_status status;         /* unused for AUDIT_REQUEST */
    const char *error;               /* why the call was denied, or NULL */
    int64_t revision;                /* of the response; 0: none */
    uint64_t took_ms;
    enum audit_limit limit;
    bool is_change;    /* a mutating call, for which audit_admits reserved space */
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

/* Format events about the log itself. `after` is the previous line's hash, in hexadecimal. */
void audit_line_of_begin(struct audit_line *line, uint64_t wall_ms, uint64_t member_id,
                         const char *after);
void audit_line_of_loss(struct audit_line *line, uint64_t wall_ms, uint64_t lines);
void audit_line_of_suppression(struct audit_line *line, uint64_t wall_ms, enum audit_limit limit,
                               uint64_t lines);

#endif
