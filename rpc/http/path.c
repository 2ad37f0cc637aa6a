#include "rpc/http/path.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>

#include "base/number.h"

size_t path_decode(uint8_t *path, size_t size)
{
    size_t written = 0;
    for (size_t i = 0; i < size; i++) {
        int high = path[i] == '%' && size - i > 2 ? number_hex_digit(path[i + 1]) : -1;
        int low = high >= 0 ? number_hex_digit(path[i + 2]) : -1;
        uint8_t byte = path[i];
        if (low >= 0 && (high | low) != 0) {
            byte = (uint8_t)(high << 4 | low);
            i += 2;
        }
        path[written++] = byte;
    }
    return written;
}

/* Returns the size of the path without its last segment and that segment's slash. */
static size_t without_last(const uint8_t *path, size_t size)
{
    while (size > 0 && path[size - 1] != '/')
        size--;
    return size > 0 ? size - 1 : 0;
}

void path_clean(struct slice path, struct buffer *out)
{
    for (size_t i = 0; i < path.size && !out->has_overflowed;) {
        const uint8_t *part = path.data + i;
        const uint8_t *slash = memchr(part, '/', path.size - i);
        size_t part_size = slash ? (size_t)(slash - part) : path.size - i;
        i += part_size + 1;
        if (part_size == 2 && memcmp(part, "..", 2) == 0) {
            buffer_truncate(out, without_last(out->data, out->size));
        } else if (part_size > 0 && !(part_size == 1 && *part == '.')) {
            buffer_add_byte(out, '/');
            buffer_add(out, slice_of(part, part_size));
        }
    }
    bool ends_in_slash = path.size > 0 && path.data[path.size - 1] == '/';
    if (out->size == 0 || ends_in_slash)
        buffer_add_byte(out, '/');
}

void percent_put(uint8_t byte, bool is_plain, struct buffer *out)
{
    static const uint8_t hex[] = "0123456789ABCDEF";
    const uint8_t escape[] = { '%', hex[byte >> 4], hex[byte & 15] };
    buffer_add(out, is_plain ? slice_of(&byte, 1) : slice_of(escape, sizeof escape));
}

void path_encode(struct slice path, struct buffer *out)
{
    static const char plain[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
                                "/-._~$&+,:;=@";
    for (size_t i = 0; i < path.size; i++)
        percent_put(path.data[i], memchr(plain, path.data[i], sizeof plain - 1) != NULL, out);
}
