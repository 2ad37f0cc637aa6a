/* text.h: a text that grows. It ends with a NUL; zeros are an empty one. Without memory the program
 * ends. */
#ifndef JEPSEN_LOAD_TEXT_H
#define JEPSEN_LOAD_TEXT_H

#include "base/assert.h"

#include <stddef.h>

struct text {
    char *data; /* NULL: nothing was ever written */
    size_t size, capacity;
};

void text_clear(struct text *t);
void text_add(struct text *t, const char *format, ...) PRINTF_FORMAT(2, 3);
void text_add_bytes(struct text *t, const void *data, size_t size);
void text_done(struct text *t);

#endif
