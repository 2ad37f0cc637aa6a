#include "tests/support/http_script.h"

#include <arpa/inet.h>
#include <criterion/criterion.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

static const struct http_step *script;
static int listen_fd;
static pthread_t thread;
static char echo[256];
static char mismatch[1024]; /* describes the first unexpected request */

/* Reads a request head and the body that it announces. */
static void request_read(int fd, char *to, size_t capacity)
{
    size_t size = 0, wanted = SIZE_MAX;
    while (size < wanted && size + 1 < capacity) {
        ssize_t got = read(fd, to + size, capacity - size - 1);
        if (got <= 0)
            break;
        size += (size_t)got;
        to[size] = '\0';
        const char *end = strstr(to, "\r\n\r\n");
        const char *length = strcasestr(to, "\r\ncontent-length:");
        if (end != NULL && wanted == SIZE_MAX)
            wanted = (size_t)(end - to) + 4 +
                     (length != NULL && length < end ? strtoul(length + 17, NULL, 10) : 0);
    }
    to[size] = '\0';
}

/* Saves the header line that a later response must repeat. */
static void echo_save(const char *request)
{
    for (const struct http_step *step = script; step->expected[0] != NULL; step++) {
        const char *line = step->echo != NULL ? strstr(request, step->echo) : NULL;
        if (line != NULL)
            snprintf(echo, sizeof echo, "\r\n%.*s", (int)strcspn(line, "\r"), line);
    }
}

static void response_write(int fd, const struct http_step *step)
{
    static char head[128 << 10];
    const char *body = step->body != NULL ? step->body : "";
    if (step->response == NULL)
        return;
    int size = snprintf(head, sizeof head,
                        "HTTP/1.1 %s%s\r\nconnection: close\r\ncontent-length: %zu\r\n\r\n",
                        step->response, step->echo != NULL ? echo : "", strlen(body));
    cr_assert_eq(write(fd, head, (size_t)size), size);
    cr_assert_eq(write(fd, body, strlen(body)), (ssize_t)strlen(body));
}

static void *serve(void *unused)
{
    (void)unused;
    static char request[64 << 10];
    for (const struct http_step *step = script; step->expected[0] != NULL; step++) {
        int fd = accept(listen_fd, NULL, NULL);
        if (fd < 0) {
            snprintf(mismatch, sizeof mismatch, "step %zu got no request", (size_t)(step - script));
            break;
        }
        request_read(fd, request, sizeof request);
        echo_save(request);
        for (size_t i = 0; i < 4 && step->expected[i] != NULL; i++)
            if (strstr(request, step->expected[i]) == NULL && mismatch[0] == '\0')
                snprintf(mismatch, sizeof mismatch, "step %zu: request lacks \"%s\":\n%.800s",
                         (size_t)(step - script), step->expected[i], request);
        response_write(fd, step);
        close(fd);
    }
    return NULL;
}

uint16_t http_script_begin(const struct http_step *steps)
{
    struct sockaddr_in address = { .sin_family = AF_INET,
                                   .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
    socklen_t size = sizeof address;
    script = steps;
    mismatch[0] = '\0';
    listen_fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    cr_assert_eq(bind(listen_fd, (struct sockaddr *)&address, size), 0);
    cr_assert_eq(listen(listen_fd, 16), 0);
    cr_assert_eq(getsockname(listen_fd, (struct sockaddr *)&address, &size), 0);
    cr_assert_eq(pthread_create(&thread, NULL, serve, NULL), 0);
    return ntohs(address.sin_port);
}

void http_script_end(void)
{
    shutdown(listen_fd, SHUT_RDWR); /* wakes the thread if it is blocked in accept */
    pthread_join(thread, NULL);
    close(listen_fd);
    cr_assert_str_eq(mismatch, "");
}
