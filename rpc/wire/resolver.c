#include "rpc/wire/resolver.h"

#include <arpa/inet.h>
#include <netdb.h>
#include <signal.h>

#include "base/clock.h"
#include "base/thread.h"

enum {
    GRACE_MS = 200, /* for a lookup, before the last good addresses are used */
    POLL_MS = 50,
    STACK_BYTES = 512 << 10,
};

struct host {
    struct addr_url url; /* constant while it is pending or has waiters */
    uint32_t waiter_count;
    bool is_pending;
    uint64_t began_ms;     /* of the latest lookup */
    uint64_t ended_count;  /* of lookups */
    int err;               /* of the last one that ended */
    struct addr_list good; /* count 0: none */
};

static struct host hosts[RESOLVER_HOSTS_MAX];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t ended;

static void ended_init(void)
{
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&ended, &attributes);
    pthread_condattr_destroy(&attributes);
}

static void *lookup_run(void *owner)
{
    struct host *h = owner;
    struct addr_list list;
    int err = addr_resolve_all(&h->url, &list);
    pthread_mutex_lock(&lock);
    if (err == 0)
        h->good = list;
    else if (err == EAI_NONAME)
        h->good.count = 0;
    h->err = err;
    h->is_pending = false;
    h->ended_count++;
    pthread_cond_broadcast(&ended);
    pthread_mutex_unlock(&lock);
    return NULL;
}

/* ---- under the lock ---- */

/* Returns NULL if every entry is in use. */
static struct host *host_find(const struct addr_url *url)
{
    struct host *oldest = NULL;
    for (struct host *h = hosts; h < hosts + RESOLVER_HOSTS_MAX; h++) {
        if (h->url.port == url->port && strcmp(h->url.host, url->host) == 0)
            return h;
        if (!h->is_pending && h->waiter_count == 0 && (!oldest || h->began_ms < oldest->began_ms))
            oldest = h;
    }
    if (oldest)
        *oldest = (struct host){ .url = *url };
    return oldest;
}

/* Returns false if a lookup is due, but has no thread. That thread must not receive signals. */
static bool lookup_begin_if_due(struct host *h, uint64_t reuse_ms)
{
    if (h->is_pending || (h->good.count > 0 && clock_now_ms() < h->began_ms + reuse_ms))
        return true;
    pthread_t thread;
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    h->is_pending = thread_start(&thread, STACK_BYTES, lookup_run, h) == 0;
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (h->is_pending)
        pthread_detach(thread);
    h->began_ms = clock_now_ms();
    return h->is_pending;
}

static int lookup_await(struct host *h, const atomic_bool *is_cancelled, struct addr_list *ret_list)
{
    uint64_t ended_count = h->ended_count;
    h->waiter_count++;
    while (h->is_pending && h->ended_count == ended_count && !(is_cancelled && *is_cancelled) &&
           (h->good.count == 0 || clock_now_ms() < h->began_ms + GRACE_MS)) {
        uint64_t until_ms = clock_now_ms() + POLL_MS;
        pthread_cond_timedwait(&ended, &lock,
                               &(struct timespec){ .tv_sec = (time_t)(until_ms / 1000),
                                                   .tv_nsec = (long)(until_ms % 1000) * 1000000 });
    }
    h->waiter_count--;
    *ret_list = h->good;
    return h->good.count > 0 ? 0 : h->ended_count != ended_count ? h->err : EAI_AGAIN;
}

/* ---- lookups ---- */

bool resolver_is_needed(const struct addr_url *url)
{
    struct in_addr v4;
    return !url->is_unix && !strchr(url->host, ':') && inet_pton(AF_INET, url->host, &v4) != 1;
}

int resolver_lookup_with(const struct addr_url *url, struct resolver_options options,
                         struct addr_list *ret_list)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    if (!resolver_is_needed(url))
        return addr_resolve_all(url, ret_list);
    pthread_once(&once, ended_init);
    pthread_mutex_lock(&lock);
    struct host *h = host_find(url);
    bool is_shared = h && lookup_begin_if_due(h, options.reuse_ms);
    int err = is_shared ? lookup_await(h, options.is_cancelled, ret_list) : 0;
    pthread_mutex_unlock(&lock);
    return is_shared ? err : addr_resolve_all(url, ret_list);
}

int resolver_lookup(const struct addr_url *url, struct addr_list *ret_list)
{
    return resolver_lookup_with(url, (struct resolver_options){ 0 }, ret_list);
}
