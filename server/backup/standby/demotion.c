#include "server/backup/standby/demotion.h"

#include <stdlib.h>

#include "base/block.h"
#include "server/backup/format/tail.h"
#include "server/backup/format/timelines.h"
#include "server/backup/restore/catalog.h"
#include "server/node/min_point.h"

enum {
    LOOK_MS = 1000,
    AGAIN_MS = 2000,
    LEADERLESS_TIMEOUTS = 3, /* longer than an election */
    EARLY_MS = 60000,        /* a region that comes back may have been superseded meanwhile */
    EARLY_LOOK_MS = 5000,
    ENTRIES_MAX = 16384,
    BYTES_MAX = 4 << 20,
};

/* ---- on the loop ---- */

static bool has_cause(struct demotion *l, uint64_t now_ms)
{
    if (node_status(l->options.node).raft.leader != 0)
        l->leaderless_ms = 0;
    else if (l->leaderless_ms == 0)
        l->leaderless_ms = now_ms;
    if (l->opened_ms == 0)
        l->opened_ms = now_ms;
    if (now_ms < l->opened_ms + EARLY_MS && now_ms >= l->looked_ms + EARLY_LOOK_MS)
        return true;
    return machine_alarm_is_on(node_alarms(l->options.node), 0, MACHINE_ALARM_MOVED) ||
           (l->leaderless_ms > 0 &&
            now_ms >= l->leaderless_ms + LEADERLESS_TIMEOUTS * l->options.election_timeout_ms);
}

/* Entries that are not committed are among them. Nobody knows that they are not, so they count as
 * written. What has left memory is in the store, which is then kept as a whole. */
static bool entries_take(struct demotion *l, uint64_t index)
{
    const struct raft_entry *entry;
    size_t bytes = 0;
    l->entry_count = 0;
    l->term_before = node_log_term(l->options.node, index - 1);
    l->entries = calloc(ENTRIES_MAX, sizeof *l->entries);
    if (!l->entries)
        return false;
    while ((entry = node_log_tail(l->options.node, index)) != NULL &&
           l->entry_count < ENTRIES_MAX && bytes < BYTES_MAX) {
        l->entries[l->entry_count++] = *entry;
        block_ref(entry->block);
        bytes += entry->bytes.size;
        index++;
    }
    l->has_rest = entry != NULL;
    return true;
}

static uint64_t first_wanted(const struct demotion *l, const struct machine_log_slot *slot)
{
    return slot->index + 1 > l->next_index ? slot->index + 1 : l->next_index;
}

bool demotion_is_due(struct demotion *l, uint64_t now_ms, uint64_t *ret_wake_ms)
{
    const struct machine_log_slot *slot =
        machine_log_slot_find(node_log_slots(l->options.node), ARCHIVE_SLOT);
    *ret_wake_ms = now_ms + LOOK_MS;
    if (now_ms < l->not_before_ms)
        *ret_wake_ms = l->not_before_ms;
    l->last_term = node_log_term(l->options.node, node_status(l->options.node).last_index);
    l->history = node_history_floor(l->options.node).id;
    /* Until a restored cluster has a leader, its state has the history ID of its source. */
    bool is_restored = slot && slot->has_ended && !slot->is_failover;
    return now_ms >= l->not_before_ms && has_cause(l, now_ms) && slot && !is_restored &&
           timeline_id_parse(slot->timeline, &l->timeline) &&
           entries_take(l, first_wanted(l, slot));
}

bool demotion_end(struct demotion *l, uint64_t now_ms)
{
    if (l->is_superseded && l->entry_count > 0)
        l->next_index = l->entries[l->entry_count - 1].pos.index + 1;
    for (size_t i = 0; i < l->entry_count; i++)
        block_unref(l->entries[i].block);
    free(l->entries);
    l->entries = NULL;
    l->entry_count = 0;
    l->looked_ms = now_ms;
    l->not_before_ms = now_ms + (l->is_superseded ? 0 : AGAIN_MS);
    return l->is_superseded && !l->has_rest;
}

/* ---- in the job ---- */

/* Finds what this member's next entries have to continue: its own tail so far, or else the log. */
static bool end_find(struct demotion *l, struct repository *r, struct segment *ret_end,
                     struct error *detail)
{
    struct catalog c = { .repository = r,
                         .detail = detail,
                         .timeline = { .place = l->timeline },
                         .window = catalog_window_from(l->next_index) };
    bool ok = catalog_log_list(&c);
    *ret_end = l->tail.last.index > c.last.last.index ? l->tail : c.last;
    ret_end->timeline = l->timeline;
    catalog_done(&c);
    return ok;
}

/* Nothing is stored after a gap, which the leader fills first or nobody can. Nor is it if the terms
 * differ, since the archive then has what replaced these entries (Raft §5.3). */
static bool rest_save(struct demotion *l, struct repository *r, struct error *detail)
{
    struct segment end;
    size_t skipped = 0;
    if (!end_find(l, r, &end, detail))
        return false;
    while (skipped < l->entry_count && l->entries[skipped].pos.index <= end.last.index)
        skipped++;
    uint64_t term = skipped > 0 ? l->entries[skipped - 1].pos.term : l->term_before;
    if (skipped == l->entry_count || l->entries[skipped].pos.index != end.last.index + 1 ||
        (term != 0 && term != end.last.term))
        return true;
    if (!tail_put(r, &end, l->entries + skipped, l->entry_count - skipped, detail))
        return false;
    l->tail = end;
    return true;
}

/* The cluster that has taken over may be this member's own: then its log has entries of that. */
bool demotion_look(struct demotion *l, struct repository *r, struct error *detail)
{
    struct timeline_record successor;
    bool has_one;
    l->is_superseded = false;
    if (!timelines_find_successor(r, &l->timeline, &successor, &has_one, detail))
        return false;
    if (!has_one || l->last_term >= successor.first_term)
        return true;
    l->successor =
        (struct history_pos){ timeline_history(&successor), { .term = successor.first_term } };
    if (history_compare(&l->successor.id, &l->history) == HISTORY_NOT_LATER)
        return error_set(detail,
                         "timeline %s supersedes this member's, but is not of a later history: "
                         "to follow it, stop this member and delete its data directory",
                         successor.place.name);
    l->is_superseded = rest_save(l, r, detail);
    return l->is_superseded;
}
