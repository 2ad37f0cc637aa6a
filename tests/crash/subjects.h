/* subjects.h: the subjects for explore.h: the store alone, and a node's complete data directory
 * with its identity, journal and store.
 *
 * Both run a store_script. The second first writes the script's entries to the journal, in batches
 * that run ahead of the flushes and occasionally change the term or vote. As in a node, an entry is
 * durable once its batch has completed, and a segment is released once the store has its
 * entries. */
#ifndef TESTS_CRASH_SUBJECTS_H
#define TESTS_CRASH_SUBJECTS_H

#include "tests/crash/explore.h"
#include "tests/crash/store_script.h"

/* Which syncs the recording omits, and when. */
struct subject_faults {
    enum record_drop in_open; /* when the store is first opened */
    enum record_drop in_flush;
    enum record_drop in_journal;      /* in journal writes */
    enum record_drop in_store_reopen; /* when the store is reopened in a nested run */
    enum record_drop in_journal_reopen;
    bool flushes_early; /* before the journal has the entries (I3) */
};

struct subject {
    struct store_script *script;
    struct subject_faults faults;
    uint64_t seed;
};

void subject_store(struct explorer *x, struct subject *subject);
void subject_node(struct explorer *x, struct subject *subject);
/* Receives a snapshot of the script's last step. store.new must be complete or unpublished. */
void subject_snapshot(struct explorer *x, struct subject *subject);

#endif
