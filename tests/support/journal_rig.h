/* journal_rig.h: a journal on a simulated disk, and a model of its expected contents.
 *
 * The model tracks the state after the last completed write and the state that the write in flight
 * would produce. After a crash, the journal must recover exactly one of the two.
 * Thread: one. Bounds: JOURNAL_RIG_INDEX_MAX entries, JOURNAL_RIG_BATCH_MAX per batch. */
#ifndef TESTS_SUPPORT_JOURNAL_RIG_H
#define TESTS_SUPPORT_JOURNAL_RIG_H

#include "storage/journal/journal.h"
#include "tests/support/fake_io.h"

enum {
    JOURNAL_RIG_INDEX_MAX = 1000,
    JOURNAL_RIG_BATCH_MAX = 8,
    JOURNAL_RIG_SEGMENT_BYTES = 64 << 10
};

struct journal_rig_state {
    struct raft_hard_state hard;
    uint64_t last;
    uint64_t terms[JOURNAL_RIG_INDEX_MAX + 1];
    uint64_t sums[JOURNAL_RIG_INDEX_MAX + 1]; /* checksums of the entries' bytes */
};

struct journal_rig {
    struct fake_io *fake;
    struct prng chance;
    struct journal_options options;
    struct journal *j; /* NULL: not open */
    int root_fd;
    uint8_t incarnation[16];
    struct journal_rig_state durable;
    struct journal_rig_state pending;
    bool in_flight; /* `pending` may or may not be on disk */
    struct raft_pos flushed;
    struct raft_pos snapshot;         /* received but not yet installed; index 0: none */
    struct journal_recovery recovery; /* from the last journal_rig_open */
    enum journal_err completed;       /* result of the last write that completed */
    uint64_t completed_count;
    uint64_t request_id;
    uint8_t *bytes; /* the entries in flight */
};

/* Creates a rig. Even seeds use direct I/O, and multiples of three use encryption. */
struct journal_rig *journal_rig_new(uint64_t seed);
void journal_rig_free(struct journal_rig *rig); /* also closes the journal if it is open */

/* Opens the journal and, on success, asserts that the recovered state matches the model. First, a
 * received snapshot is installed if the journal holds its reset, and dropped otherwise. */
enum journal_err journal_rig_open(struct journal_rig *rig);
void journal_rig_close(struct journal_rig *rig);

/* Cleans up after a crash and reboots the simulated machine. */
void journal_rig_reboot(struct journal_rig *rig);

/* Entries of one term that replace everything after prev_index. */
struct journal_rig_batch {
    struct raft_hard_state hard;
    uint64_t prev_index;
    uint64_t term;
    uint32_t count;
    uint32_t payload_bytes; /* per entry */
    enum journal_reset reset;
    struct raft_pos reset_pos; /* for a reset; also the new rig->snapshot */
};
enum journal_err journal_rig_write(struct journal_rig *rig, const struct journal_rig_batch *batch);

/* Writes the batch, waits for completion and asserts success. */
void journal_rig_write_now(struct journal_rig *rig, const struct journal_rig_batch *batch);

/* Appends `count` entries of payload_bytes each in the current term, and asserts success. */
void journal_rig_append(struct journal_rig *rig, uint32_t count, uint32_t payload_bytes);

/* Installs the snapshot whose reset is durable, which lets the journal release entries. */
void journal_rig_switch(struct journal_rig *rig);

/* Simulates a flush up to `index`, which must be durable, so that the journal may release those
 * entries. */
void journal_rig_flush(struct journal_rig *rig, uint64_t index);

/* Returns a path such as "journal/00000001.seg", valid until the next call. */
const char *journal_rig_segment_path(uint32_t id);

#endif
