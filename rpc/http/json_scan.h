/* json_scan.h: finds where a JSON value ends and checks its syntax, over bytes that come in pieces.
 *
 * A client streams requests as one JSON value after another, cut anywhere. The scanner finds the
 * end of each without looking at a byte twice. json_read.h interprets the values.
 *
 * Sources: RFC 8259; the texts of errors are those of Go's encoding/json, as etcd's clients see
 *          them.
 * Owner:   the caller; it allocates nothing.
 * Thread:  any.
 * Bounds:  values nest JSON_DEPTH_MAX deep. */
#ifndef RPC_HTTP_JSON_SCAN_H
#define RPC_HTTP_JSON_SCAN_H

#include "base/slice.h"

enum {
    JSON_DEPTH_MAX = 1024,
    JSON_ERROR_BYTES = 256,
};

enum json_scan_result {
    JSON_SCAN_MORE, /* all bytes are taken, and the value is not complete */
    JSON_SCAN_END,  /* the value is complete */
    JSON_SCAN_BAD,  /* json_scan.error says why */
};

/* The most bytes of a value that are not plain characters of strings. Each costs dozens of times as
 * much as a plain one, and a request is converted in one turn (I10). */
enum { JSON_STEPS_MAX = 384 << 10 };

struct json_scan {
    uint32_t steps;
    int state;
    uint32_t depth;
    bool in_key;                             /* the string is an object's key */
    uint8_t literal_at;                      /* the next byte of literal */
    const char *literal;                     /* true, false or null */
    uint64_t is_object[JSON_DEPTH_MAX / 64]; /* one bit per level; 0: an array */
    char error[JSON_ERROR_BYTES];
};

/* Call this before each value. */
void json_scan_begin(struct json_scan *s);

/* Takes the value's bytes, and spaces before them, from the front of *bytes. A number at the top
 * level ends only when the byte after it is seen. */
enum json_scan_result json_scan(struct json_scan *s, struct slice *bytes);

/* Says that no more bytes follow. JSON_SCAN_MORE if only spaces came; otherwise the result says
 * whether the value is complete. */
enum json_scan_result json_scan_finish(struct json_scan *s);

#endif
