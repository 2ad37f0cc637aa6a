/* A lease, and the thread that renews it. A kernel timer reports the loss, and each renewal only
 * postpones that timer, so the report is on time even if the thread is blocked or starved. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "base/thread.h"
#include "client/keep_alive.h"
#include "client/library/internal.h"

struct holdfast_lease {
    struct holdfast *h;
    struct client *client;     /* the thread's */
    struct client_lease state; /* the thread's, except for the constant id and stop_fd */
    pthread_t thread;
    pthread_mutex_t mutex; /* protects expiry_ms */
    uint64_t expiry_ms;    /* never postponed once it has passed */
    int timer_fd;          /* fires at expiry_ms */
    /* A lock's key is watched by a second thread, so that no reconnect delays a renewal. */
    struct key_monitor monitor;
    pthread_t monitor_thread;
    bool has_monitor_thread;
};

/* Returns false if the lease is already lost. */
static bool expiry_set(struct holdfast_lease *l, uint64_t at_ms)
{
    const struct itimerspec when = { .it_value = { .tv_sec = (time_t)(at_ms / 1000),
                                                   .tv_nsec = (long)(at_ms % 1000) * 1000000 } };
    pthread_mutex_lock(&l->mutex);
    bool is_alive = client_lease_now_ms() < l->expiry_ms;
    if (is_alive) {
        l->expiry_ms = at_ms;
        IGNORE(timerfd_settime(l->timer_fd, TFD_TIMER_ABSTIME, &when, NULL) != 0,
               "the arguments are valid");
    }
    pthread_mutex_unlock(&l->mutex);
    return is_alive;
}

static bool on_renewed(void *owner, const Etcdserverpb__LeaseKeepAliveResponse *r)
{
    struct holdfast_lease *l = owner;
    (void)r;
    return expiry_set(l, l->state.expiry_ms);
}

static void *renewals_run(void *owner)
{
    struct holdfast_lease *l = owner;
    struct client_error error;
    client_keep_alive(l->client, &l->state, &error);
    expiry_set(l, client_lease_now_ms());
    return NULL;
}

/* The thread must not receive the application's signals. */
static enum holdfast_status background_start(struct holdfast_lease *l, void *(*run)(void *),
                                             pthread_t *ret_thread)
{
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    int err = thread_start(ret_thread, THREAD_STACK_BYTES, run, l);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return err == 0 ? HOLDFAST_OK : fail(l->h, HOLDFAST_FAILED, "cannot create a thread");
}

/* A lease that a failure or a repeated request leaves behind has no keys, and expires. */
static enum holdfast_status lease_start(struct holdfast_lease *l, int ttl_s)
{
    struct holdfast *h = l->h;
    if (l->timer_fd < 0 || l->state.stop_fd < 0)
        return fail(h, HOLDFAST_FAILED, strerror(errno));
    if (!client_open(&l->client, &h->options, &h->error))
        return HOLDFAST_FAILED;
    ProtobufCMessage *response;
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    request.ttl = ttl_s;
    enum holdfast_status status =
        connection_call(h, &client_lease_grant, true, &request.base, &response);
    if (status != HOLDFAST_OK)
        return status;
    l->state.id = ((Etcdserverpb__LeaseGrantResponse *)response)->id;
    int64_t granted_s = ((Etcdserverpb__LeaseGrantResponse *)response)->ttl;
    protobuf_c_message_free_unpacked(response, NULL);
    if (l->state.id == 0 || granted_s <= 0)
        return fail(h, HOLDFAST_FAILED, "the server granted no lease");
    if (!client_copy_login(l->client, h->client))
        return fail_no_memory(h);
    client_lease_confirm(&l->state, h->sent_ms, granted_s);
    expiry_set(l, l->state.expiry_ms);
    if (holdfast_lease_is_lost(l, 0))
        return fail(h, HOLDFAST_UNAVAILABLE, "granting the lease took longer than its TTL");
    return background_start(l, renewals_run, &l->thread);
}

