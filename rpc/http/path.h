/* path.h: URL paths, handled as in Go's server: %XX is decoded, and "//", "." and ".." are resolved
 * (net/http: cleanPath). */
#ifndef RPC_HTTP_PATH_H
#define RPC_HTTP_PATH_H

#include "base/buffer.h"

/* Percent-decodes in place and returns the new size. Invalid escapes and %00 are left as is. */
size_t path_decode(uint8_t *path, size_t size);

/* Writes the normalized path, in at most path.size + 1 bytes. `out` must be empty. */
void path_clean(struct slice path, struct buffer *out);

/* Appends the byte, literally if is_plain and otherwise as %XX. */
void percent_put(uint8_t byte, bool is_plain, struct buffer *out);

/* Appends a percent-encoded path. */
void path_encode(struct slice path, struct buffer *out);

#endif
