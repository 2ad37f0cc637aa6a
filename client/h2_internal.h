/* h2_internal.h: shared by dial.c, h2.c (a connection and its I/O) and h2_call.c (a call). */
#ifndef CLIENT_H2_INTERNAL_H
#define CLIENT_H2_INTERNAL_H

#include <nghttp2/nghttp2.h>
#include <sys/socket.h>

#include "base/buffer.h"
#include "client/h2.h"

enum {
    CLIENT_PREFIX_BYTES = 5, /* gRPC's frame header: compressed flag, big-endian length */
    CLIENT_AUTHORITY_BYTES_MAX = 320,
};

/* One call. It is embedded in the connection, where nghttp2's callbacks find it. */
struct call {
    int32_t stream_id;          /* 0: no stream */
    size_t sent_bytes;          /* of client_h2.request */
    bool request_ends;          /* the request is complete */
    bool is_deferred;           /* nghttp2 waits for more request bytes */
    uint64_t receive_bytes_max; /* for one message */
    size_t taken_bytes;         /* of client_h2.response, consumed by the caller */
    uint64_t deadline_ms;
    int http_status;
    int grpc_status; /* -1: none received */
    bool too_large;
    bool no_memory;
    bool closed;
    uint32_t close_error; /* HTTP/2 error code */
    char grpc_message[CLIENT_ERROR_BYTES_MAX];
};

struct client_h2 {
    struct client_socket socket;
    struct sockaddr_storage address; /* of the server */
    socklen_t address_bytes;
    bool is_secure;
    nghttp2_session *session;
    bool has_frame; /* the server has sent one, so it speaks HTTP/2 */
    bool broken;    /* the connection accepts no more calls */
    bool cannot_send;
    bool has_ended; /* the peer closed, or the socket failed */
    int socket_errno;
    uint64_t input_ms;          /* when the server last sent anything, or we connected */
    uint64_t ping_ms;           /* when the last ping was sent */
    int32_t goaway_last_stream; /* -1: no GOAWAY yet */
    const uint8_t *out;         /* nghttp2's bytes, valid until its next call */
    size_t out_bytes;
    char authority[CLIENT_AUTHORITY_BYTES_MAX];
    struct buffer request;  /* messages with their frame headers */
    struct buffer response; /* messages with their frame headers */
    struct call call;
};

void client_error_set(struct client_error *error, enum grpc_status code, const char *text);

/* Returns a connection that has no socket yet, or NULL with *ret_error set. */
struct client_h2 *client_h2_new(const struct client_h2_target *target,
                                struct client_error *ret_error);

/* Tests on a separate connection whether the server speaks TLS. Takes at most a second. */
bool client_dial_finds_tls(const struct client_h2 *h2, uint64_t deadline_ms);

int client_wait_ms(uint64_t deadline_ms); /* the timeout for poll */

/* Returns false if the deadline passes first. */
bool client_socket_wait(int fd, short events, uint64_t deadline_ms);

/* Writes nghttp2's pending output until none is left or the socket would block. */
void client_h2_flush(struct client_h2 *h2);
void client_h2_read(struct client_h2 *h2);

/* Returns whether a complete message, or the header of an oversized one, is buffered. */
bool client_h2_has_message(const struct client_h2 *h2);

#endif
