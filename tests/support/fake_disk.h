/* fake_disk.h: an in-memory file system that tracks what would survive a power failure.
 *
 * Every file has visible contents (the page cache) and durable contents, tracked per sector.
 * Directory entries exist in both forms too. A process crash loses nothing from the cache. After a
 * power failure, an arbitrary subset of the unsynced sectors and a prefix of the unsynced directory
 * changes survive. As on Linux, a failed sync drops the data it covered, and a later successful
 * sync does not recover it.
 *
 * Thread: one. Bounds: names of FAKE_NAME_BYTES_MAX; capacity_bytes over all files (ENOSPC).
 * Errors: -errno. */
#ifndef TESTS_SUPPORT_FAKE_DISK_H
#define TESTS_SUPPORT_FAKE_DISK_H

#include "base/prng.h"
#include "base/slice.h"

enum { FAKE_SECTOR_BYTES = 512, FAKE_NAME_BYTES_MAX = 63 };

enum fake_crash {
    FAKE_CRASH_PROCESS, /* kill -9: the cache survives */
    FAKE_CRASH_POWER,   /* the cache is lost, except what happened to be written back */
};

struct fake_disk;

struct fake_disk *fake_disk_new(void);
/* Returns a new disk on which everything that readers see on `d` is durable. */
struct fake_disk *fake_disk_copy(const struct fake_disk *d);
void fake_disk_free(struct fake_disk *d);

/* Descriptors are never reused; a crash makes all of them stale (-EIO). AT_FDCWD as dir_fd is the
 * root. */
int fake_disk_root(struct fake_disk *d);
int fake_disk_open(struct fake_disk *d, int dir_fd, const char *name, bool create, bool direct);
/* Returns -EWOULDBLOCK while another descriptor holds the lock; see io.h. */
int fake_disk_lock(struct fake_disk *d, int dir_fd, const char *name);
int fake_disk_open_dir(struct fake_disk *d, int dir_fd, const char *name, bool create);
void fake_disk_close(struct fake_disk *d, int fd);
size_t fake_disk_open_count(const struct fake_disk *d);

int64_t fake_disk_size(struct fake_disk *d, int fd);
int64_t fake_disk_read(struct fake_disk *d, int fd, void *to, size_t size, uint64_t offset);
int fake_disk_write(struct fake_disk *d, int fd, struct slice bytes, uint64_t offset, bool durable);
int fake_disk_sync(struct fake_disk *d, int fd); /* on a directory, syncs its entries */
int fake_disk_rename(struct fake_disk *d, int dir_fd, const char *from, const char *to);
int fake_disk_remove(struct fake_disk *d, int dir_fd, const char *name);
int fake_disk_exchange(struct fake_disk *d, int dir_fd, const char *one, const char *other);

/* Removes one file or empty directory of a tree, so that a crash can interrupt its deletion.
 * Returns -ENOENT once nothing is left. */
int fake_disk_remove_leaf(struct fake_disk *d, int dir_fd, const char *name);

/* Durably copies the root of `from` to a directory in the root of `d`, which it replaces. */
void fake_disk_graft(struct fake_disk *d, const char *name, const struct fake_disk *from);

/* Simulates a torn write: an arbitrary subset of its sectors reaches the cache. */
void fake_disk_write_torn(struct fake_disk *d, int fd, struct slice bytes, uint64_t offset,
                          struct prng *rng);

/* Queues a write that is still in flight when its process dies. It reaches the cache through one of
 * the next two functions, or in part on a power failure. The bytes are copied. */
void fake_disk_write_late(struct fake_disk *d, int fd, struct slice bytes, uint64_t offset);
/* Completes a random late write. Returns false if there is none. */
bool fake_disk_complete_late(struct fake_disk *d, struct prng *rng);
/* Completes all late writes to this file, as IO_OPEN_LOCK does. */
void fake_disk_drain_writes(struct fake_disk *d, int fd);

/* Simulates a failed sync: the dirty data never becomes durable. */
void fake_disk_sync_failed(struct fake_disk *d, int fd);

void fake_disk_crash(struct fake_disk *d, enum fake_crash kind, struct prng *rng);

void fake_disk_set_capacity(struct fake_disk *d, uint64_t capacity_bytes);

/* For tests that inspect or corrupt files. `path` is relative to the root and '/'-separated.
 * Changes apply to both the cache and the durable contents. The size of a missing file is -1. */
int64_t fake_disk_path_size(struct fake_disk *d, const char *path);
void fake_disk_peek(struct fake_disk *d, const char *path, uint64_t offset, void *to, size_t size);
void fake_disk_poke(struct fake_disk *d, const char *path, uint64_t offset, struct slice bytes);
void fake_disk_flip(struct fake_disk *d, const char *path, uint64_t offset, uint8_t mask);

#endif
