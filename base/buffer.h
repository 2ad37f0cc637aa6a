/* buffer.h: a bounds-checked byte buffer. All output of variable length is assembled in one.
 *
 * An append that does not fit sets has_overflowed, and every later append fails, too. A caller can
 * therefore append many pieces and check once at the end, and a forgotten check yields incomplete
 * output, never a write out of bounds.
 *
 * Owner:    the caller (embedded). Fixed and text buffers borrow their storage. A growable buffer
 *           owns `data`: release it with buffer_done, or take it over and free() it.
 * Lifetime: pointers into a growable buffer are valid until the next append.
 * Thread:   one at a time.
 * Bounds:   size <= capacity <= size_max. Callers read the fields but never assign to them. A
 *           zeroed struct is a fixed buffer without any space.
 * Errors:   appends return !has_overflowed. Running out of memory counts as an overflow. */
#ifndef BASE_BUFFER_H
#define BASE_BUFFER_H

#include <stdarg.h>

#include "base/assert.h"
#include "base/slice.h"

/* The cap for a growable buffer whose input is bounded elsewhere. Document where at each use. */
#define BUFFER_UNCAPPED (SIZE_MAX / 2)

enum buffer_kind { BUFFER_FIXED, BUFFER_TEXT, BUFFER_GROWABLE };

struct buffer {
    uint8_t *data;
    size_t size;
    size_t capacity; /* of `data`, without the byte for a terminating NUL */
    size_t size_max;
    enum buffer_kind kind;
    bool has_overflowed;
};

/* Writes into `storage`. An append that does not fit adds nothing. */
static inline struct buffer buffer_fixed(void *storage, size_t storage_bytes)
{
    return (struct buffer){ .data = storage, .capacity = storage_bytes, .size_max = storage_bytes };
}

/* Keeps a NUL-terminated string in `storage`, which must have at least one byte. As with snprintf,
 * text that does not fit is truncated. */
struct buffer buffer_text(char *storage, size_t storage_bytes);

/* Allocates as needed, up to size_max. An append that does not fit adds nothing. `data` is NULL
 * until something is appended, and NUL-terminated from then on. */
struct buffer buffer_growable(size_t size_max);

/* Empties the buffer and frees what it has allocated. It can be used again. */
void buffer_done(struct buffer *b);

static inline struct slice buffer_slice(const struct buffer *b)
{
    return slice_of(b->data, b->size);
}

/* How many more bytes may be appended; 0 after an overflow. */
static inline size_t buffer_space(const struct buffer *b)
{
    return b->has_overflowed ? 0 : b->size_max - b->size;
}

/* Ensures that `more` bytes can be appended without allocating, or else overflows. */
bool buffer_reserve(struct buffer *b, size_t more);

/* Appends `size` uninitialized bytes for the caller to fill. Returns them, or NULL on overflow. */
MUST_USE static inline uint8_t *buffer_extend(struct buffer *b, size_t size)
{
    bool fits = !b->has_overflowed && b->data && size <= b->capacity - b->size;
    if (!fits && !buffer_reserve(b, size))
        return NULL;
    uint8_t *added = b->data + b->size;
    b->size += size;
    if (b->kind != BUFFER_FIXED)
        b->data[b->size] = '\0';
    return added;
}

static inline bool buffer_add_byte(struct buffer *b, uint8_t byte)
{
    uint8_t *to = buffer_extend(b, 1);
    if (to)
        *to = byte;
    return to != NULL;
}

/* `bytes` must not point into the buffer. */
bool buffer_add(struct buffer *b, struct slice bytes);
bool buffer_add_text(struct buffer *b, const char *text);

/* Appends two lowercase hexadecimal digits per byte. */
bool buffer_add_hex(struct buffer *b, struct slice bytes);

/* In a fixed buffer these need one byte more than they append, for vsnprintf's NUL. */
bool buffer_add_format(struct buffer *b, const char *format, ...) PRINTF_FORMAT(2, 3);
bool buffer_add_vformat(struct buffer *b, const char *format, va_list arguments)
    PRINTF_FORMAT(2, 0);

/* Moves as much of *bytes into the buffer as there is space for, and advances *bytes past it. For
 * collecting a stream into blocks: what is left over is not an overflow. */
void buffer_fill(struct buffer *b, struct slice *bytes);

/* Rolls back to an earlier size. This is the only way to recover from an overflow. */
void buffer_truncate(struct buffer *b, size_t size);

/* Removes the first `size` bytes, which must exist, and moves the rest to the front. */
void buffer_consume(struct buffer *b, size_t size);

#endif
