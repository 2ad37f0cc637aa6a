/* path.h: paths of URLs, as Go's server treats them: %XX is decoded, and "//", "." and ".." are
 * removed (net/http: cleanPath). */
#ifndef RPC_HTTP_PATH_H
#define RPC_HTTP_PATH_H

#include "base/buffer.h"

/* Decodes in place; returns the new size. What is no %XX stays, and so does %00. */
size_t path_decode(uint8_t *path, size_t size);

/* Writes the path without its detours, in at most path.size + 1 bytes. `out` must be empty. */
void path_clean(struct slice path, struct buffer *out);

/* Appends the byte as it is, or as %XX. */
void percent_put(uint8_t byte, bool is_plain, struct buffer *out);

/* Appends a path, encoded for a URL. */
void path_encode(struct slice path, struct buffer *out);

#endif
