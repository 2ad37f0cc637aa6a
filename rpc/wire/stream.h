/* stream.h: a connected socket, with or without a filter (filter.h).
 *
 * The operations have the same contract as those of struct io: one receive and one send at a time,
 * each completing exactly once and never inside the call that started it. Without a filter they map
 * directly to struct io, and nothing is copied.
 *
 * Owner:    the embedding struct. The stream owns the descriptor. Call wire_close only after both
 *           operations have completed.
 * Thread:   the event loop. Handshakes run as jobs.
 * Bounds:   with a filter, up to WIRE_CHUNK_BYTES are being sent. Receiving pauses while
 *           WIRE_BACKLOG_BYTES of ciphertext await the handshake or wire_decrypt. Idle streams hold
 * no buffer. Errors:   a failed handshake, invalid input or revoked credentials fail both
 * operations with -EPROTO. */
#ifndef RPC_WIRE_STREAM_H
#define RPC_WIRE_STREAM_H

#include "base/io.h"
#include "rpc/wire/filter.h"
#include "rpc/wire/handshake_queue.h"

enum {
    WIRE_CHUNK_BYTES = 128 * 1024,
    WIRE_BACKLOG_BYTES = 16 * 1024,
    WIRE_BACKLOG_RECVS = 8,    /* also pauses receiving: even a tiny receive costs time */
    WIRE_DECRYPT_BYTES = 2048, /* the most ciphertext passed to the filter at a time */
};

struct wire_filtered;

struct wire_stream {
    struct io *io;
    int fd;
    struct io_ref recv_ref;
    struct io_ref send_ref;
    bool has_priority;
    struct wire_filtered *filtered; /* NULL: bytes pass unchanged */
    const struct io_addr *remote;   /* for the log; optional, borrowed, and set after wire_open */
    /* The hooks are optional and may be set after wire_open.
     *
     * Lets the owner account for memory. in_handshake is true while the filter holds state for an
     * unfinished handshake, and backlog_bytes is the buffered ciphertext. */
    void (*on_memory)(struct wire_stream *s, bool in_handshake, size_t backlog_bytes);
    /* Reports that ciphertext has arrived. The owner calls wire_decrypt, now or when it has time.
     * Without this hook, all of it is decrypted immediately. */
    void (*on_ciphertext)(struct wire_stream *s);
    /* Lets the owner account for the event loop time that the filter spends on input. */
    void (*on_read_time)(struct wire_stream *s, uint64_t spent_us);
};

/* `filter` may be NULL; otherwise it must outlive the stream. Returns false if out of memory, in
 * which case the caller still owns fd. */
bool wire_open(struct wire_stream *s, struct io *io, int fd, struct wire_filter *filter,
               enum wire_side side, const char *host) MUST_USE;

/* Schedules subsequent handshake steps through `queue`, which must outlive the stream. */
void wire_schedule(struct wire_stream *s, struct handshake_queue *queue, struct addr_source from);

/* Gives priority to the stream's receives and sends from now on (io_ops.prioritize). */
void wire_prioritize(struct wire_stream *s);

/* Returns whether wire_decrypt has work to do. A cancelled receive completes only after all
 * ciphertext is decrypted, whereas end of stream, an error or wire_shutdown discards it. */
bool wire_has_ciphertext(const struct wire_stream *s);

/* Decrypts one chunk and passes any plaintext to the receive, which may then complete. */
void wire_decrypt(struct wire_stream *s);

int wire_recv(struct wire_stream *s, io_recv_fn *fn, void *owner);
int wire_send(struct wire_stream *s, struct slice bytes, io_done_fn *fn, void *owner);

/* Returns whether the filter has consumed all bytes of the pending send, so that the owner may free
 * them before it completes. The stream must have a filter. */
bool wire_send_is_copied(const struct wire_stream *s);

/* May also be called when no receive is in flight. */
void wire_recv_cancel(struct wire_stream *s);
void wire_send_cancel(struct wire_stream *s);

/* Ends the output; no send may be in flight. A filter notifies the peer, which can then distinguish
 * a clean shutdown from a broken connection. */
void wire_end(struct wire_stream *s);

/* Also withdraws a pending handshake, and frees its state unless a step is running. */
void wire_shutdown(struct wire_stream *s);
void wire_close(struct wire_stream *s);

/* Returns whether a TLS handshake has completed. On a port that accepts both schemes, a filtered
 * stream may still be plaintext. */
bool wire_is_encrypted(const struct wire_stream *s);

/* Returns why the filter has failed the stream, or NULL if it has not or gave no reason. Valid
 * until wire_shutdown. */
const char *wire_filter_error(const struct wire_stream *s);

/* Returns the name in the peer's certificate, or NULL. Valid until wire_close. */
const char *wire_cert_name(const struct wire_stream *s);

/* Returns whether the peer has proved that it is `host`, or true if no proof is required. */
bool wire_proves_host(const struct wire_stream *s, const char *host);

/* Returns whether the peer has a certificate from the configured CA, which names `host` unless that
 * is NULL. Unlike wire_proves_host, this is false wherever no proof is required. */
bool wire_certifies(const struct wire_stream *s, const char *host);

#endif
