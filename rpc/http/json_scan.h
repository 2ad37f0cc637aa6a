/* json_scan.h: an incremental scanner that validates a JSON value and finds where it ends.
 *
 * A client streams requests as consecutive JSON values, fragmented arbitrarily. The scanner finds
 * the end of each in a single pass, and json_read.h interprets them.
 *
 * Sources:  RFC 8259. Error texts match Go's encoding/json, as seen by etcd's clients.
 * Owner:    the caller. The scanner allocates nothing.
 * Thread:   any.
 * Bounds:   values nest up to JSON_DEPTH_MAX. */
#ifndef RPC_HTTP_JSON_SCAN_H
#define RPC_HTTP_JSON_SCAN_H

#include "base/slice.h"

enum {
    JSON_DEPTH_MAX = 1024,
    JSON_ERROR_BYTES = 256,
};

enum json_scan_result {
    JSON_SCAN_MORE, /* all bytes were consumed, and the value is incomplete */
    JSON_SCAN_END,  /* the value is complete */
    JSON_SCAN_BAD,  /* json_scan.error has the reason */
};

/* The limit on a value's bytes other than plain string characters. Each costs dozens of times as
 * much as a plain one, and a request is converted in a single turn (I10). */
enum { JSON_STEPS_MAX = 384 << 10 };

struct json_scan {
    uint32_t steps;
    int state;
    uint32_t depth;
    bool in_key;                             /* the string is an object's key */
    uint8_t literal_at;                      /* index of the next byte in `literal` */
    const char *literal;                     /* true, false or null */
    uint64_t is_object[JSON_DEPTH_MAX / 64]; /* one bit per level; 0: an array */
    char error[JSON_ERROR_BYTES];
};

/* Call this before each value. */
void json_scan_begin(struct json_scan *s);

/* Consumes the value, and any leading whitespace, from *bytes. A top-level number ends only when
 * the byte after it is seen. */
enum json_scan_result json_scan(struct json_scan *s, struct slice *bytes);

/* Signals the end of input. Returns JSON_SCAN_MORE if there was only whitespace; otherwise the
 * result indicates whether the value is complete. */
enum json_scan_result json_scan_finish(struct json_scan *s);

#endif
