/* split_filter.h: a wire filter for tests. It performs a handshake, masks the bytes on the wire,
 * and returns plaintext only a few bytes at a time.
 *
 * Each side sends SPLIT_FILTER_HELLO, and anything else fails the handshake, so a stream that
 * bypasses its filter cannot transfer data. SPLIT_FILTER_CLOSE_NOTIFY is sent last, and reads as
 * plaintext. */
#ifndef TESTS_SUPPORT_SPLIT_FILTER_H
#define TESTS_SUPPORT_SPLIT_FILTER_H

#include <stdatomic.h>

#include "rpc/wire/filter.h"

#define SPLIT_FILTER_HELLO        "split"
#define SPLIT_FILTER_CLOSE_NOTIFY "bye"

enum {
    SPLIT_FILTER_BYTES = 7,   /* the most that `read` returns at a time */
    SPLIT_FILTER_MASK = 0x5a, /* XORed with each byte on the wire */
};

struct split_filter {
    struct wire_filter filter; /* must be first */
    atomic_bool is_slow;       /* handshakes block while this is true */
    const char *host_refused;  /* the only host that proves_host rejects; NULL: none */
    unsigned opened;
    unsigned handshakes;
    unsigned open;
};

struct split_filter split_filter_new(void);

#endif
