/* wal_maker.h: writes a write-ahead log in etcd's format, for member 1 of cluster 2. Errors fail
 * the test. */
#ifndef TESTS_SUPPORT_WAL_MAKER_H
#define TESTS_SUPPORT_WAL_MAKER_H

#include "backup/restore/etcd_log.h"

/* Zero-initialise it. Tests may damage `file` before they save it. */
struct wal_maker {
    uint8_t file[1 << 14]; /* the last one */
    size_t size;
    unsigned number;
    uint32_t crc;
};

/* Starts the next file, and drops the current one unless it has been saved. */
void wal_maker_begin(struct wal_maker *w);
void wal_maker_save(const struct wal_maker *w, const char *dir);

/* Returns the record's offset. */
size_t wal_maker_entry(struct wal_maker *w, struct etcd_entry entry);
void wal_maker_hard(struct wal_maker *w, uint64_t term, uint64_t vote, uint64_t commit);
/* `voter` is the only member of its configuration; 0: it has none, as before etcd 3.5. */
void wal_maker_snapshot(struct wal_maker *w, uint64_t term, uint64_t index, uint64_t voter);

#endif
