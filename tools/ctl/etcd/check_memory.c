#include "tools/ctl/etcd/check_memory.h"

#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/assert.h"

enum { RESPONSE_BYTES_MAX = 8 << 20 };

/* Returns a socket that times out after --command-timeout, or -1. */
static int endpoint_connect(const struct ctl *ctl, const char *host, const char *port)
{
    const struct addrinfo hints = { .ai_socktype = SOCK_STREAM };
    struct addrinfo *addresses = NULL;
    uint64_t ms = ctl_flag_ms(&ctl->args, &ctl_command_timeout_flag);
    struct timeval limit = { .tv_sec = (time_t)(ms / 1000),
                             .tv_usec = (suseconds_t)(ms % 1000 * 1000) };
    int fd = -1;
    if (getaddrinfo(host, port, &hints, &addresses) != 0)
        return -1;
    for (struct addrinfo *a = addresses; a != NULL && fd < 0; a = a->ai_next) {
        fd = socket(a->ai_family, a->ai_socktype | SOCK_CLOEXEC, 0);
        if (fd < 0)
            continue;
        setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
        setsockopt(fd, SOL_SOCKET, SO_SNDTIMEO, &limit, sizeof limit);
        if (connect(fd, a->ai_addr, a->ai_addrlen) != 0) {
            close(fd);
            fd = -1;
        }
    }
    freeaddrinfo(addresses);
    return fd;
}

/* Reads the whole response, up to a limit, as a NUL-terminated string. The caller frees it. */
static char *response_read(int fd)
{
    char *text = malloc(RESPONSE_BYTES_MAX + 1);
    size_t size = 0;
    ssize_t got = 0;
    while (text != NULL && size < RESPONSE_BYTES_MAX &&
           (got = recv(fd, text + size, RESPONSE_BYTES_MAX - size, 0)) > 0)
        size += (size_t)got;
    if (text != NULL)
        text[size] = '\0';
    return text;
}

bool ctl_memory_read(const struct ctl *ctl, struct slice endpoint, double *ret_bytes,
                     struct ctl_error *ret_error)
{
    static const char name[] = "\nprocess_resident_memory_bytes ";
    char host[CLIENT_ENDPOINT_BYTES_MAX];
    char request[CLIENT_ENDPOINT_BYTES_MAX + 128];
    const char *at = (const char *)endpoint.data;
    at += strncmp(at, "http://", 7) == 0 ? 7 : 0;
    IGNORE(snprintf(host, sizeof host, "%s", at) < 0, "a truncated name fails to resolve");
    int size = snprintf(request, sizeof request,
                        "GET /metrics HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n", host);
    char *colon = strrchr(host, ':');
    if (colon != NULL)
        *colon = '\0';
    int fd = colon == NULL ? -1 : endpoint_connect(ctl, host, colon + 1);
    char *response = NULL;
    if (fd >= 0 && send(fd, request, (size_t)size, MSG_NOSIGNAL) == size)
        response = response_read(fd);
    if (fd >= 0)
        close(fd);
    const char *found = response == NULL ? NULL : strstr(response, name);
    if (found != NULL)
        *ret_bytes = strtod(found + sizeof name - 1, NULL);
    free(response);
    return found != NULL || ctl_fail(ret_error, CTL_EXIT_ERROR,
                                     "could not read process_resident_memory_bytes of %s", at);
}
