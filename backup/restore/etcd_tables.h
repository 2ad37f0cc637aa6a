/* etcd_tables.h: converts the non-key data of an etcd database to table rows: leases and their
 * attached keys, users, roles, and whether authentication is enabled.
 *
 * Thread:   one at a time; blocking.
 * Bounds:   memory for every row, and for every key that ever had a lease. */
#ifndef BACKUP_RESTORE_ETCD_TABLES_H
#define BACKUP_RESTORE_ETCD_TABLES_H

#include "storage/memory/memtable.h"
#include "storage/snapshot/etcd_file.h"

/* Returns rows keyed as in the `part` tree. The caller must unref *ret_rows, which is NULL after an
 * error. file->bolt.error then locates the damage. */
enum bolt_err etcd_tables_read(struct etcd_file *file, struct memtable **ret_rows) MUST_USE;

/* The same for members that are converted separately, and must end up with the same state hash. It
 * drops the remaining TTLs, and marks passwords as AUTH_PASSWORD_CONVERTED. */
enum bolt_err etcd_tables_convert(struct etcd_file *file, struct memtable **ret_rows,
                                  uint64_t *ret_auth_revision) MUST_USE;

#endif
