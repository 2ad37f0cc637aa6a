#include "server/node/replica/log_keep.h"

#include "server/node/replica/apply.h"
#include "server/node/replica/state.h"

enum {
    /* Retained for a working archive or member even on a full disk. Three times this (the limit,
     * its rounding, and the next flush) must fit between the low-disk threshold and the alarm
     * (server/daemon/disk_space.c). */
    LOG_KEPT_BYTES_MIN = 8 << 20,
    RECENT_ENTRY_BYTES = 256, /* allowed for each of --snapshot-catchup-entries */
};

/* ---- limits ---- */

static uint64_t log_bytes_max(uint64_t limit, uint64_t free_bytes)
{
    uint64_t minimum = limit < LOG_KEPT_BYTES_MIN ? limit : LOG_KEPT_BYTES_MIN;
    return free_bytes > limit ? limit : free_bytes < minimum ? minimum : free_bytes;
}

static uint64_t recent_count(const struct node_options *o)
{
    return o->log_keep_entries < UINT32_MAX ? o->log_keep_entries + 1 : UINT32_MAX;
}

/* Members say what they need, but standbys do not, and rely on these entries while the repository
 * is unreachable. Only a cluster with a repository can have standbys. */
static uint64_t recent_bytes_max(const struct node_options *o)
{
    uint64_t bytes = o->repl_slot_count > 0 ? UINT64_MAX : recent_count(o) * RECENT_ENTRY_BYTES;
    return bytes < o->log_retain_bytes_max ? bytes : o->log_retain_bytes_max;
}

void log_keep_init(struct log_keep *k, const struct node_options *o)
{
    k->free_bytes = UINT64_MAX;
    retention_init(&k->lagging, o->log_retain_entries_max, o->log_retain_bytes_max);
    retention_init(&k->recent, recent_count(o), recent_bytes_max(o));
    retention_init(&k->receivers, UINT64_MAX, UINT64_MAX);
    if (o->repl_slot_count > 0)
        retention_init(&k->slots, UINT64_MAX, o->repl_slot_bytes_max);
}

void log_keep_on_disk_space(struct log_keep *k, const struct node_options *o, uint64_t free_bytes)
{
    k->free_bytes = free_bytes;
    k->lagging.bytes_max = log_bytes_max(o->log_retain_bytes_max, free_bytes);
    k->recent.bytes_max = log_bytes_max(recent_bytes_max(o), free_bytes);
    k->receivers.bytes_max = log_bytes_max(UINT64_MAX, free_bytes);
    k->slots.bytes_max = log_bytes_max(o->repl_slot_bytes_max, free_bytes);
}

void log_keep_on_flush(struct log_keep *k, uint64_t index, uint64_t bytes)
{
    retention_on_flush(&k->lagging, index, bytes);
    retention_on_flush(&k->recent, index, bytes);
    retention_on_flush(&k->receivers, index, bytes);
    retention_on_flush(&k->slots, index, bytes);
}

void log_keep_reset(struct log_keep *k)
{
    retention_reset(&k->lagging);
    retention_reset(&k->recent);
    retention_reset(&k->receivers);
    retention_reset(&k->slots);
}

/* ---- what is needed ---- */

/* Whether the unflushed entries from `first` onwards fit on the disk. The retention limit does not
 * ensure that: it is rounded up to whole flushes, and a flush cannot reuse the pages that it
 * frees. */
static bool log_fits_disk(const struct node *node, uint64_t free_space, uint64_t first,
                          uint64_t applied_index)
{
    uint64_t flushed = store_published(node->store)->applied.index;
    uint64_t bytes = 0;
    if (node_apply_unflushed_bytes(node) <= free_space)
        return true;
    for (uint64_t index = applied_index; index >= first && index > flushed; index--)
        bytes += raft_entry_at(node->raft, index)->bytes.size;
    return bytes <= free_space || bytes <= LOG_KEPT_BYTES_MIN;
}

/* Returns the first index that a replication slot still needs, within the retention limit. */
static uint64_t slot_keep_index(const struct log_keep *k, const struct node *node,
                                uint64_t applied_index)
{
    const struct node_options *o = &node->options;
    if (o->repl_slot_count == 0)
        return UINT64_MAX;
    uint64_t keep =
        replication_slots_next(replication_slots(node->machine), o->repl_slots, o->repl_slot_count);
    if (!log_fits_disk(node, k->free_bytes, keep, applied_index))
        return UINT64_MAX;
    uint64_t floor = retention_floor(&k->slots, applied_index);
    return keep < floor ? floor : keep;
}

/* Returns the first of the newest entries, which are retained although no member needs them. They
 * are a second copy of the newest values, so they are also limited in bytes. */
static uint64_t recent_keep_index(const struct log_keep *k, const struct node *node,
                                  uint64_t applied_index)
{
    const struct retention *recent = &k->recent;
    uint64_t flushed = store_published(node->store)->applied.index;
    uint64_t floor = retention_floor(recent, applied_index);
    uint64_t bytes = 0;
    for (uint64_t index = applied_index; index >= floor && index > flushed; index--) {
        bytes += raft_entry_at(node->raft, index)->bytes.size;
        if (bytes > recent->bytes_max)
            return index + 1;
    }
    return floor;
}

/* Retains the log for lagging members, within limits, and for snapshot receivers as far as the disk
 * allows. A little more is kept for members that may fall behind later. */
uint64_t log_keep_index(const struct log_keep *k, const struct node *node, uint64_t applied_index)
{
    uint64_t keep = raft_keep_index(node->raft);
    uint64_t floor = retention_floor(&k->lagging, applied_index);
    if (keep < floor)
        keep = floor;
    uint64_t sent = node_modules_keep_index(node);
    uint64_t sent_floor = retention_floor(&k->receivers, applied_index);
    if (sent < sent_floor)
        sent = sent_floor;
    if (keep > sent)
        keep = sent;
    uint64_t slot_index = slot_keep_index(k, node, applied_index);
    if (keep > slot_index)
        keep = slot_index;
    uint64_t recent = recent_keep_index(k, node, applied_index);
    return keep < recent ? keep : recent;
}
