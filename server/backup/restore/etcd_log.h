/* etcd_log.h: checks whether the database of a stopped etcd has every acknowledged write.
 *
 * etcd commits its database every 100 ms. Later changes exist only in its write-ahead log until
 * etcd shuts down cleanly or restarts.
 *
 *   member/wal/SEQ-INDEX.wal is a sequence of records, terminated by zeros:
 *   length (8, LE; the top byte encodes the padding) | Record (proto/etcd_log.proto) | padding
 *
 * Thread:   one at a time; blocking.
 * Bounds:   memory: one record, and a byte for each entry that the database lacks, up to
 *           ETCD_LOG_ENTRIES_MAX. A damaged log is counted up to the damage. */
#ifndef SERVER_BACKUP_RESTORE_ETCD_LOG_H
#define SERVER_BACKUP_RESTORE_ETCD_LOG_H

#include "base/io.h"

enum { ETCD_LOG_ENTRIES_MAX = 1 << 22 };

/* Counts the committed writes after applied_index. Also returns 0 when there is no log to read. */
uint64_t etcd_log_missing(struct io *io, const char *data_dir, uint64_t applied_index);

#endif
