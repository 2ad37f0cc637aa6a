#include "server/audit/file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/buffer.h"
#include "server/audit/line.h"

enum { LINE_BYTES_MAX = AUDIT_LINE_BYTES_MAX + AUDIT_CHAIN_BYTES_MAX };

/* ---- syslog and journald: one datagram per line ---- */

static const struct receiver {
    const char *output;
    const char *path;
    const char *prefix; /* the protocol's prefix for each line */
} receivers[] = {
    /* RFC 3164: facility authpriv, severity info. Syslog adds the time. */
    { "syslog", "/dev/log", "<86>holdfast-audit: " },
    /* systemd's native journal protocol */
    { "journald", "/run/systemd/journal/socket",
      "SYSLOG_IDENTIFIER=holdfast-audit\nPRIORITY=6\nMESSAGE=" },
};

static const struct receiver *receiver_of(const char *output)
{
    for (size_t i = 0; i < sizeof receivers / sizeof receivers[0]; i++) {
        if (strcmp(receivers[i].output, output) == 0)
            return &receivers[i];
    }
    return NULL;
}

/* The receiver may restart, so the socket is left unconnected and each datagram is addressed. */
static int socket_open(struct audit_file *f, const struct receiver *to)
{
    f->is_socket = true;
    f->address = (struct sockaddr_un){ .sun_family = AF_UNIX };
    snprintf(f->address.sun_path, sizeof f->address.sun_path, "%s", to->path);
    f->fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    const struct timeval timeout = { .tv_sec = 1 }; /* in case the receiver hangs */
    bool is_open =
        f->fd >= 0 && setsockopt(f->fd, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0;
    return is_open ? 0 : -errno;
}

static int socket_write(struct audit_file *f, struct slice lines)
{
    char storage[LINE_BYTES_MAX + 128];
    const struct receiver *to = receiver_of(f->options.output);
    lines = slice_of(lines.data + f->sent_bytes, lines.size - f->sent_bytes);
    while (lines.size > 0) {
        const uint8_t *end = memchr(lines.data, '\n', lines.size);
        size_t size = (size_t)(end - lines.data) + 1;
        struct buffer datagram = buffer_fixed(storage, sizeof storage);
        buffer_add_text(&datagram, to->prefix);
        buffer_add(&datagram, slice_of(lines.data, size));
        ASSERT(!datagram.has_overflowed);
        if (sendto(f->fd, datagram.data, datagram.size, MSG_NOSIGNAL,
                   (const struct sockaddr *)&f->address, sizeof f->address) < 0)
            return -errno;
        f->sent_bytes += size;
        lines = slice_of(lines.data + size, lines.size - size);
    }
    f->sent_bytes = 0;
    return 0;
}

/* ---- files ---- */

static int file_begin(struct audit_file *f)
{
    struct io *io = f->options.io;
    f->fd = io->ops->file_open(io, AT_FDCWD, f->options.output, IO_OPEN_CREATE);
    if (f->fd < 0)
        return f->fd;
    int64_t size = io->ops->file_size(io, f->fd);
    if (size < 0)
        return (int)size;
    f->size = (uint64_t)size;
    f->begun_us = io->ops->now_us(io);
    return 0;
}

/* Resumes the chain after the last complete line. Returns false unless the file ends with it. */
static bool file_resume(const struct audit_file *f, struct audit_chain *chain)
{
    uint8_t text[2 * LINE_BYTES_MAX];
    struct io *io = f->options.io;
    size_t size = f->size < sizeof text ? (size_t)f->size : sizeof text;
    int64_t got = io->ops->file_read(io, f->fd, text, size, f->size - size);
    const uint8_t *end = got == (int64_t)size ? memrchr(text, '\n', size) : NULL;
    if (!end)
        return false;
    const uint8_t *before = memrchr(text, '\n', (size_t)(end - text));
    const uint8_t *line = before ? before + 1 : text;
    return audit_chain_resume(chain, slice_of(line, (size_t)(end - line))) &&
           end == text + size - 1;
}

int audit_file_open(struct audit_file *f, const struct audit_file_options *options,
                    struct audit_chain *ret_chain)
{
    const struct receiver *to = receiver_of(options->output);
    *f = (struct audit_file){ .options = *options, .fd = -1 };
    audit_chain_begin(ret_chain);
    if (to)
        return socket_open(f, to);
    int err = file_begin(f);
    if (err != 0 || f->size == 0 || file_resume(f, ret_chain))
        return err;
    return audit_file_rotate(f);
}

bool audit_file_must_rotate(const struct audit_file *f)
{
    struct io *io = f->options.io;
    uint64_t now_us = io->ops->now_us(io);
    if (f->is_socket || f->size == 0 || now_us < f->backoff_until_us)
        return false;
    uint64_t age_ms = (now_us - f->begun_us) / 1000;
    return f->size >= f->options.rotate_bytes || age_ms >= f->options.rotate_after_ms;
}

static void old_path(const struct audit_file *f, uint32_t number, char *to)
{
    int n = snprintf(to, AUDIT_PATH_BYTES_MAX + 16, "%s.%u", f->options.output, number);
    ASSERT(n > 0 && n < AUDIT_PATH_BYTES_MAX + 16);
}

static bool file_exists(struct io *io, const char *path)
{
    int fd = io->ops->file_open(io, AT_FDCWD, path, 0);
    if (fd >= 0)
        io->ops->file_close(io, fd);
    return fd != -ENOENT;
}

int audit_file_rotate(struct audit_file *f)
{
    char from[AUDIT_PATH_BYTES_MAX + 16];
    char to[AUDIT_PATH_BYTES_MAX + 16];
    struct io *io = f->options.io;
    uint32_t last = 1; /* the first free number, or the oldest file, which is replaced */
    for (; last < f->options.keep_count; last++) {
        old_path(f, last, to);
        if (!file_exists(io, to))
            break;
    }
    for (; last > 0; last--) {
        old_path(f, last, to);
        if (last > 1)
            old_path(f, last - 1, from);
        int err = io->ops->file_rename(io, AT_FDCWD, last > 1 ? from : f->options.output, to);
        if (err != 0) {
            f->backoff_until_us = io->ops->now_us(io) + (uint64_t)AUDIT_ROTATE_RETRY_MS * 1000;
            return err;
        }
    }
    io->ops->file_close(io, f->fd);
    f->size = 0;
    return file_begin(f);
}

int audit_file_write(struct audit_file *f, struct slice lines)
{
    struct io *io = f->options.io;
    if (f->is_socket)
        return socket_write(f, lines);
    if (f->fd < 0) {
        int begun = file_begin(f); /* creating the file failed after the last rotation */
        if (begun != 0)
            return begun;
    }
    int err = io->ops->file_write_now(io, f->fd, lines, f->size);
    if (err == 0)
        f->size += lines.size;
    return err;
}

void audit_file_close(struct audit_file *f)
{
    struct io *io = f->options.io;
    if (f->fd >= 0 && f->is_socket)
        close(f->fd);
    else if (f->fd >= 0)
        io->ops->file_close(io, f->fd);
    f->fd = -1;
}
