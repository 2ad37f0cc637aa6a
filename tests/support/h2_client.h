/* h2_client.h: a gRPC client for tests: nghttp2 on one socket, driven by poll(2).
 *
 * A test starts calls and then waits for them; nothing runs in the background. Every wait times out
 * after H2_CLIENT_WAIT_MS and returns false, which the test should check.
 * Owner: the caller. Thread: one at a time. */
#ifndef TESTS_SUPPORT_H2_CLIENT_H
#define TESTS_SUPPORT_H2_CLIENT_H

#include <nghttp2/nghttp2.h>

#include "base/io.h"

enum { H2_CLIENT_WAIT_MS = 60 * 1000, H2_CLIENT_TEXT_BYTES = 1024 };

struct h2_client_options {
    uint32_t window_bytes; /* for each stream and for the connection; 0: 16 MiB */
};

/* The response on one stream. */
struct h2_reply {
    int32_t id;
    bool closed;
    bool has_headers;
    uint32_t reset_code; /* NGHTTP2_NO_ERROR unless the stream was reset */
    int http_status;
    int grpc_status;                 /* -1: none received */
    char text[H2_CLIENT_TEXT_BYTES]; /* grpc-message, still percent-encoded */
    char content_type[64];
    char accept_encoding[64];
    size_t header_blocks; /* 1: a trailers-only response */
    uint8_t *body;        /* bytes of the DATA frames, gRPC prefixes included */
    size_t body_size;
};

/* NULL headers are omitted, except that method and content_type default to gRPC's values. */
struct h2_request {
    const char *path;
    const char *method;
    const char *content_type;
    const char *timeout;
    const char *encoding;
    const char *extra_name;
    const char *extra_value;
};

struct h2_client;

/* `options` may be NULL. Returns NULL if it cannot connect. */
struct h2_client *h2_client_open(const struct io_addr *addr,
                                 const struct h2_client_options *options);
void h2_client_close(struct h2_client *c);

/* Returns a plain connected socket for sending raw bytes, or -1 if it cannot connect. */
int h2_client_socket(const struct io_addr *addr);

/* Starts a call with these initial bytes; `end` half-closes the stream. Returns the stream ID, or a
 * negative value if nghttp2 rejects the call. */
int32_t h2_client_call(struct h2_client *c, const struct h2_request *request, struct slice bytes,
                       bool end);
bool h2_client_data(struct h2_client *c, int32_t id, struct slice bytes, bool end);
bool h2_client_reset(struct h2_client *c, int32_t id, uint32_t code);
bool h2_client_ping(struct h2_client *c);
bool h2_client_probe(struct h2_client *c); /* grpc-go's ping for estimating the bandwidth */
size_t h2_client_pongs(const struct h2_client *c);
bool h2_client_settings(struct h2_client *c, const nghttp2_settings_entry *entries, size_t count);

/* Sends what is queued, without reading. */
bool h2_client_flush(struct h2_client *c);

/* Waits until the stream is closed. Returns the reply, which h2_client_forget frees, or NULL on
 * timeout. */
const struct h2_reply *h2_client_wait(struct h2_client *c, int32_t id);
/* Waits until the stream has received this many bytes of DATA. */
const struct h2_reply *h2_client_wait_body(struct h2_client *c, int32_t id, size_t bytes);
void h2_client_forget(struct h2_client *c, int32_t id);

/* Waits until the server has closed the connection. */
bool h2_client_wait_end(struct h2_client *c);
/* Waits until the server has acknowledged `answered` pings and sent `received` pings in total. */
bool h2_client_wait_pings(struct h2_client *c, size_t answered, size_t received);
/* Waits until both sides have acknowledged the other's SETTINGS. */
bool h2_client_wait_settings(struct h2_client *c);

/* Returns the error code of the server's GOAWAY, or -1, and its debug data. */
int64_t h2_client_goaway(const struct h2_client *c, const char **ret_debug);
uint32_t h2_client_setting(const struct h2_client *c, nghttp2_settings_id id);
int h2_client_fd(const struct h2_client *c);

/* Writes one message with its gRPC prefix to `to`, which must be large enough for both. Returns the
 * total size. */
size_t h2_message(uint8_t *to, uint8_t flags, struct slice message);

#endif
