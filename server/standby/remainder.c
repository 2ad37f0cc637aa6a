#include "server/standby/remainder.h"

#include <inttypes.h>
#include <stdlib.h>

#include "backup/format/timelines.h"
#include "base/number.h"
#include "proto/entry.h"
#include "state/members/epoch.h"

void local_log_add(struct local_log *log, const struct raft_entry *entry)
{
    struct entry_header header;
    struct slice payload;
    size_t size;
    log->terms[log->count++] = entry->pos.term;
    if (log->history == 0 && entry->type == RAFT_ENTRY_NOOP &&
        entry_decode(entry->bytes, &header, &payload, &size) == ENTRY_OK)
        log->history = header.request_id;
}

static struct raft_pos local_last(const struct local_log *log)
{
    return log->count == 0
               ? log->applied
               : (struct raft_pos){ log->terms[log->count - 1], log->applied.index + log->count };
}

/* Returns 0 if it is unknown. */
static uint64_t local_term(const struct local_log *log, uint64_t index)
{
    if (index >= local_last(log).index)
        return local_last(log).term;
    if (index == log->applied.index)
        return log->applied.term;
    if (index > log->applied.index)
        return log->terms[index - log->applied.index - 1];
    for (uint32_t i = log->start_count; i-- > 0;)
        if (log->starts[i].first_index <= index)
            return log->starts[i].term;
    return 0;
}

static bool local_has(const struct local_log *log, struct raft_pos pos)
{
    return pos.index <= log->applied.index ||
           (pos.index <= local_last(log).index && local_term(log, pos.index) == pos.term);
}

/* The epoch is that of the last entry, applied or not. If an interrupted forced restart has already
 * written entries of its own, clients may rely on them, and the old timeline must not replace
 * them. */
enum remainder_err remainder_check(struct remainder *m, struct repository *r, struct error *error)
{
    struct timeline_head head;
    if (!timelines_head(r, m->log->cluster_id, &head, error))
        return REMAINDER_FAILED;
    if (error_is_set(&head.unreadable))
        return FAIL(error, REMAINDER_UNUSABLE, "%s", head.unreadable.message);
    if (head.current.number == 0)
        return FAIL(error, REMAINDER_ABSENT, "the repository has no archive of cluster %016" PRIx64,
                    m->log->cluster_id);
    m->current = head.current;
    if ((m->log->history == 0 || m->log->history == m->current.history) &&
        epoch_of(local_last(m->log).term) == m->current.epoch)
        return REMAINDER_OK;
    return FAIL(error, REMAINDER_FOREIGN, "%s is current, and does not continue this member's log",
                timeline_summarize(&m->current).text);
}

/* remainder_check has already compared the lineages. */
static enum cursor_err cursor_move(struct remainder *m, struct repository *r,
                                   const struct timeline_record *target, struct raft_pos at,
                                   struct error *error)
{
    return archive_cursor_find_to(r, target, timeline_lineage(target), at, &m->cursor, error);
}

/* ---- reading ---- */

static enum remainder_err file_locate(struct remainder *m, struct repository *r,
                                      struct error *error)
{
    switch (cursor_move(m, r, &m->current, m->at, error)) {
    case ARCHIVE_CURSOR_OK:
        break;
    case ARCHIVE_CURSOR_DIVERGED:
        return FAIL(error, REMAINDER_UNUSABLE, "timeline %s does not continue this member's log",
                    m->cursor.timeline.name);
    case ARCHIVE_CURSOR_GONE:
        return REMAINDER_UNUSABLE;
    case ARCHIVE_CURSOR_FAILED:
        return REMAINDER_FAILED;
    }
    if (m->cursor.listed_index <= m->at.index)
        return FAIL(error, REMAINDER_UNUSABLE,
                    "the archive is missing the log from entry %" PRIu64 " on", m->at.index + 1);
    return REMAINDER_OK;
}

static enum fetch_err file_read(struct remainder *m, struct repository *r,
                                struct pending_segment *p, struct error *error)
{
    uint8_t *bytes;
    size_t size;
    struct archive_cursor *c = &m->cursor;
    enum fetch_err err = fetch_log_from(r, &c->timeline, c->file, m->at.index + 1, &p->segment,
                                        &bytes, &size, error);
    if (err != FETCH_OK)
        return err;
    bool is_filled = pending_segment_fill(p, slice_of(bytes, size), c->last_index);
    free(bytes);
    if (!is_filled)
        return FAIL(error, FETCH_FAILED, "out of memory");
    m->at = p->entries[p->entry_count - 1].pos;
    c->file = archive_cursor_next(c, m->at.index);
    m->is_located = m->at.index < c->last_index;
    return FETCH_OK;
}

/* The next segment's name is known, so the log is listed again only if that cannot be read: its
 * entries may be in a bundle. */
