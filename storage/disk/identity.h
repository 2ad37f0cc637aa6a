/* identity.h: says which member a data directory belongs to: one small file, which is replaced as a
 * whole, and a lock on the directory.
 *
 * Blocking; used before the loop runs, or inside a job. The file `identity` holds {magic, format,
 * cluster id, member id, incarnation, formed, the formation record} with a checksum, and is
 * replaced by write, sync, rename, sync of the directory (docs: I7a).
 * Layout, little-endian: 0 checksum of the rest (8) | 8 magic "HFIDENT" and a zero (8) |
 * 16 format, 2 (4) | 20 formation bytes (4) | 24 cluster id (8) | 32 member id (8) |
 * 40 incarnation (16) | 56 formed (1) | 57 joined (1) | 58 zero (2) | 60 id of the keys (4) |
 * 64 formation
 * Thread: one at a time. Errors: as listed.
 */
#ifndef STORAGE_DISK_IDENTITY_H
#define STORAGE_DISK_IDENTITY_H

#include "base/assert.h"
#include "base/io.h"

enum { INCARNATION_BYTES = 16, IDENTITY_FORMATION_BYTES_MAX = 1 << 16 };

#define IDENTITY_ERRORS(X)                                                                        \
    X(IDENTITY_OK, "ok")                                                                          \
    X(IDENTITY_E_ABSENT, "the data directory is blank")                                           \
    X(IDENTITY_E_IO, "the identity file cannot be read or written")                               \
    X(IDENTITY_E_NOSPACE, "no room on the disk for the identity file")                            \
    X(IDENTITY_E_CORRUPT, "the identity file is damaged")                                         \
    X(IDENTITY_E_VERSION, "the identity file was written by a newer version of this program, or " \
                          "by a development build")                                               \
    X(IDENTITY_E_LOCKED, "another process uses the data directory")

#define IDENTITY_ENUM_ENTRY(name, text) name,
enum identity_err { IDENTITY_ERRORS(IDENTITY_ENUM_ENTRY) };
#undef IDENTITY_ENUM_ENTRY

const char *identity_strerror(enum identity_err err);

struct identity {
    uint64_t cluster_id;
    uint64_t member_id;
    uint8_t incarnation[INCARNATION_BYTES];
    bool formed;      /* the initial members have settled on each other's disks */
    bool joined;      /* added to an existing cluster: no flag says who its members are */
    uint32_t keys_id; /* keyring_id; 0: the directory is not encrypted */
    uint8_t formation[IDENTITY_FORMATION_BYTES_MAX]; /* holdfastpb.Formation, opaque here */
    size_t formation_bytes;
};

/* The id of a copy, which is no member: made from its incarnation, so that it is the only one. */
uint64_t identity_copy_id(const uint8_t incarnation[INCARNATION_BYTES]);

/* Opens the data directory, and makes it when it is missing. Its name is an entry of its parent
 * directory, which nothing else syncs. So the name is made durable before this returns; otherwise a
 * power cut could remove the directory with everything in it. Returns a descriptor, or -errno. */
int identity_dir_open(struct io *io, const char *path);

/* Locks the lock file in the directory until ret_lock_fd is closed. IDENTITY_E_LOCKED when another
 * process holds the lock. */
enum identity_err identity_lock(struct io *io, int dir_fd, int *ret_lock_fd) MUST_USE;

enum identity_err identity_load(struct io *io, int dir_fd, struct identity *ret_identity) MUST_USE;

/* The identity is durable when this returns IDENTITY_OK. */
enum identity_err identity_save(struct io *io, int dir_fd, const struct identity *identity)
    MUST_USE;

#endif
