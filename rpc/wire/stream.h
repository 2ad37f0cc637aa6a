/* stream.h: a connected socket, with or without a filter (filter.h).
 *
 * Works like the calls of struct io, with the same promises: one receive and one send at a time,
 * each completes exactly once and never inside the call that began it. Without a filter these are
 * the calls of struct io, and nothing is copied.
 *
 * Owner:    the struct that embeds it; it takes over the descriptor. wire_close comes after both
 *           operations have completed.
 * Thread:   the loop's. Greetings (handshakes) run as jobs.
 * Bounds:   with a filter: WIRE_PIECE_BYTES being sent. Receiving pauses while WIRE_HELD_BYTES of
 *           ciphertext wait for the handshake or for wire_decrypt. Idle streams hold no buffer.
 * Errors:   a failed greeting, invalid bytes and revoked credentials end both operations with
 * -EPROTO. */
#ifndef RPC_WIRE_STREAM_H
#define RPC_WIRE_STREAM_H

#include "base/io.h"
#include "rpc/wire/filter.h"
#include "rpc/wire/handshake_queue.h"

enum {
    WIRE_PIECE_BYTES = 128 * 1024,
    WIRE_HELD_BYTES = 16 * 1024,
    WIRE_HELD_RECEIVES = 8,    /* also pauses: a receive takes time, however little it brings */
    WIRE_DECRYPT_BYTES = 2048, /* the most ciphertext that the filter gets at a time */
};

struct wire_filtered;

struct wire_stream {
    struct io *io;
    int fd;
    struct io_ref recv_ref;
    struct io_ref send_ref;
    bool has_priority;
    struct wire_filtered *filtered; /* NULL: bytes pass unchanged */
    /* The hooks are optional, and may be set after wire_open.
     * Lets the owner account for memory. in_handshake: the filter has state for an unfinished
     * handshake. held_bytes: buffered ciphertext. */
    void (*on_memory)(struct wire_stream *s, bool in_handshake, size_t held_bytes);
    /* Ciphertext has arrived. The owner calls wire_decrypt, now or when it has time. Without this
     * hook, all of it is decrypted at once. */
    void (*on_ciphertext)(struct wire_stream *s);
    /* Lets the owner account for the time that the filter takes on the loop to read input. */
    void (*on_read_time)(struct wire_stream *s, uint64_t spent_us);
};

/* filter: NULL for none, else it must outlive the stream. False: no memory; fd still belongs to the
 * caller. */
bool wire_open(struct wire_stream *s, struct io *io, int fd, struct wire_filter *filter,
               enum wire_side side, const char *host) MUST_USE;

/* From now on, the steps of the handshake wait in `queue`, which must outlive the stream. */
void wire_schedule(struct wire_stream *s, struct handshake_queue *queue, struct addr_source from);

/* From now on, the stream's receives and sends have priority (io_ops.prioritize). */
void wire_prioritize(struct wire_stream *s);

/* Whether wire_decrypt has work. A cancelled receive completes only when it has none, whereas the
 * end of the stream, an error and wire_shutdown discard the ciphertext. */
bool wire_has_ciphertext(const struct wire_stream *s);

/* Decrypts one piece, and passes its plaintext, if any, to the receive. That may then complete. */
void wire_decrypt(struct wire_stream *s);

int wire_recv(struct wire_stream *s, io_recv_fn *fn, void *owner);
int wire_send(struct wire_stream *s, struct slice bytes, io_done_fn *fn, void *owner);

/* May also be called when no receive is in flight. */
void wire_recv_cancel(struct wire_stream *s);
void wire_send_cancel(struct wire_stream *s);

/* No more will be sent, and no send is in flight. A filter tells the other side, which can then
 * tell an orderly end from a broken connection. */
void wire_end(struct wire_stream *s);

/* Also withdraws a handshake, and frees its state unless a step is running. */
void wire_shutdown(struct wire_stream *s);
void wire_close(struct wire_stream *s);

/* Whether a TLS handshake has completed. A stream with a filter may still be plaintext, on a port
 * that has both schemes. */
bool wire_is_encrypted(const struct wire_stream *s);

/* The name in the other side's certificate; NULL: none. Valid until wire_close. */
const char *wire_user(const struct wire_stream *s);

/* Whether the other side has proven that it is this host; true where no proof is required. */
bool wire_proves_host(const struct wire_stream *s, const char *host);

#endif
