/* line.h: one event of the audit log as JSON, without the number and the hash that chain.h adds.
 *
 * Of a request a line has the numbers, and the texts whose fields are named in `shown` (line.c):
 * keys, ranges, names. Values, passwords and tokens are not among them, and a new field is left out
 * until somebody adds its name there.
 *
 * Thread: any. Bounds: AUDIT_LINE_BYTES_MAX. What does not fit is left out, and "cut":true says
 * so. */
#ifndef SERVER_AUDIT_LINE_H
#define SERVER_AUDIT_LINE_H

#include <protobuf-c/protobuf-c.h>

#include "base/buffer.h"
#include "proto/grpc_status.h"

enum {
    AUDIT_LINE_BYTES_MAX = 4096,
    AUDIT_KEY_SHOWN_BYTES = 512, /* of a longer key only the beginning is shown */
};

enum audit_event {
    AUDIT_CALL,    /* a call with one request has ended */
    AUDIT_REQUEST, /* a request of a stream has come */
    AUDIT_END,     /* a stream has ended */
};

struct audit_call {
    enum audit_event event;
    uint64_t wall_ms;
    struct slice user; /* empty: not known */
    const char *from;
    const char *method;
    const ProtobufCMessage *request; /* NULL: none, or it could not be read */
    enum grpc_status status;         /* not with AUDIT_REQUEST */
    int64_t revision;                /* of the answer; 0: it has none */
    uint64_t took_ms;
};

/* Filled in place by the functions below; do not copy it. */
struct audit_line {
    struct buffer text; /* in storage */
    char storage[AUDIT_LINE_BYTES_MAX];
};

void audit_line_of_call(struct audit_line *line, const struct audit_call *call);

/* Events of the log itself. `after`: the hash of the line before, in hexadecimal. */
void audit_line_of_begin(struct audit_line *line, uint64_t wall_ms, uint64_t member_id,
                         const char *after);
void audit_line_of_loss(struct audit_line *line, uint64_t wall_ms, uint64_t lines);

#endif
