/* Replaces the journal with one that has the same term and vote, and the converted entries that the
 * store lacks. The journal's own format has not changed. */
#include "storage/journal/journal.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "backup/restore/wait.h"
#include "base/number.h"
#include "rpc/loop/loop.h"
#include "storage/disk/layout.h"
#include "tools/ctl/convert/data_dir.h"
#include "tools/ctl/convert/state.h"

#define JOURNAL_DIR "journal"

constexpr uint32_t SEGMENTS_MAX = 1024;
constexpr size_t BATCH_ENTRIES_MAX = 1024;
constexpr uint64_t DEFAULT_SEGMENT_BYTES = 16 << 20;

struct writer {
    struct wait wait;
    enum journal_err err;
    struct journal *journal;
    struct journal_batch batch;
    struct buffer bytes;
    struct slice entries[BATCH_ENTRIES_MAX];
    struct raft_pos positions[BATCH_ENTRIES_MAX];
};

static void on_written(void *owner, enum journal_err err)
{
    struct writer *w = owner;
    w->err = err;
    wait_end(&w->wait);
}

static enum journal_err close_await(struct loop *loop, struct journal *journal,
                                    enum journal_err err)
{
    struct wait wait = { .loop = loop };
    journal_close(journal, wait_end, &wait);
    return wait_for(&wait) ? err : JOURNAL_E_IO;
}

/* Fills the batch with as many of the entries as fit, but at least one if there are any. */
static bool batch_fill(struct writer *w, const struct raft_entry *entries, size_t count)
{
    uint32_t n = 0;
    buffer_truncate(&w->bytes, 0);
    for (; n < count && n < BATCH_ENTRIES_MAX; n++) {
        size_t at = w->bytes.size;
        if (!rc1_entry_convert(entries[n].bytes, &w->bytes, &(struct rc1_entry){}))
            return false;
        if (n > 0 && w->bytes.size > journal_batch_bytes_max(w->journal))
            break;
        w->entries[n].size = w->bytes.size - at;
        w->positions[n] = entries[n].pos;
    }
    for (size_t i = 0, at = 0; i < n; at += w->entries[i++].size)
        w->entries[i].data = w->bytes.data + at;
    w->batch.entries = w->entries;
    w->batch.positions = w->positions;
    w->batch.entry_count = n;
    return true;
}

static enum journal_err entries_write(struct writer *w, struct raft_pos applied,
                                      const struct journal_recovery *old)
{
    w->batch = (struct journal_batch){
        .reset = applied.index > 0 ? JOURNAL_RESET_DROP : JOURNAL_RESET_NONE,
        .reset_pos = applied,
        .hard = old->hard,
        .prev = applied,
    };
    size_t done = 0;
    do {
        if (!batch_fill(w, old->entries + done, old->entry_count - done))
            return JOURNAL_E_NOMEM;
        done += w->batch.entry_count;
        struct raft_pos last = done > 0 ? old->entries[done - 1].pos : applied;
        w->batch.hard.commit = min_u64(old->hard.commit, last.index);
        w->wait.is_over = false;
        enum journal_err err = journal_write(w->journal, &w->batch, on_written, w);
        if (err != JOURNAL_OK)
            return err;
        if (!wait_for(&w->wait))
            return JOURNAL_E_IO;
        w->batch = (struct journal_batch){ .hard = old->hard, .prev = last };
    } while (w->err == JOURNAL_OK && done < old->entry_count);
    return w->err;
}

static enum journal_err journal_replace(struct rc1_copy *copy, struct journal_options options,
                                        const struct journal_recovery *old)
{
    struct writer w = { .wait.loop = copy->loop,
                        .bytes = buffer_growable(BUFFER_UNCAPPED) /* a batch and an entry */ };
    struct journal_recovery empty = {};
    if (options.io->ops->tree_remove(options.io, copy->dir_fd, JOURNAL_DIR) != 0)
        return JOURNAL_E_IO;
    enum journal_err err = journal_open(&w.journal, &options, (struct raft_pos){}, &empty);
    journal_recovery_done(&empty);
    if (err == JOURNAL_OK)
        err = close_await(copy->loop, w.journal, entries_write(&w, copy->applied, old));
    buffer_done(&w.bytes);
    return err;
}

static bool entries_check(struct rc1_copy *copy, const struct journal_recovery *old)
{
    for (size_t i = 0; i < old->entry_count; i++) {
        struct rc1_entry entry;
        if (!rc1_entry_convert(old->entries[i].bytes, nullptr, &entry))
            return error_set(copy->error, "its journal has an entry that 1.0.0-rc.1 did not write");
        if (entry.is_unfence)
            return error_set(copy->error, "it was stopped during `unfence`; " RC1_RESTART_HINT);
        copy->level = (uint32_t)max_u64(copy->level, entry.level);
    }
    return true;
}

/* Returns the size of the existing segments, which the operator may have chosen. */
static uint64_t segment_bytes_of(const struct rc1_copy *copy)
{
    for (uint32_t id = 1; id <= SEGMENTS_MAX; id++) {
        char name[32];
        struct stat st;
        snprintf(name, sizeof name, JOURNAL_DIR "/%08u.seg", id);
        if (fstatat(copy->dir_fd, name, &st, 0) == 0)
            return (uint64_t)st.st_size;
    }
    return DEFAULT_SEGMENT_BYTES;
}

bool rc1_journal_convert(struct rc1_copy *copy)
{
    struct io *io = loop_io(copy->loop);
    if (layout_find_dir(io, copy->dir_fd, JOURNAL_DIR) == -ENOENT)
        return true;
    struct journal_options options = {
        .io = io,
        .dir_fd = copy->dir_fd,
        .segment_bytes = DEFAULT_SEGMENT_BYTES,
        .segment_count_max = SEGMENTS_MAX,
        .cluster_id = copy->record->cluster_id,
        .incarnation = slice_of(copy->record->incarnation.data, INCARNATION_BYTES),
        .keys = copy->keys,
        .must_exist = copy->is_formed,
    };
    struct journal *journal = nullptr;
    struct journal_recovery old;
    enum journal_err err = journal_open(&journal, &options, copy->applied, &old);
    err = close_await(copy->loop, journal, err);
    bool ok = err == JOURNAL_OK && entries_check(copy, &old);
    if (ok) {
        options.segment_bytes = segment_bytes_of(copy);
        options.must_exist = false;
        err = journal_replace(copy, options, &old);
    }
    if (err != JOURNAL_OK)
        ok = error_set(copy->error, "%s%s",
                       error_is_set(&old.error) ? old.error.message : journal_strerror(err),
                       err == JOURNAL_E_CORRUPT ? "; " RC1_RESTART_HINT : "");
    journal_recovery_done(&old);
    return ok;
}
