#include <stdlib.h>

#include "base/array.h"
#include "base/assert.h"
#include "proto/entry.h"
#include "storage/journal/internal.h"

struct replay {
    struct journal *j;
    struct journal_scan *scan;
    struct raft_pos flushed;
    struct raft_pos last;
    struct raft_entry *entries; /* the entries after `flushed` */
    size_t count;
    size_t capacity;
};

void journal_recovery_done(struct journal_recovery *recovery)
{
    for (size_t i = 0; i < recovery->entry_count; i++)
        block_unref(recovery->entries[i].block);
    free(recovery->entries);
    recovery->entries = NULL;
    recovery->entry_count = 0;
}

static enum journal_err refuse(struct replay *r, const struct journal_found_batch *batch,
                               const char *why)
{
    return FAIL(r->scan->error, JOURNAL_E_CORRUPT, "journal/%08u.seg, byte %llu, write %llu: %s",
                batch->segment->id, (unsigned long long)batch->offset,
                (unsigned long long)batch->header.number, why);
}

/* Returns the term of the entry at an index in [flushed, last]. */
static uint64_t term_at(const struct replay *r, uint64_t index)
{
    if (index == r->last.index)
        return r->last.term;
    if (index == r->flushed.index)
        return r->flushed.term;
    return r->entries[index - r->flushed.index - 1].pos.term;
}

static void truncate_after(struct replay *r, uint64_t index)
{
    while (r->count > 0 && r->entries[r->count - 1].pos.index > index)
        block_unref(r->entries[--r->count].block);
}

static bool entry_push(struct replay *r, const struct raft_entry *entry)
{
    if (!ARRAY_RESERVE(r->entries, r->capacity, r->count + 1))
        return false;
    r->entries[r->count] = *entry;
    block_ref(entry->block);
    r->count++;
    return true;
}

static enum journal_err entry_replay(struct replay *r, const struct journal_found_batch *batch,
                                     const struct raft_entry *entry)
{
    if (entry->pos.index != r->last.index + 1 || entry->pos.term < r->last.term)
        return refuse(r, batch, "an entry is out of order");
    r->last = entry->pos;
    if (entry->pos.index == r->flushed.index && entry->pos.term != r->flushed.term)
        return refuse(r, batch, "the log disagrees with the store's last entry");
    if (entry->pos.index <= r->flushed.index)
        return JOURNAL_OK;
    return entry_push(r, entry) ? JOURNAL_OK : JOURNAL_E_NOMEM;
}

static enum journal_err payload_replay(struct replay *r, const struct journal_found_batch *batch,
                                       struct block *block)
{
    struct slice rest;
    if (batch->header.is_encrypted && !r->j->owner.cipher) {
        IGNORE(refuse(r, batch, "the entries are encrypted, but no key is configured"),
               "a missing key is not damage");
        return JOURNAL_E_FOREIGN;
    }
    if (!journal_batch_entries(&r->j->owner, &batch->header, block->data, &rest))
        return refuse(r, batch, "the entries cannot be decrypted");
    for (uint32_t i = 0; i < batch->header.entry_count; i++) {
        struct entry_header header;
        struct slice payload;
        size_t size = 0;
        enum entry_err err = entry_decode(rest, &header, &payload, &size);
        if (err != ENTRY_OK) {
            IGNORE(refuse(r, batch, entry_strerror(err)), "only sets the message");
            return err == ENTRY_E_VERSION || err == ENTRY_E_TYPE ? JOURNAL_E_VERSION
                                                                 : JOURNAL_E_CORRUPT;
        }
        struct raft_entry entry = { .pos = header.pos,
                                    .type = header.type,
                                    .bytes = slice_of(rest.data, size),
                                    .block = block };
        enum journal_err result = entry_replay(r, batch, &entry);
        if (result != JOURNAL_OK)
            return result;
        rest = slice_of(rest.data + size, rest.size - size);
    }
    return rest.size == 0 ? JOURNAL_OK : refuse(r, batch, "trailing bytes after the last entry");
}

/* Finds where a batch continues the log. The first batch of the chain may start before `flushed`,
 * or at a reset. All others start after `flushed`, or the chain would have ended with them. */
static enum journal_err batch_join(struct replay *r, const struct journal_found_batch *batch,
                                   bool first)
{
    struct raft_pos prev = batch->header.prev;
    if (first) {
        if (batch->header.reset == JOURNAL_RESET_DROP && prev.index > r->flushed.index)
            return refuse(r, batch, "the log restarts after a snapshot that the store lacks");
        if (prev.index == r->flushed.index && prev.term != r->flushed.term)
            return refuse(r, batch, "the log disagrees with the store's last entry");
        r->last = prev;
        return JOURNAL_OK;
    }
    if (prev.index > r->last.index)
        return refuse(r, batch, "the preceding entries are missing");
    if (prev.term != term_at(r, prev.index))
        return refuse(r, batch, "the preceding entry has a different term");
    if (batch->header.entry_count == 0)
        return prev.index == r->last.index
                   ? JOURNAL_OK
                   : refuse(r, batch, "an empty batch is not at the end of the log");
    truncate_after(r, prev.index);
    r->last = prev;
    return JOURNAL_OK;
}

/* Rereads a batch's payload from disk, and verifies it again. */
static enum journal_err block_read(struct replay *r, const struct journal_found_batch *batch,
                                   struct block **ret_block)
{
    struct journal *j = r->j;
    size_t size = (size_t)journal_batch_bytes(batch->header.payload_bytes);
    int64_t got = j->io->ops->file_read(j->io, batch->segment->fd, j->buffer, size, batch->offset);
    if (got < 0 || (size_t)got != size)
        return JOURNAL_E_IO;
    uint64_t sum = 0;
    enum journal_verdict verdict =
        journal_batch_verify(slice_of(j->buffer, size), &j->owner, &batch->header, &sum);
    if (verdict != JOURNAL_VERDICT_OK || sum != batch->sum)
        return refuse(r, batch, "two reads returned different bytes");
    *ret_block = block_new(batch->header.payload_bytes);
    if (!*ret_block)
        return JOURNAL_E_NOMEM;
    memcpy((*ret_block)->data, j->buffer + JOURNAL_BATCH_HEADER_BYTES, batch->header.payload_bytes);
    return JOURNAL_OK;
}

static enum journal_err batch_replay(struct replay *r, const struct journal_found_batch *batch,
                                     bool first)
{
    enum journal_err err = batch_join(r, batch, first);
    if (err != JOURNAL_OK || batch->header.payload_bytes == 0)
        return err;
    struct block *block = batch->payload ? block_ref(batch->payload) : NULL;
    if (!block)
        err = block_read(r, batch, &block);
    if (err == JOURNAL_OK)
        err = payload_replay(r, batch, block);
    block_unref(block); /* the entries now hold the only references */
    return err;
}

enum journal_err journal_replay(struct journal *j, struct journal_scan *scan,
                                struct raft_pos flushed, struct journal_recovery *recovery)
{
    struct replay r = { .j = j, .scan = scan, .flushed = flushed };
    enum journal_err err = JOURNAL_OK;
    for (size_t i = scan->chain_count; i > 0 && err == JOURNAL_OK; i--)
        err = batch_replay(&r, &scan->chain[i - 1], i == scan->chain_count);
    recovery->entries = r.entries;
    recovery->entry_count = r.count;
    j->last = r.last;
    return err;
}
