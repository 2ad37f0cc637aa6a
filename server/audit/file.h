/* file.h: where the lines of an audit log go: a file that is replaced by size and age, syslog, or
 * journald.
 *
 * FILE is renamed to FILE.1 when it is full or old, FILE.1 to FILE.2 and so on, and the oldest is
 * deleted. A file whose last line is incomplete, since the machine stopped while it was written, is
 * also renamed, and the next one goes on behind the line before.
 *
 * Owner:    audit.c.
 * Thread:   one at a time; all calls block: at start, or in a job.
 * Errors:   0 or -errno. A write that failed is to be repeated with the same lines: none then comes
 *           twice. */
#ifndef SERVER_AUDIT_FILE_H
#define SERVER_AUDIT_FILE_H

#include <sys/un.h>

#include "base/io.h"
#include "server/audit/chain.h"

enum { AUDIT_PATH_BYTES_MAX = 4096, AUDIT_ROTATE_AGAIN_MS = 60 * 1000 };

struct audit_file_options {
    struct io *io;
    const char *output; /* a path, "syslog" or "journald"; borrowed */
    uint64_t rotate_bytes;
    uint64_t rotate_after_ms;
    uint32_t keep_count; /* renamed files */
};

struct audit_file {
    struct audit_file_options options;
    int fd; /* below 0: not open */
    uint64_t size;
    uint64_t begun_us;       /* when the file was opened or begun, on the clock of now_us */
    uint64_t rests_until_us; /* after a failed rotation */
    bool is_socket;
    size_t sent_bytes; /* to a socket, before a write failed: its repetition goes on there */
    struct sockaddr_un address;
};

/* *ret_chain: where the file's last line ends, or a new chain. */
int audit_file_open(struct audit_file *f, const struct audit_file_options *options,
                    struct audit_chain *ret_chain) MUST_USE;

/* Whether the next line should begin a new file. */
bool audit_file_is_due(const struct audit_file *f);

/* Renames the file and begins a new one. After an error the next write goes to the old file, or
 * begins the new one; the next rotation is due AUDIT_ROTATE_AGAIN_MS later. */
int audit_file_rotate(struct audit_file *f) MUST_USE;

/* Whole lines, each with its line feed. */
int audit_file_write(struct audit_file *f, struct slice lines) MUST_USE;

void audit_file_close(struct audit_file *f);

#endif
