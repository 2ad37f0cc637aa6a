/* curl.h: loads libcurl on first use. It depends on two dozen libraries (Kerberos, LDAP, SSH …).
 * Linking it normally would double the startup time of every program, and cost memory on members
 * that use neither S3 nor a discovery service. The static programs of a release contain a minimal
 * libcurl instead.
 *
 * Thread: any. */
#ifndef BACKUP_REPOSITORY_CURL_H
#define BACKUP_REPOSITORY_CURL_H

#include <curl/curl.h>

/* Each member is the libcurl function of the same name, without the "curl_" prefix. */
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
    __typeof__(curl_url) *url;
    __typeof__(curl_url_set) *url_set;
    __typeof__(curl_url_get) *url_get;
    __typeof__(curl_url_cleanup) *url_cleanup;
    __typeof__(curl_free) *free;
};

/* Returns NULL if libcurl is not installed. */
const struct curl_library *curl_library(void);

#endif
