#include "tools/bench/watch.h"

#include "base/bytes.h"

enum {
    /* Tags of WatchResponse fields: the field number and the wire type. */
    TAG_CREATED = 3 << 3 | 0,
    TAG_CANCELED = 4 << 3 | 0,
    TAG_EVENT = 11 << 3 | 2,
    WIRE_TYPE = 7,
    WIRE_BYTES = 2,
};

static void on_number(struct bench_watch *w, uint64_t number)
{
    if (w->tag == 0) {
        w->tag = number;
        return;
    }
    w->created += w->tag == TAG_CREATED;
    w->canceled += w->tag == TAG_CANCELED;
    w->events += w->tag == TAG_EVENT;
    if ((w->tag & WIRE_TYPE) == WIRE_BYTES)
        w->field_left = number < w->message_left ? number : w->message_left;
    w->tag = 0;
}

static void on_byte(struct bench_watch *w, uint8_t byte)
{
    if (w->message_left == 0) {
        w->prefix[w->prefix_size++] = byte;
        if (w->prefix_size == GRPC_PREFIX_BYTES) {
            w->message_left = get_be32(w->prefix + 1);
            w->prefix_size = 0;
        }
        return;
    }
    w->message_left--;
    w->number |= w->shift < 64 ? (uint64_t)(byte & 0x7f) << w->shift : 0;
    w->shift += 7;
    if (byte & 0x80)
        return;
    uint64_t number = w->number;
    w->number = 0;
    w->shift = 0;
    on_number(w, number);
}

void bench_watch_read(struct bench_watch *w, struct slice bytes)
{
    while (bytes.size > 0) {
        size_t size = 1;
        if (w->field_left > 0) {
            size = w->field_left < bytes.size ? (size_t)w->field_left : bytes.size;
            w->field_left -= size;
            w->message_left -= size;
        } else {
            on_byte(w, bytes.data[0]);
        }
        bytes = slice_of(bytes.data + size, bytes.size - size);
    }
}
