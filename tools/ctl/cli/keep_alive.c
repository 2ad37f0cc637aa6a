#include "tools/ctl/cli/keep_alive.h"

#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/number.h"
#include "base/thread.h"
#include "client/stream.h"

enum client_renew_end ctl_keep_alive(
    const struct ctl *ctl, int64_t id, int stop_fd,
    bool (*on_renewed)(void *owner, const Etcdserverpb__LeaseKeepAliveResponse *r), void *owner,
    struct ctl_error *ret_error)
{
    struct client_lease lease = {
        .id = id,
        .timeout_ms =
            (uint32_t)min_u64(ctl_flag_ms(&ctl->args, &ctl_command_timeout_flag), UINT32_MAX),
        .stop_fd = stop_fd,
        .on_renewed = on_renewed,
        .owner = owner,
    };
    struct client *client;
    struct client_error why = { 0 };
    if (!ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &client, ret_error))
        return CLIENT_RENEW_FAILED;
    enum client_renew_end end = client_keep_alive(client, &lease, &why);
    if (end == CLIENT_RENEW_FAILED)
        ctl_error_of_call(&why, ret_error);
    else if (end == CLIENT_RENEW_LOST)
        ctl_fail(ret_error, CTL_EXIT_ERROR, "etcdserver: requested lease not found");
    client_close(client);
    return end;
}

/* ---- sessions ---- */

struct ctl_session {
    const struct ctl *ctl;
    int64_t lease;
    pthread_t thread;
    bool has_thread;
    int signal_fd;
    int stop_fd; /* eventfds: stop_fd to the thread, lost_fd from it */
    int lost_fd;
};

static bool session_on_renewed(void *owner, const Etcdserverpb__LeaseKeepAliveResponse *r)
{
    (void)owner;
    (void)r;
    return true;
}

static void event_set(int fd)
{
    uint64_t one = 1;
    ssize_t written = write(fd, &one, sizeof one);
    ASSERT(written == sizeof one);
}

static void *session_run(void *argument)
{
    struct ctl_session *s = argument;
    struct ctl_error error;
    if (ctl_keep_alive(s->ctl, s->lease, s->stop_fd, session_on_renewed, s, &error) !=
        CLIENT_RENEW_STOPPED)
        event_set(s->lost_fd);
    return NULL;
}

static bool session_grant(struct ctl_session *s, int64_t ttl_s, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__LeaseGrantRequest request = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    request.ttl = ttl_s;
    const Etcdserverpb__LeaseGrantResponse *response =
        ctl_call(s->ctl, &client_lease_grant, &request.base, &arena, ret_error);
    if (!response)
        return false;
    s->lease = response->id;
    return true;
}

bool ctl_session_open(const struct ctl *ctl, int64_t ttl_s, struct ctl_session **ret_session,
                      struct ctl_error *ret_error)
{
    struct ctl_session *s = calloc(1, sizeof *s);
    if (s == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    *s = (struct ctl_session){ .ctl = ctl };
    s->signal_fd = signalfd(-1, &signals, SFD_CLOEXEC);
    s->stop_fd = eventfd(0, EFD_CLOEXEC);
    s->lost_fd = eventfd(0, EFD_CLOEXEC);
    bool ok = s->signal_fd >= 0 && s->stop_fd >= 0 && s->lost_fd >= 0 &&
              pthread_sigmask(SIG_BLOCK, &signals, NULL) == 0;
    if (!ok)
        ctl_fail(ret_error, CTL_EXIT_ERROR, "too many open files");
    ok = ok && session_grant(s, ttl_s, ret_error);
    if (ok) {
        s->has_thread = thread_start(&s->thread, THREAD_STACK_BYTES, session_run, s) == 0;
        ok = s->has_thread || ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot create a thread");
    }
    if (!ok) {
        ctl_session_close(s);
        return false;
    }
    *ret_session = s;
    return true;
}

void ctl_session_close(struct ctl_session *s)
{
    if (s == NULL)
        return;
    if (s->has_thread) {
        event_set(s->stop_fd);
        pthread_join(s->thread, NULL);
    }
    close(s->signal_fd);
    close(s->stop_fd);
    close(s->lost_fd);
    free(s);
}

int64_t ctl_session_lease(const struct ctl_session *s)
{
    return s->lease;
}

enum { FD_SIGNAL, FD_LOST, FD_STREAM, FD_COUNT };

/* Waits for a signal, the loss of the lease, or stream_fd (-1: none). Returns the FD_ index of the
 * event. */
static int session_poll(const struct ctl_session *s, int stream_fd)
{
    struct pollfd fds[FD_COUNT] = {
        [FD_SIGNAL] = { .fd = s->signal_fd, .events = POLLIN },
        [FD_LOST] = { .fd = s->lost_fd, .events = POLLIN },
        [FD_STREAM] = { .fd = stream_fd, .events = POLLIN },
    };
    for (;;) {
        IGNORE(poll(fds, FD_COUNT, -1) < 0, "the loop retries after EINTR");
        for (int i = 0; i < FD_COUNT; i++) {
            if (fds[i].revents != 0)
                return i;
        }
    }
}

bool ctl_session_wait(struct ctl_session *s)
{
    return session_poll(s, -1) == FD_SIGNAL;
}

bool ctl_session_call(struct ctl_session *s, const struct client_method *method,
                      const ProtobufCMessage *request, ProtobufCMessage **ret_response,
                      struct ctl_error *ret_error)
{
    struct client *client = NULL;
    struct client_stream *stream = NULL;
    struct client_error why;
    if (!ctl_client_open(s->ctl, s->ctl->args.endpoints, s->ctl->args.endpoint_count, &client,
                         ret_error))
        return false;
    bool ok = client_stream_open(client, method, &stream, &why);
    if (!ok)
        ctl_error_of_call(&why, ret_error);
    IGNORE(ok && client_stream_send(stream, request, true), "reported when the stream ends");
    while (ok) {
        enum client_stream_event event = client_stream_next(stream, 0, ret_response, &why);
        if (event == CLIENT_STREAM_MESSAGE)
            break;
        if (event == CLIENT_STREAM_ENDED) {
            ctl_error_of_call(&why, ret_error);
            ok = false;
        } else {
            int ready = session_poll(s, client_stream_fd(stream));
            if (ready != FD_STREAM)
                ok = ctl_fail(ret_error, CTL_EXIT_ERROR,
                              ready == FD_SIGNAL ? "context canceled" : "session expired");
        }
    }
    client_stream_close(stream);
    client_close(client);
    return ok;
}
