/* slice.h: a borrowed view of bytes, which may contain NULs.
 *
 * An empty slice may have data == NULL.
 * Lifetime: that of the underlying bytes. A function that retains a slice documents it. */
#ifndef BASE_SLICE_H
#define BASE_SLICE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct slice {
    const uint8_t *data;
    size_t size;
};

static inline struct slice slice_of(const void *data, size_t size)
{
    return (struct slice){ .data = data, .size = size };
}

static inline struct slice slice_of_text(const char *text)
{
    return (struct slice){ .data = (const uint8_t *)text, .size = strlen(text) };
}

/* Compares lexicographically, with a prefix sorting first. This is etcd's key order. */
static inline int slice_compare(struct slice a, struct slice b)
{
    size_t common = a.size < b.size ? a.size : b.size;
    int order = common == 0 ? 0 : memcmp(a.data, b.data, common);
    if (order != 0)
        return order;
    return a.size < b.size ? -1 : a.size > b.size;
}

static inline bool slice_equal(struct slice a, struct slice b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

static inline bool slice_is_text(struct slice bytes, const char *text)
{
    return slice_equal(bytes, slice_of_text(text));
}

static inline bool slice_has_prefix(struct slice bytes, struct slice prefix)
{
    return bytes.size >= prefix.size && slice_equal(slice_of(bytes.data, prefix.size), prefix);
}

/* Like memcpy, which must not be given the NULL of an empty slice. */
static inline void slice_copy(void *to, struct slice from)
{
    if (from.size > 0)
        memcpy(to, from.data, from.size);
}

/* Also appends a NUL, so `to` needs from.size + 1 bytes. */
static inline void slice_copy_text(char *to, struct slice from)
{
    slice_copy(to, from);
    to[from.size] = '\0';
}

static inline bool text_has_prefix(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* For qsort on an array of strings. */
static inline int text_pointer_compare(const void *a, const void *b)
{
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Removes the spaces, tabs and line breaks at both ends. */
static inline struct slice slice_trim(struct slice text)
{
    while (text.size > 0 && memchr(" \t\r\n", text.data[0], 4))
        text = slice_of(text.data + 1, text.size - 1);
    while (text.size > 0 && memchr(" \t\r\n", text.data[text.size - 1], 4))
        text.size--;
    return text;
}

#endif
