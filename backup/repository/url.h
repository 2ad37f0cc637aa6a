/* url.h: parses URLs with libcurl, and builds their paths and queries, and forms, with
 * percent-encoding (RFC 3986).
 *
 * Thread: any; no state. Errors: as in base/buffer.h. */
#ifndef BACKUP_REPOSITORY_URL_H
#define BACKUP_REPOSITORY_URL_H

#include "base/buffer.h"

struct url {
    bool is_secure;
    bool has_extras; /* a user name or a query */
    char name[256];  /* of the host; an IPv6 address has its brackets */
    uint16_t port;
    /* As in the Host header. A proxy may drop the default port from that, which would break a
     * signature, so it is left out. */
    char host[256 + sizeof ":65535"];
    char path[1024]; /* at least "/"; "" if it does not fit */
};

/* Returns false unless the text is an http:// or https:// URL, and libcurl is installed. */
bool url_parse(const char *text, struct url *ret_url) MUST_USE;

/* Appends the text, encoding all but letters, digits, `-._~` and the characters in `also`. */
bool url_encode(struct buffer *out, const char *text, const char *also);

/* Appends "name=value" to a query or form. */
bool url_query_add(struct buffer *query, const char *name, const char *value);

/* Likewise, unless the value is NULL or "". */
bool url_query_add_if_set(struct buffer *query, const char *name, const char *value);

/* Decodes a form's value in place, and returns its new size. */
size_t url_decode(char *text, size_t size);

#endif
