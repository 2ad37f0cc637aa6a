#include "server/backup/repository/curl.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>

static struct curl_library library;
static bool is_loaded;

static const struct {
    const char *name;
    size_t at;
} functions[] = {
    { "curl_easy_init", offsetof(struct curl_library, easy_init) },
    { "curl_easy_cleanup", offsetof(struct curl_library, easy_cleanup) },
    { "curl_easy_setopt", offsetof(struct curl_library, easy_setopt) },
    { "curl_easy_getinfo", offsetof(struct curl_library, easy_getinfo) },
    { "curl_easy_perform", offsetof(struct curl_library, easy_perform) },
    { "curl_easy_strerror", offsetof(struct curl_library, easy_strerror) },
    { "curl_easy_header", offsetof(struct curl_library, easy_header) },
    { "curl_slist_append", offsetof(struct curl_library, slist_append) },
    { "curl_slist_free_all", offsetof(struct curl_library, slist_free_all) },
};

static void load(void)
{
    void *handle = dlopen("libcurl.so.4", RTLD_NOW | RTLD_LOCAL); /* never unloaded */
    is_loaded = handle != NULL;
    for (size_t i = 0; i < sizeof functions / sizeof functions[0] && is_loaded; i++) {
        void *function = dlsym(handle, functions[i].name);
        memcpy((char *)&library + functions[i].at, &function, sizeof function);
        is_loaded = function != NULL;
    }
}

const struct curl_library *curl_library(void)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    return pthread_once(&once, load) == 0 && is_loaded ? &library : NULL;
}
