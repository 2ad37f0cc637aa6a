/* base.h: the objects of a base backup.
 *
 * Its files hold the chunks of a snapshot (storage/snapshot/format.h). Their names include the
 * snapshot ID, so an interrupted attempt does not interfere with the next. The manifest is written
 * last, and makes the base backup valid.
 *
 * Thread:   any; no state.
 * Errors:   as in container.h. */
#ifndef BACKUP_FORMAT_BASE_H
#define BACKUP_FORMAT_BASE_H

#include "backup/format/object.h"
#include "backup/format/object_path.h"
#include "raft/types.h"

enum { BASE_FILE_BYTES = 8 << 20 }; /* a file ends with the chunk that reaches this size */

struct base {
    struct timeline_id timeline;
    uint64_t snapshot_id;
    uint32_t file_count;
    struct raft_pos pos; /* the entry after which the snapshot was taken */
    /* How many entries up to there only advance a replication slot. The log may lack those. */
    uint64_t slot_entries;
    int64_t revision;
    uint64_t wall_ms;    /* when it was taken: no change in it is newer */
    uint64_t state_hash; /* machine_state_hash; 0 if the reader's keys cannot decrypt it */
    uint64_t row_count;
    uint64_t row_bytes;
    uint64_t file_bytes; /* stored size of all files */
};

struct object_path base_file_name(const struct base *base, uint32_t number);

/* The caller frees *ret_bytes. Returns false if out of memory. */
bool base_rows_pack(const struct backup_keys *keys, const struct base *base, uint32_t number,
                    struct slice chunks, uint8_t **ret_bytes, size_t *ret_size) MUST_USE;
bool base_manifest_pack(const struct backup_keys *keys, const struct base *base,
                        uint8_t **ret_bytes, size_t *ret_size) MUST_USE;

enum container_err base_manifest_unpack(const struct backup_keys *keys, struct slice bytes,
                                        struct base *ret_base) MUST_USE;

/* Unpacks a file, and checks that it is file `number` of `base`. The caller frees *ret_chunks. */
enum container_err base_rows_unpack(const struct backup_keys *keys, struct slice bytes,
                                    const struct base *base, uint32_t number, uint8_t **ret_chunks,
                                    size_t *ret_size) MUST_USE;

/* Checks the same without decrypting the file (container_authenticate). */
enum container_err base_rows_authenticate(const struct backup_keys *keys, struct slice bytes,
                                          const struct base *base, uint32_t number) MUST_USE;

#endif
