#include "base/array.h"

#include <stdlib.h>
#include <string.h>

bool array_enlarge(void *items_pointer, size_t *capacity, size_t count, size_t item_bytes)
{
    size_t wanted = *capacity > 0 ? 2 * *capacity : 16;
    while (wanted < count)
        wanted *= 2;
    void *items;
    memcpy(&items, items_pointer, sizeof items); /* the caller's pointer has another type */
    items = realloc(items, wanted * item_bytes);
    if (!items)
        return false;
    memcpy(items_pointer, &items, sizeof items);
    *capacity = wanted;
    return true;
}
