#include "backup/repository/curl.h"

#include <dlfcn.h>
#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <string.h>

/* clang-format off */
#define FUNCTIONS(X) \
    X(easy_init) X(easy_cleanup) X(easy_setopt) X(easy_getinfo) X(easy_perform) X(easy_strerror) \
    X(easy_header) X(slist_append) X(slist_free_all) X(url) X(url_set) X(url_get) \
    X(url_cleanup) X(free)
/* clang-format on */

#ifdef HOLDFAST_STATIC

#define LINKED(name) .name = curl_##name,

const struct curl_library *curl_library(void)
{
    static const struct curl_library library = { FUNCTIONS(LINKED) };
    return &library;
}

#else

#define LOADED(name) { "curl_" #name, offsetof(struct curl_library, name) },

static struct curl_library library;
static bool is_loaded;

static const struct {
    const char *name;
    size_t at;
} functions[] = { FUNCTIONS(LOADED) };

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

#endif
