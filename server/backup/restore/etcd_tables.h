/* etcd_tables.h: what an etcd database has beside the keys, as rows: leases with the keys that are
 * attached to them, users, roles, and whether these count.
 *
 * Thread:   one at a time; blocking.
 * Bounds:   memory for every row, and for every key that ever had a lease. */
#ifndef SERVER_BACKUP_RESTORE_ETCD_TABLES_H
#define SERVER_BACKUP_RESTORE_ETCD_TABLES_H

#include "storage/memory/memtable.h"
#include "storage/snapshot/etcd_file.h"

/* Returns rows with the keys of the `part` tree. The caller must unref *ret_rows, which is NULL
 * after an error. file->bolt.error says where damage is. */
enum bolt_err backup_etcd_parts_read(struct etcd_file *file, struct memtable **ret_rows) MUST_USE;

#endif
