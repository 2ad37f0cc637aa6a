#include "tests/support/split_filter.h"

#include <errno.h>
#include <sched.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/buffer.h"

enum { HELLO_BYTES = sizeof SPLIT_FILTER_HELLO - 1 };

struct state {
    struct split_filter *filter;
    struct buffer in; /* unmasked; read up to in_done */
    size_t in_done;
    struct buffer out;
    bool hello_sent;
};

static void *split_open(struct wire_filter *filter, enum wire_side side, const char *host)
{
    ASSERT((side == WIRE_DIALLED) == (host != NULL));
    struct state *s = calloc(1, sizeof *s);
    ASSERT(s);
    s->in = buffer_growable(BUFFER_UNCAPPED);
    s->out = buffer_growable(BUFFER_UNCAPPED);
    s->filter = (struct split_filter *)(void *)filter;
    s->filter->opened++;
    s->filter->open++;
    return s;
}

static void split_close(void *state)
{
    struct state *s = state;
    s->filter->open--;
    buffer_done(&s->in);
    buffer_done(&s->out);
    free(s);
}

static bool put_masked(struct buffer *b, struct slice bytes)
{
    size_t from = b->size;
    if (!buffer_add(b, bytes))
        return false;
    for (; from < b->size; from++)
        b->data[from] ^= SPLIT_FILTER_MASK;
    return true;
}

static enum wire_handshake split_handshake(void *state)
{
    struct state *s = state;
    struct slice hello = slice_of_text(SPLIT_FILTER_HELLO);
    while (s->filter->is_slow)
        sched_yield();
    if (!s->hello_sent)
        ASSERT(put_masked(&s->out, hello));
    s->hello_sent = true;
    if (s->in.size < HELLO_BYTES)
        return WIRE_HANDSHAKE_PENDING;
    if (memcmp(s->in.data, hello.data, HELLO_BYTES) != 0)
        return WIRE_HANDSHAKE_FAILED;
    s->in_done = HELLO_BYTES;
    return WIRE_HANDSHAKE_DONE;
}

static const char *split_why(const void *state)
{
    (void)state;
    return "unexpected hello";
}

static void split_handshake_done(void *state, bool is_good, const struct io_addr *remote)
{
    (void)remote;
    struct state *s = state;
    s->filter->handshakes += is_good;
}

static bool split_take(void *state, struct slice bytes)
{
    struct state *s = state;
    return put_masked(&s->in, bytes);
}

static int64_t split_read(void *state, struct slice *input, uint8_t *to, size_t size)
{
    struct state *s = state;
    if (!split_take(s, *input))
        return -ENOMEM;
    input->size = 0;
    size_t left = s->in.size - s->in_done;
    size = size < SPLIT_FILTER_BYTES ? size : SPLIT_FILTER_BYTES;
    size = size < left ? size : left;
    if (size > 0)
        memcpy(to, s->in.data + s->in_done, size);
    s->in_done += size;
    return (int64_t)size;
}

static bool split_write(void *state, struct slice plain)
{
    struct state *s = state;
    return put_masked(&s->out, plain);
}

/* Sends a closing message, like TLS's close_notify. */
static void split_end(void *state)
{
    struct state *s = state;
    ASSERT(put_masked(&s->out, slice_of_text(SPLIT_FILTER_CLOSE_NOTIFY)));
}

static bool split_drain(void *state, struct buffer *out)
{
    struct state *s = state;
    bool is_put = buffer_add(out, buffer_slice(&s->out));
    buffer_truncate(&s->out, 0);
    return is_put;
}

static const char *split_user(const void *state)
{
    (void)state;
    return "tester";
}

static bool split_proves_host(const void *state, const char *host)
{
    const struct state *s = state;
    const char *refused = s->filter->host_refused;
    return !refused || strcmp(refused, host) != 0;
}

static bool split_is_encrypted(const void *state)
{
    (void)state;
    return true;
}

static const struct wire_filter_ops split_ops = {
    .open = split_open,
    .close = split_close,
    .handshake = split_handshake,
    .why = split_why,
    .handshake_done = split_handshake_done,
    .take = split_take,
    .read = split_read,
    .write = split_write,
    .end = split_end,
    .drain = split_drain,
    .is_encrypted = split_is_encrypted,
    .user = split_user,
    .proves_host = split_proves_host,
};

struct split_filter split_filter_new(void)
{
    return (struct split_filter){ .filter.ops = &split_ops };
}