enum remainder_err remainder_read(struct remainder *m, struct repository *r,
                                  struct pending_segment *p, struct error *error)
{
    const struct backup_keys *keys = repository_keys(r);
    if (m->at.index >= m->end.index)
        return error_is_set(&m->unreadable)
                   ? FAIL(error, REMAINDER_UNUSABLE, "%s", m->unreadable.message)
                   : REMAINDER_END;
    if (keys && keys->identity_count == 0)
        return FAIL(error, REMAINDER_UNUSABLE,
                    "the archive is encrypted, and the key file has no decryption key: add the "
                    "recovery key to the file in --backup-keys (holdfastctl: --keys)");
    if (m->is_located && file_read(m, r, p, error) == FETCH_OK)
        return REMAINDER_OK;
    m->is_located = false;
    enum remainder_err located = file_locate(m, r, error);
    if (located != REMAINDER_OK)
        return located;
    enum fetch_err err = file_read(m, r, p, error);
    /* An absent file was only just listed, so the leader may have bundled it. */
    return err == FETCH_OK        ? REMAINDER_OK
           : err == FETCH_DAMAGED ? REMAINDER_UNUSABLE
                                  : REMAINDER_FAILED;
}

/* ---- the range to read ---- */

/* Sets `end` to the timeline's newest segment or base backup, if it has any, but not beyond the
 * entry at which its child forks off. */
static bool timeline_end_find(struct remainder *m, struct repository *r,
                              const struct timeline_record *timeline, struct raft_pos fork,
                              struct error *error)
{
    const struct raft_pos beyond = { epoch_first_term(timeline->epoch), UINT64_MAX - 1 };
    struct base base;
    struct error why;
    if (cursor_move(m, r, timeline, beyond, error) != ARCHIVE_CURSOR_OK)
        return false;
    enum fetch_err err = fetch_base_newest(r, &timeline->id, UINT64_MAX, &base, error);
    if (m->cursor.end.first_index > 0)
        m->end = m->cursor.end.last;
    if (err == FETCH_OK && base.pos.index > m->end.index)
        m->end = base.pos;
    if (m->end.index >= fork.index)
        m->end = fork;
    else if (archive_cursor_check_end(&m->cursor, UINT64_MAX, &why) == ARCHIVE_CURSOR_END_UNKNOWN)
        m->unreadable = why;
    return err != FETCH_FAILED;
}

/* A new timeline may still be empty, and then its parent has the newest entries. */
static bool end_find(struct remainder *m, struct repository *r, struct error *error)
{
    struct timeline_record timeline = m->current;
    struct raft_pos fork = { .index = UINT64_MAX };
    m->end = (struct raft_pos){ 0 };
    error_clear(&m->unreadable);
    while (timeline_end_find(m, r, &timeline, fork, error)) {
        if (m->end.index > 0)
            return true;
        if (timeline.parent_index < fork.index)
            fork = (struct raft_pos){ timeline.parent_term, timeline.parent_index };
        if (local_has(m->log, fork)) {
            m->end = fork;
            return true;
        }
        enum fetch_err err = timelines_parent(r, &timeline, error);
        if (err != FETCH_OK)
            return err == FETCH_ABSENT;
    }
    return false;
}

/* Sets *ret_term to that of an archived entry, or to 0 if it cannot be read. */
static bool term_find(struct remainder *m, struct repository *r, uint64_t index, uint64_t *ret_term,
                      struct error *error)
{
    struct pending_segment p = { 0 };
    m->at = (struct raft_pos){ local_term(m->log, index), index - 1 };
    m->is_located = false;
    enum remainder_err err = index > 0 ? remainder_read(m, r, &p, error) : REMAINDER_END;
    *ret_term = err == REMAINDER_OK ? p.entries[index - p.segment.first_index].pos.term : 0;
    pending_segment_drop(&p);
    m->is_located = false;
    return err != REMAINDER_FAILED;
}

static enum remainder_err diverged(struct error *error)
{
    return FAIL(error, REMAINDER_UNUSABLE,
                "the two logs have diverged; this may be an old copy of the data directory");
}

/* If the archive has the last local entry, it matches all earlier ones too (Raft §5.3), and a gap
 * among those does not matter. Otherwise the replay starts with the applied state, and replaces
 * only entries that were never committed. */
static enum remainder_err start_find(struct remainder *m, struct repository *r, struct error *error)
{
    const struct raft_pos last = local_last(m->log);
    uint64_t commit = min_u64(m->log->commit, last.index), term = 0;
    if (last.index < m->end.index && !term_find(m, r, last.index, &term, error))
        return REMAINDER_FAILED;
    if (term != 0 && term == last.term) {
        m->at = last;
        return REMAINDER_OK;
    }
    if (!term_find(m, r, commit, &term, error))
        return REMAINDER_FAILED;
    m->at = m->log->applied;
    return term == 0 || term == local_term(m->log, commit) ? REMAINDER_OK : diverged(error);
}

enum remainder_err remainder_find(struct remainder *m, struct repository *r, struct error *error)
{
    if (!end_find(m, r, error))
        return REMAINDER_FAILED;
    if (epoch_log_contradicts(m->end, local_term(m->log, m->end.index),
                              m->end.index <= m->log->commit))
        return diverged(error);
    m->at = m->end;
    return local_has(m->log, m->end) ? REMAINDER_OK : start_find(m, r, error);
}
