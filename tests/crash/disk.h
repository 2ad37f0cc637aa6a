/* disk.h: a model of a disk under power loss. Tracks what is durable and what is only cached, and
 * generates the states that a power cut could leave.
 *
 * The model is driven by recorded system calls:
 *   - File data is stored in 512-byte sectors, each written atomically. After a cut, a sector may
 *     hold any version written since its last sync, or its durable contents. Sectors are
 *     independent of each other, which models torn and reordered writes.
 *   - A file may have any length that it has had since the last sync. Bytes that never reached the
 *     disk read as zero.
 *   - A hole that is punched counts as a write of zeros.
 *   - Syncing a file makes all of its data durable, but not its name. A durable write (O_DSYNC,
 *     RWF_DSYNC) covers only its own sectors and the file length.
 *   - Of the creates, renames and removes since a directory was last synced, any prefix may
 *     survive.
 * Not modeled: tears within a sector, corrupted or misdirected sectors, stale data from other files
 * in a file that grew, and disks that acknowledge a sync without performing it. LMDB writes its
 * lock file through a memory map, which is not recorded, so after a cut that file is missing, empty
 * or garbage.
 *
 * Owner:    the caller; disk_free. Thread: one. Bounds: DISK_NODES_MAX files and directories. */
#ifndef TESTS_CRASH_DISK_H
#define TESTS_CRASH_DISK_H

#include <stdbool.h>
#include <sys/types.h>

#include "base/slice.h"

enum {
    DISK_SECTOR_BYTES = 512,
    DISK_NODES_MAX = 128,
    DISK_NAME_BYTES_MAX = 32,
    DISK_ROOT = 0,
};

enum disk_op_type {
    DISK_OP_WRITE,      /* a write to the page cache */
    DISK_OP_SIZE,       /* ftruncate, not yet durable */
    DISK_OP_SYNC,       /* fsync of a file */
    DISK_OP_SYNC_RANGE, /* completion of a durable write */
    DISK_OP_CREATE,     /* creation of a file or directory */
    DISK_OP_RENAME,
    DISK_OP_REMOVE,
    DISK_OP_SYNC_NAMES, /* fsync of a directory */
    DISK_OP_MARK,       /* a marker set by the test; does not affect the disk */
};

struct disk_op {
    enum disk_op_type type;
    uint32_t node; /* the file, or the new node; for SYNC_NAMES the directory */
    uint32_t dir;  /* the directory that holds the name */
    bool is_dir;   /* whether the new node is a directory */
    uint64_t offset;
    uint64_t size;
    uint8_t *bytes; /* for a write */
    char name[DISK_NAME_BYTES_MAX];
    char to[DISK_NAME_BYTES_MAX]; /* for a rename */
    uint64_t mark;
};

struct disk;

struct disk *disk_new(void);                     /* an empty root directory, durable */
struct disk *disk_copy(const struct disk *from); /* includes unsynced changes */
void disk_free(struct disk *d);

void disk_apply(struct disk *d, const struct disk_op *op);

/* Which of the unsynced changes are lost. */
enum disk_loss {
    DISK_LOSS_NONE, /* none: the kernel had written everything, or only the process died */
    DISK_LOSS_ALL,
    DISK_LOSS_SECTORS,     /* each version of a sector is lost at random */
    DISK_LOSS_PAGES,       /* each 4096-byte page is lost or kept as a whole */
    DISK_LOSS_WRITES,      /* each write is lost or kept as a whole */
    DISK_LOSS_ONE_WRITE,   /* a single write is lost ... */
    DISK_LOSS_ALL_BUT_ONE, /* ... or all writes but one */
    DISK_LOSS_KINDS,
};

struct disk_cut {
    enum disk_loss loss;
    uint64_t salt; /* seed for all random choices */
};

/* Writes the files as this cut leaves them to the empty directory `path`. With DISK_LOSS_NONE, also
 * binds the disk's nodes to the inodes of the new files (see disk_node_of). */
void disk_write_out(struct disk *d, const struct disk_cut *cut, const char *path);

/* Creates a disk from the files under `path`, all of them durable. */
struct disk *disk_load(const char *path);

/* For the recorder, which identifies files by inode. disk_bind assigns a node to a new file. */
bool disk_node_of(const struct disk *d, ino_t inode, uint32_t *ret_node);
void disk_bind(struct disk *d, uint32_t node, ino_t inode);
uint32_t disk_node_count(const struct disk *d);

/* Returns true if a power cut would lose nothing. */
bool disk_is_clean(const struct disk *d);

/* Removes everything under `path`, but not `path` itself. */
void disk_dir_clear(const char *path);

#endif