static void *monitor_run(void *owner)
{
    struct holdfast_lease *l = owner;
    if (key_monitor_wait(&l->monitor))
        expiry_set(l, client_lease_now_ms());
    return NULL;
}

enum holdfast_status lease_monitor_lock(const struct holdfast_lock *lock)
{
    struct holdfast_lease *l = lock->lease;
    l->monitor = (struct key_monitor){ .key = lock->fence.key,
                                       .create_revision = lock->token,
                                       .stop_fd = l->state.stop_fd };
    if (!client_open(&l->monitor.client, &l->h->options, &l->h->error))
        return HOLDFAST_FAILED;
    if (!client_copy_login(l->monitor.client, l->h->client))
        return fail_no_memory(l->h);
    enum holdfast_status status = background_start(l, monitor_run, &l->monitor_thread);
    l->has_monitor_thread = status == HOLDFAST_OK;
    return status;
}

static void lease_free(struct holdfast_lease *l)
{
    if (l->timer_fd >= 0)
        close(l->timer_fd);
    if (l->state.stop_fd >= 0)
        close(l->state.stop_fd);
    client_close(l->client);
    client_close(l->monitor.client);
    pthread_mutex_destroy(&l->mutex);
    free(l);
}

enum holdfast_status holdfast_lease_grant(struct holdfast *h, int ttl_s,
                                          struct holdfast_lease **ret_lease)
{
    if (ret_lease)
        *ret_lease = NULL;
    if (!is_open(h) || !ret_lease)
        return fail_null(h);
    if (ttl_s <= 0)
        return fail(h, HOLDFAST_INVALID, "the TTL must be positive");
    struct holdfast_lease *l = malloc(sizeof *l);
    if (!l)
        return fail_no_memory(h);
    *l = (struct holdfast_lease){
        .h = h,
        .state = { .timeout_ms = h->options.call_timeout_ms,
                   .stop_fd = eventfd(0, EFD_CLOEXEC),
                   .on_renewed = on_renewed,
                   .owner = l },
        .mutex = PTHREAD_MUTEX_INITIALIZER,
        .expiry_ms = UINT64_MAX,
        .timer_fd = timerfd_create(CLIENT_LEASE_CLOCK, TFD_CLOEXEC),
    };
    enum holdfast_status status = lease_start(l, ttl_s);
    if (status == HOLDFAST_OK)
        *ret_lease = l;
    else
        lease_free(l);
    return status;
}

int64_t holdfast_lease_id(const struct holdfast_lease *l)
{
    return l ? l->state.id : 0;
}

int lease_fd(const struct holdfast_lease *l)
{
    return l->timer_fd;
}

bool holdfast_lease_is_lost(struct holdfast_lease *l, int wait_ms)
{
    if (!l)
        return true;
    for (uint64_t deadline_ms = deadline_after(wait_ms);;) {
        pthread_mutex_lock(&l->mutex);
        bool is_lost = client_lease_now_ms() >= l->expiry_ms;
        pthread_mutex_unlock(&l->mutex);
        uint64_t now_ms = clock_now_ms();
        if (is_lost || now_ms >= deadline_ms)
            return is_lost;
        struct pollfd fd = { .fd = l->timer_fd, .events = POLLIN };
        IGNORE(poll(&fd, 1, wait_ms < 0 ? -1 : (int)(deadline_ms - now_ms)) < 0,
               "repeated until the deadline");
    }
}

enum holdfast_status holdfast_lease_revoke(struct holdfast_lease *l)
{
    if (!l)
        return HOLDFAST_OK;
    IGNORE(eventfd_write(l->state.stop_fd, 1) != 0, "the counter cannot overflow");
    Etcdserverpb__LeaseRevokeRequest request = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    request.id = l->state.id;
    enum holdfast_status status =
        connection_call(l->h, &client_lease_revoke, true, &request.base, NULL);
    pthread_join(l->thread, NULL);
    if (l->has_monitor_thread)
        pthread_join(l->monitor_thread, NULL);
    lease_free(l);
    return status == HOLDFAST_OK || status == HOLDFAST_LOST ? HOLDFAST_OK : HOLDFAST_IN_DOUBT;
}
