/* identity.h: the file that records which member owns a data directory, and the directory lock.
 *
 * The file `identity` is replaced atomically: write, sync, rename, sync the directory (I7a).
 * Layout, little-endian:
 *   0 checksum of the rest (8) | 8 magic "HFIDENT" and a zero (8) | 16 format, 2 (4) |
 *   20 bootstrap bytes (4) | 24 cluster ID (8) | 32 member ID (8) | 40 incarnation (16) |
 *   56 formed (1) | 57 joined (1) | 58 created empty (1) | 59 source (1: restored to latest,
 *   2: converted) (1) | 60 keyring ID (4) | 64 bootstrap
 *
 * Thread: one at a time. Blocking: call before the loop starts, or from a job.
 * Errors: IDENTITY_ERRORS. */
#ifndef STORAGE_DISK_IDENTITY_H
#define STORAGE_DISK_IDENTITY_H

#include "base/assert.h"
#include "base/error.h"
#include "base/io.h"

enum { INCARNATION_BYTES = 16, IDENTITY_BOOTSTRAP_BYTES_MAX = 1 << 16 };

#define IDENTITY_ERRORS(X)                                                                        \
    X(IDENTITY_OK, "ok")                                                                          \
    X(IDENTITY_E_ABSENT, "the data directory is empty")                                           \
    X(IDENTITY_E_IO, "the identity file cannot be read or written")                               \
    X(IDENTITY_E_NOSPACE, "no disk space for the identity file")                                  \
    X(IDENTITY_E_CORRUPT, "the identity file is damaged")                                         \
    X(IDENTITY_E_VERSION, "the identity file was written by a newer version of this program, or " \
                          "by a development build")                                               \
    X(IDENTITY_E_LOCKED, "the data directory is in use by another process")

enum identity_err { IDENTITY_ERRORS(ERROR_CONSTANT) };

const char *identity_strerror(enum identity_err err);

struct identity {
    uint64_t cluster_id;
    uint64_t member_id;
    uint8_t incarnation[INCARNATION_BYTES];
    bool formed; /* the initial members have agreed on their incarnations */
    bool joined; /* added to an existing cluster, so flags do not define the membership */
    bool was_created_empty;          /* by holdfastd, in a directory that had no journal or store */
    bool was_restored_to_latest;     /* from an archive, without a recovery target */
    bool was_restored_automatically; /* with the archived members; implies the above */
    bool was_converted;              /* from the directory of an etcd member; excludes the above */
    uint32_t keys_id;                /* keyring_id; 0: the directory is not encrypted */
    uint8_t bootstrap[IDENTITY_BOOTSTRAP_BYTES_MAX]; /* holdfastpb.Bootstrap, opaque here */
    size_t bootstrap_bytes;
};

/* Whether the directory holds no data and no cluster knows it, so that it is as good as empty. */
static inline bool identity_is_unused(const struct identity *identity)
{
    return identity->was_created_empty && !identity->joined && identity->bootstrap_bytes == 0;
}

/* Derives a unique ID from the incarnation, for a node that holds a copy but is not a member. */
uint64_t identity_replica_id(const uint8_t incarnation[INCARNATION_BYTES]);

/* Opens the data directory, creating it and its ancestors if necessary. Also syncs the parent
 * directory, which nothing else does; otherwise a power failure could lose the directory and
 * everything in it. Returns a descriptor, or -errno. */
int identity_dir_open(struct io *io, const char *path);

/* Locks the directory until *ret_lock_fd is closed. Returns IDENTITY_E_LOCKED if another process
 * holds the lock. */
enum identity_err identity_lock(struct io *io, int dir_fd, int *ret_lock_fd) MUST_USE;

enum identity_err identity_load(struct io *io, int dir_fd, struct identity *ret_identity) MUST_USE;

/* The identity is durable when this returns IDENTITY_OK. */
enum identity_err identity_save(struct io *io, int dir_fd, const struct identity *identity)
    MUST_USE;

#endif
