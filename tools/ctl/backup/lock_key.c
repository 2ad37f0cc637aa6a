#include "tools/ctl/backup/lock_key.h"

#include <inttypes.h>

#include "base/buffer.h"

static bool ends_with(struct slice key, const char *sign, uint64_t number)
{
    char text[sizeof "/-ffffffffffffffff"];
    struct buffer end = buffer_text(text, sizeof text);
    buffer_add_format(&end, "/%s%" PRIx64, sign, number);
    return key.size >= end.size &&
           slice_is_text(slice_of(key.data + key.size - end.size, end.size), text);
}

/* Go prints a negative ID with a sign, and other languages do not. */
bool lock_key_is(struct slice key, int64_t lease)
{
    return lease != 0 && (ends_with(key, "", (uint64_t)lease) ||
                          (lease < 0 && ends_with(key, "-", -(uint64_t)lease)));
}
