#include "base/buffer.h"

#include <stdio.h>
#include <stdlib.h>

enum { CAPACITY_MIN = 64 };

static void set_size(struct buffer *b, size_t size)
{
    ASSERT(size <= b->capacity);
    b->size = size;
    if (b->kind != BUFFER_FIXED && b->data)
        b->data[size] = '\0';
}

static bool overflow(struct buffer *b)
{
    b->has_overflowed = true;
    return false;
}

struct buffer buffer_text(char *storage, size_t storage_bytes)
{
    ASSERT(storage_bytes > 0);
    struct buffer b = buffer_fixed(storage, storage_bytes - 1);
    b.kind = BUFFER_TEXT;
    storage[0] = '\0';
    return b;
}

struct buffer buffer_growable(size_t size_max)
{
    /* The upper bound keeps the doubling in buffer_reserve from wrapping around. */
    return (struct buffer){ .size_max = size_max < BUFFER_UNCAPPED ? size_max : BUFFER_UNCAPPED,
                            .kind = BUFFER_GROWABLE };
}

void buffer_done(struct buffer *b)
{
    if (b->kind == BUFFER_GROWABLE) {
        free(b->data);
        *b = buffer_growable(b->size_max);
    }
    buffer_truncate(b, 0);
}

bool buffer_reserve(struct buffer *b, size_t more)
{
    if (b->has_overflowed || more > buffer_space(b))
        return overflow(b);
    if (b->data && more <= b->capacity - b->size)
        return true;
    if (b->kind != BUFFER_GROWABLE)
        return overflow(b);
    size_t capacity = 2 * b->capacity > CAPACITY_MIN ? 2 * b->capacity : CAPACITY_MIN;
    if (capacity < b->size + more)
        capacity = b->size + more;
    if (capacity > b->size_max)
        capacity = b->size_max;
    uint8_t *data = realloc(b->data, capacity + 1);
    if (!data)
        return overflow(b);
    b->data = data;
    b->capacity = capacity;
    set_size(b, b->size);
    return true;
}

void buffer_fill(struct buffer *b, struct slice *bytes)
{
    size_t size = bytes->size < buffer_space(b) ? bytes->size : buffer_space(b);
    uint8_t *to = size > 0 ? buffer_extend(b, size) : NULL;
    if (!to)
        return;
    memcpy(to, bytes->data, size);
    *bytes = slice_of(bytes->data + size, bytes->size - size);
}

bool buffer_add(struct buffer *b, struct slice bytes)
{
    if (bytes.size <= buffer_space(b) || b->kind == BUFFER_TEXT)
        buffer_fill(b, &bytes);
    return bytes.size > 0 ? overflow(b) : !b->has_overflowed;
}

bool buffer_add_text(struct buffer *b, const char *text)
{
    return buffer_add(b, slice_of_text(text));
}

bool buffer_add_hex(struct buffer *b, struct slice bytes)
{
    static const uint8_t digits[] = "0123456789abcdef";
    if (bytes.size > buffer_space(b) / 2)
        return overflow(b);
    for (size_t i = 0; i < bytes.size; i++) {
        buffer_add_byte(b, digits[bytes.data[i] >> 4]);
        buffer_add_byte(b, digits[bytes.data[i] & 0xf]);
    }
    return !b->has_overflowed;
}

/* Formats into the allocated space. *ret_size is the full length, even if that did not fit. */
PRINTF_FORMAT(2, 0)
static bool try_format(struct buffer *b, const char *format, va_list arguments, size_t *ret_size)
{
    size_t writable = b->data ? b->capacity - b->size + (b->kind != BUFFER_FIXED) : 0;
    va_list copy;
    va_copy(copy, arguments);
    int size = vsnprintf(b->data ? (char *)b->data + b->size : NULL, writable, format, copy);
    va_end(copy);
    *ret_size = size < 0 ? SIZE_MAX : (size_t)size;
    if (*ret_size < writable)
        set_size(b, b->size + *ret_size);
    else
        set_size(b, b->kind == BUFFER_TEXT && size >= 0 ? b->capacity : b->size);
    return *ret_size < writable;
}

bool buffer_add_vformat(struct buffer *b, const char *format, va_list arguments)
{
    size_t size;
    if (b->has_overflowed)
        return false;
    if (try_format(b, format, arguments, &size))
        return true;
    bool has_grown = b->kind == BUFFER_GROWABLE && buffer_reserve(b, size);
    return (has_grown && try_format(b, format, arguments, &size)) || overflow(b);
}

bool buffer_add_format(struct buffer *b, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    bool fits = buffer_add_vformat(b, format, arguments);
    va_end(arguments);
    return fits;
}

void buffer_truncate(struct buffer *b, size_t size)
{
    ASSERT(size <= b->size);
    set_size(b, size);
    b->has_overflowed = false;
}

void buffer_consume(struct buffer *b, size_t size)
{
    ASSERT(size <= b->size);
    if (size > 0)
        memmove(b->data, b->data + size, b->size - size);
    set_size(b, b->size - size);
}
