/* etcd_status.h: computes the same results as `etcdutl snapshot status` and `etcdutl hashkv`.
 *
 * Thread: one at a time; blocking. Both functions read the whole file.
 * Bounds: etcd_hash_kv_read needs up to 64 bytes of memory per compacted key.
 * Errors: bolt_err; file->bolt.error locates the damage. */
#ifndef STORAGE_SNAPSHOT_ETCD_STATUS_H
#define STORAGE_SNAPSHOT_ETCD_STATUS_H

#include "storage/snapshot/etcd_file.h"

struct etcd_status {
    uint32_t hash; /* CRC-32C of all buckets */
    int64_t revision;
    uint64_t key_count; /* number of live keys */
    uint64_t size_bytes;
    char version[ETCD_VERSION_BYTES]; /* storage version, as in struct etcd_file */
};

enum bolt_err etcd_status_read(struct etcd_file *file, struct etcd_status *ret_status) MUST_USE;

struct etcd_hash_kv {
    uint32_t hash; /* CRC-32C of the history; the same on all members */
    int64_t revision;
    int64_t compact_revision; /* -1: never compacted */
};

/* Hashes the history up to `revision`, or all of it if that is 0. */
enum bolt_err etcd_hash_kv_read(struct etcd_file *file, int64_t revision,
                                struct etcd_hash_kv *ret_hash) MUST_USE;

#endif
