/* bom.h: the byte order mark that some editors put at the start of a UTF-8 file.
 * Thread: any. */
#ifndef BASE_BOM_H
#define BASE_BOM_H

#include "base/slice.h"

constexpr size_t BOM_BYTES = 3;

/* Returns how many bytes to skip at the start of the text. */
static inline size_t bom_bytes(struct slice text)
{
    return slice_has_prefix(text, slice_of("\xef\xbb\xbf", BOM_BYTES)) ? BOM_BYTES : 0;
}

/* Removes the mark from a text of that size, and returns the new size. */
static inline size_t bom_remove(char *text, size_t size)
{
    size_t skipped = bom_bytes(slice_of(text, size));
    memmove(text, text + skipped, size - skipped);
    return size - skipped;
}

#endif
