/* journal_lab.h: a journal on a simulated disk, and a model of what it must hold.
 *
 * The model knows the state after the last completed write, and the state that the write in flight
 * would lead to. After a crash the journal must recover exactly one of the two.
 * Thread: one. Bounds: LAB_INDEX_MAX entries, LAB_BATCH_MAX in a batch. */
#ifndef TESTS_SUPPORT_JOURNAL_LAB_H
#define TESTS_SUPPORT_JOURNAL_LAB_H

#include "storage/journal/journal.h"
#include "tests/support/fake_io.h"

enum { LAB_INDEX_MAX = 1000, LAB_BATCH_MAX = 8, LAB_SEGMENT_BYTES = 64 << 10 };

struct lab_state {
    struct raft_hard_state hard;
    uint64_t last;
    uint64_t terms[LAB_INDEX_MAX + 1];
    uint64_t sums[LAB_INDEX_MAX + 1]; /* checksums of the entries' bytes */
};

struct lab {
    struct fake_io *fake;
    struct prng chance;
    struct journal_options options;
    struct journal *j; /* NULL: not open */
    int root_fd;
    uint8_t incarnation[16];
    struct lab_state durable;
    struct lab_state pending;
    bool in_flight; /* `pending` may or may not be on the disk */
    struct raft_pos flushed;
    struct raft_pos snapshot;         /* complete next to the store; index 0: none */
    struct journal_recovery recovery; /* from the last lab_open */
    enum journal_err completed;       /* result of the last write that completed */
    uint64_t completed_count;
    uint64_t request_id;
    uint8_t *bytes; /* of the entries in flight */
};

/* With every second seed the journal bypasses the page cache; with every third it is encrypted. */
struct lab *lab_new(uint64_t seed);
void lab_free(struct lab *lab); /* also closes the journal if it is open */

/* Opens the journal and, when that succeeds, checks what it recovered against the model
 * (cr_assert). Before that, the snapshot becomes the store if the journal holds its reset;
 * otherwise it is dropped. */
enum journal_err lab_open(struct lab *lab);
void lab_close(struct lab *lab);

/* After a crash: frees what is left and restarts the machine. */
void lab_reboot(struct lab *lab);

/* Entries of this term that replace everything after prev_index. */
struct lab_batch {
    struct raft_hard_state hard;
    uint64_t prev_index;
    uint64_t term;
    uint32_t count;
    uint32_t payload_bytes; /* of each entry */
    enum journal_reset reset;
    struct raft_pos reset_pos; /* for a reset; also the new lab->snapshot */
};
enum journal_err lab_write(struct lab *lab, const struct lab_batch *batch);

/* Writes the batch and runs until the write has completed; asserts that it succeeds. */
void lab_write_now(struct lab *lab, const struct lab_batch *batch);

/* Appends `count` entries of payload_bytes in the present term, and asserts that it succeeds. */
void lab_append(struct lab *lab, uint32_t count, uint32_t payload_bytes);

/* The snapshot with the durable reset becomes the store. The journal may then release entries. */
void lab_switch(struct lab *lab);

/* The store takes over the entries up to `index`, which is durable. The journal may then release
 * them. */
void lab_flush(struct lab *lab, uint64_t index);

/* Such as "journal/00000001.seg". Valid until the next call. */
const char *lab_segment_path(uint32_t id);

#endif
