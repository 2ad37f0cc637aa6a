#include "backup/repository/name_batch.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/slice.h"

enum { SORT_BYTES = 2 * sizeof(char *) }; /* per name: its pointer, and the copy that qsort makes */

struct name_batch name_batch_begin(size_t bytes_max)
{
    if (bytes_max < NAME_BATCH_BYTES_MIN)
        bytes_max = NAME_BATCH_BYTES_MIN;
    return (struct name_batch){ .text = buffer_growable(bytes_max), .bytes_max = bytes_max };
}

void name_batch_done(struct name_batch *b)
{
    free(b->sorted);
    buffer_done(&b->text);
}

size_t name_batch_bytes(const struct name_batch *b)
{
    return b->text.size + b->count * SORT_BYTES;
}

bool name_batch_sort(struct name_batch *b)
{
    ASSERT(b->sorted == NULL);
    b->sorted = calloc(b->count + 1, sizeof *b->sorted);
    if (b->sorted == NULL)
        return false;
    const char *name = (const char *)b->text.data;
    for (size_t i = 0; i < b->count; i++, name += strlen(name) + 1)
        b->sorted[i] = name;
    qsort(b->sorted, b->count, sizeof *b->sorted, text_pointer_compare);
    return true;
}

static bool is_selected(const struct name_batch *b, const char *name)
{
    return b->next[0] == '\0' || strcmp(name, b->next) < 0;
}

/* Frees a quarter of the space by leaving the largest names to the next batch. */
static bool largest_drop(struct name_batch *b)
{
    if (!name_batch_sort(b))
        return false;
    size_t kept = 0;
    for (size_t bytes = 0; bytes < b->bytes_max / 4 * 3; kept++)
        bytes += strlen(b->sorted[kept]) + 1 + SORT_BYTES;
    ASSERT(kept < b->count);
    memcpy(b->next, b->sorted[kept], strlen(b->sorted[kept]) + 1);
    free(b->sorted);
    b->sorted = NULL;

    size_t end = 0;
    b->count = 0;
    for (size_t at = 0; at < b->text.size;) {
        const char *name = (const char *)b->text.data + at;
        size_t size = strlen(name) + 1;
        if (is_selected(b, name)) {
            memmove(b->text.data + end, name, size);
            end += size;
            b->count++;
        }
        at += size;
    }
    buffer_truncate(&b->text, end);
    return true;
}

bool name_batch_add(struct name_batch *b, const char *name)
{
    size_t size = strlen(name) + 1;
    ASSERT(size > 1 && size <= NAME_BATCH_NAME_BYTES);
    if (name_batch_bytes(b) + size + SORT_BYTES > b->bytes_max && !largest_drop(b))
        return false;
    if (!is_selected(b, name))
        return true;
    if (!buffer_add(&b->text, slice_of(name, size)))
        return false;
    b->count++;
    return true;
}
