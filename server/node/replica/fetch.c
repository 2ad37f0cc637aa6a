#include "server/node/replica/fetch.h"

#include <stdlib.h>

#include "server/node/replica/core.h"
#include "server/node/replica/repair.h"
#include "server/node/replica/state.h"

enum { FETCH_ENTRIES_MAX = 4096 };

/* ---- old entries from the log store ---- */

static void read_run(struct io_job *job)
{
    struct node_log_read *read = LIST_ENTRY(job, struct node_log_read, job);
    read->err = store_log_read(read->node->store, read->first_index, read->bytes_max, read->entries,
                               read->count_max, &read->count, &read->block);
}

static void read_done(struct io_job *job)
{
    struct node_log_read *read = LIST_ENTRY(job, struct node_log_read, job);
    struct node *node = read->node;
    work_end(&node->work, WORK_LOG_READ);
    if (read->err == STORE_E_CORRUPT && node_survives_damage(node))
        read->err = STORE_E_GONE;
    if (read->err == STORE_E_CORRUPT)
        node_fail_damaged(node, "cannot read the log store", store_strerror(read->err));
    else if (read->err != STORE_OK && read->err != STORE_E_GONE)
        node_fail(node, EXIT_CODE_IO, "cannot read the log store", store_strerror(read->err));
    if (read->err != STORE_OK)
        read->count = 0;
    for (size_t i = 0; i < read->count; i++)
        read->entries[i].block = block_ref(read->block);
    block_unref(read->block);
    read->done(read);
}

static void read_begin(struct node *node, struct node_log_read *read)
{
    work_begin(&node->work, WORK_LOG_READ);
    read->node = node;
    read->count = 0;
    read->block = NULL;
    /* A lagging reader must outpace the writers, even on a busy machine. */
    io_job_start(node->io, &read->job, IO_POOL_DISK, read_run, read_done);
}

bool node_log_read(struct node *node, struct node_log_read *read)
{
    if (node->has_failed || node->is_closing || !work_may_start(&node->work, WORK_LOG_READ) ||
        work_is_active(&node->work,
                       WORK_INSTALL_WAITS)) /* or overlapping reads would starve the install */
        return false;
    read_begin(node, read);
    return true;
}

/* ---- fetches for lagging members ---- */

struct fetch {
    struct node_log_read read;
    struct raft_fetch wanted;
    struct raft_entry entries[FETCH_ENTRIES_MAX];
};

static void fetch_done(struct node_log_read *read)
{
    struct fetch *f = LIST_ENTRY(read, struct fetch, read);
    struct node *node = read->node;
    bool is_found = read->count > 0;
    /* Omit entries from a flush that has committed but not yet completed, since Raft must not see
     * it. */
    uint64_t flushed = store_published(node->store)->applied.index;
    size_t count = read->count;
    while (count > 0 && f->entries[count - 1].pos.index > flushed)
        count--;
    struct raft_event event = {
        .type = RAFT_EV_FETCHED,
        .fetched = { .member = f->wanted.member,
                     .first_index = f->wanted.first_index,
                     .entries = is_found ? f->entries : NULL,
                     .entry_count = (uint32_t)count },
    };
    bool is_stopping = node->is_closing || node->has_failed;
    if (!is_stopping && !node_step(node, &event))
        node_fail_damaged(node, "the log store contradicts the log",
                          "old entries have invalid positions");
    for (size_t i = 0; i < read->count; i++)
        block_unref(f->entries[i].block);
    free(f);
}

void node_fetch_begin(struct node *node, const struct raft_fetch *wanted)
{
    struct fetch *f = malloc(sizeof *f);
    if (!f) {
        node_fail(node, EXIT_CODE_FAILURE, "cannot read old entries", "out of memory");
        return;
    }
    f->wanted = *wanted;
    f->read = (struct node_log_read){
        .first_index = wanted->first_index,
        .bytes_max = wanted->bytes_max,
        .count_max = FETCH_ENTRIES_MAX,
        .entries = f->entries,
        .done = fetch_done,
    };
    read_begin(node, &f->read);
}

/* ---- recent entries, from memory ---- */

const struct raft_entry *node_log_entry(const struct node *node, uint64_t index)
{
    return index <= machine_state(node->machine)->applied.index ? raft_entry_at(node->raft, index)
                                                                : NULL;
}
