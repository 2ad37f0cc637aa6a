/* url.h: builds the paths and queries of URLs, and forms, with percent-encoding (RFC 3986).
 *
 * Thread: any; no state. Errors: as in base/buffer.h. */
#ifndef BACKUP_REPOSITORY_URL_H
#define BACKUP_REPOSITORY_URL_H

#include "base/buffer.h"

/* Appends the text, encoding all but letters, digits, `-._~` and the characters in `also`. */
bool url_encode(struct buffer *out, const char *text, const char *also);

/* Appends "name=value" to a query or form. */
bool url_query_add(struct buffer *query, const char *name, const char *value);

/* Likewise, unless the value is NULL or "". */
bool url_query_add_if_set(struct buffer *query, const char *name, const char *value);

/* Decodes a form's value in place, and returns its new size. */
size_t url_decode(char *text, size_t size);

#endif
