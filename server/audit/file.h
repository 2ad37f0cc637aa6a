/* file.h: the audit log's output: syslog, journald, or a file that is rotated by size and age.
 *
 * Rotation renames FILE to FILE.1, FILE.1 to FILE.2 and so on, and deletes the oldest. A file whose
 * last line was torn by a crash is also rotated, and the new file continues the chain from the last
 * complete line.
 *
 * Owner:    audit.c.
 * Thread:   one at a time. All calls block, so use them at startup or in a job.
 * Errors:   0 or -errno. Retry a failed write with the same lines; none will be duplicated. */
#ifndef SERVER_AUDIT_FILE_H
#define SERVER_AUDIT_FILE_H

#include <sys/un.h>

#include "base/io.h"
#include "server/audit/chain.h"

enum { AUDIT_PATH_BYTES_MAX = 4096, AUDIT_ROTATE_RETRY_MS = 60 * 1000 };

struct audit_file_options {
    struct io *io;
    const char *output; /* a path, "syslog" or "journald"; borrowed */
    uint64_t rotate_bytes;
    uint64_t rotate_after_ms;
    uint32_t keep_count; /* rotated files */
};

struct audit_file {
    struct audit_file_options options;
    int fd; /* negative: not open */
    uint64_t size;
    uint64_t begun_us;         /* when the file was opened or created (now_us clock) */
    uint64_t backoff_until_us; /* backoff after a failed rotation */
    bool is_socket;
    size_t sent_bytes; /* sent to the socket before a write failed; the retry skips them */
    struct sockaddr_un address;
};

/* Sets *ret_chain to the state after the file's last line, or to a new chain. */
int audit_file_open(struct audit_file *f, const struct audit_file_options *options,
                    struct audit_chain *ret_chain) MUST_USE;

/* Returns whether the file is due for rotation. */
bool audit_file_must_rotate(const struct audit_file *f);

/* Renames the file and creates a new one. After an error, the next write either goes to the old
 * file or creates the new one, and rotation is retried AUDIT_ROTATE_RETRY_MS later. */
int audit_file_rotate(struct audit_file *f) MUST_USE;

/* Writes complete, newline-terminated lines. */
int audit_file_write(struct audit_file *f, struct slice lines) MUST_USE;

void audit_file_close(struct audit_file *f);

#endif
