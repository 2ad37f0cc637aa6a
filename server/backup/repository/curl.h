/* curl.h: libcurl, loaded when it is first needed. It brings two dozen libraries with it (for
 * Kerberos, LDAP, SSH …). Linked as usual, they would double the time in which each program starts,
 * and be in the memory of members that never call S3.
 *
 * Thread: any. */
#ifndef SERVER_BACKUP_REPOSITORY_CURL_H
#define SERVER_BACKUP_REPOSITORY_CURL_H

#include <curl/curl.h>

/* Each is called like the function of this name behind "curl_". */
struct curl_library {
    __typeof__(curl_easy_init) *easy_init;
    __typeof__(curl_easy_cleanup) *easy_cleanup;
    __typeof__(curl_easy_setopt) *easy_setopt;
    __typeof__(curl_easy_getinfo) *easy_getinfo;
    __typeof__(curl_easy_perform) *easy_perform;
    __typeof__(curl_easy_strerror) *easy_strerror;
    __typeof__(curl_easy_header) *easy_header;
    __typeof__(curl_slist_append) *slist_append;
    __typeof__(curl_slist_free_all) *slist_free_all;
};

/* NULL: it is not installed. */
const struct curl_library *curl_library(void);

#endif
