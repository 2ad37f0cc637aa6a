/* etcd_log.h: whether the database of a stopped etcd contains everything that was acknowledged.
 *
 * etcd writes its database every 100 ms. Later changes are only in its write-ahead log, until etcd
 * is stopped in an orderly way or starts again.
 *
 *   member/wal/SEQ-INDEX.wal: one record after the other: length (8, LE; the highest byte is
 *   padding) | Record (proto/etcd_log.proto) | padding. Zeros end a file.
 *
 * Thread:   one at a time; blocking.
 * Bounds:   memory: one record, and a byte for each entry that the database does not have, up to
 *           ETCD_LOG_ENTRIES_MAX. A damaged log is counted up to the damage. */
#ifndef SERVER_BACKUP_RESTORE_ETCD_LOG_H
#define SERVER_BACKUP_RESTORE_ETCD_LOG_H

#include "base/io.h"

enum { ETCD_LOG_ENTRIES_MAX = 1 << 22 };

/* Counts the committed writes after applied_index. Also returns 0 when there is no log to read. */
uint64_t etcd_log_missing(struct io *io, const char *data_dir, uint64_t applied_index);

#endif
