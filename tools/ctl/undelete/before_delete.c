#include "tools/ctl/undelete/before_delete.h"

#include <inttypes.h>

#include "base/escape.h"
#include "tools/ctl/kubernetes/object.h"

enum {
    VALUE_BYTES_MAX = 256 << 20, /* as in prefix.c */
    /* Base backups to search for an earlier deletion. Each costs a replay while the operator waits,
     * and most keys have no such deletion. */
    EARLIER_BASES_MAX = 2,
};

enum deletion_state { DELETION_NONE, DELETION_BEGUN, DELETION_UNKNOWN };

struct search {
    struct slice key;
    enum deletion_state state; /* of the key, before the change being visited */
    int64_t create_revision;   /* likewise */
    bool is_uncertain;         /* the deletion may have begun at another revision */
    bool has_gap;              /* after the deletion, so it may not be the latest */
    int64_t revision;          /* of the latest deletion found so far; 0: none */
    uint64_t wall_ms;
    size_t base; /* the base backup that precedes it, as an index into the catalog */
    int64_t deleted_create_revision; /* of the key that it deleted */
    int64_t earlier_revision;        /* of the deletion before that one; 0: none found */
    uint64_t earlier_wall_ms;
};

static enum deletion_state deletion_state_of(struct slice value)
{
    struct object object = object_read(value);
    if (object.format != OBJECT_READABLE)
        return DELETION_UNKNOWN;
    return object.is_terminating ? DELETION_BEGUN : DELETION_NONE;
}

static bool on_change(void *owner, const struct kv_record *change, const struct entry_header *entry,
                      struct slice payload)
{
    (void)payload;
    struct search *search = owner;
    if (!slice_equal(change->key, search->key))
        return true;
    enum deletion_state before = search->state;
    if (!change->tombstone)
        search->create_revision = change->create_revision;
    search->state = change->tombstone ? DELETION_BEGUN : deletion_state_of(change->value);
    if (search->state == DELETION_BEGUN && before != DELETION_BEGUN) {
        search->is_uncertain = before == DELETION_UNKNOWN;
        search->deleted_create_revision = search->create_revision;
        search->earlier_revision = search->revision;
        search->earlier_wall_ms = search->wall_ms;
        search->revision = change->mod.main;
        search->wall_ms = entry->wall_ms;
    }
    return true;
}

static bool state_read(struct search *search, struct replay *replay, struct ctl_error *ret_error)
{
    struct kv_view *view = replay_view(replay);
    struct kv_record record;
    struct arena arena;
    bool found;
    arena_init(&arena, VALUE_BYTES_MAX);
    bool ok = view != NULL && kv_view_get(view, search->key, replay_state(replay)->revision, true,
                                          &arena, &record, &found) == KV_OK;
    if (ok && found) {
        search->state = deletion_state_of(record.value);
        search->create_revision = record.create_revision;
    }
    kv_view_close(view);
    arena_done(&arena);
    return ok || ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
}

/* The replay pauses at the base backup, where the deletion may already have begun.
 */
static bool base_search(struct source *s, struct search *search, const struct plan *plan,
                        struct ctl_error *ret_error)
{
    const struct plan start = { .recovery_target = { .kind = RECOVERY_TARGET_ENTRY,
                                                     .index = plan->base->pos.index },
                                .base = plan->base };
    struct replay *replay = NULL;
    search->state = DELETION_NONE;
    bool ok =
        source_replay(s, &start, NULL, NULL, &replay, ret_error) &&
        state_read(search, replay, ret_error) &&
        source_replay_continue(s, replay, &plan->recovery_target, on_change, search, ret_error);
    replay_close(replay);
    return ok;
}

/* Adds older base backups once the search has reached the oldest, and adjusts its position. */
static bool bases_refill(struct source *s, size_t *position, struct ctl_error *ret_error)
{
    size_t count = s->catalog.base_count;
    struct catalog_horizon horizon = CATALOG_NEWEST;
    horizon.spare = 2 * count + 30;
    bool ok = *position > 1 || (source_extend(s, horizon, ret_error) &&
                                (catalog_inherit(&s->catalog) ||
                                 ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message)));
    *position += s->catalog.base_count - count;
    return ok;
}

static void gap_warn(const struct source *s)
{
    if (s->replayed.is_broken)
        fprintf(s->ctl->errors, "Warning: a later deletion may be missing: %s\n", s->error.message);
    else
        fprintf(s->ctl->errors,
                "Warning: a later deletion may be missing: the log ends before the next base "
                "backup; everything before that can be restored: --revision %" PRId64 "\n",
                s->replayed_revision);
}

/* Replays the log after each base backup of the history, newest first, until a deletion is found.
 */
static bool history_search(struct source *s, struct search *search, struct ctl_error *ret_error)
{
    struct recovery_target until = { .kind = RECOVERY_TARGET_LATEST };
    const struct catalog *c = &s->catalog;
    for (size_t i = c->base_count; i > 0 && search->revision == 0; i--) {
        if (!bases_refill(s, &i, ret_error))
            return false;
        const struct plan plan = { .recovery_target = until, .base = &c->bases[i - 1] };
        search->base = i - 1;
        s->replayed.is_broken = false;
        if (!base_search(s, search, &plan, ret_error) && !s->replayed.is_broken)
            return false;
        if ((s->replayed.is_broken || s->replayed_index < until.index) && !source_gap_is_empty(s)) {
            gap_warn(s);
            search->has_gap = true;
        }
        until = (struct recovery_target){ .kind = RECOVERY_TARGET_ENTRY,
                                          .index = c->bases[i - 1].pos.index };
    }
    return true;
}

/* Looks for a deletion before the key was created, starting at the last base backup that lacks the
 * key. The log after search->base has already been searched. */
static void earlier_search(struct source *s, struct search *search)
{
    const struct base *bases = s->catalog.bases;
    size_t end = search->base + 1;
    while (end > 0 && bases[end - 1].revision >= search->deleted_create_revision)
        end--;
    for (size_t i = end; i > 0 && end - i < EARLIER_BASES_MAX && search->earlier_revision == 0;
         i--) {
        if (i - 1 == search->base)
            continue;
        const struct plan plan = { .recovery_target = { .kind = RECOVERY_TARGET_ENTRY,
                                                        .index = bases[i].pos.index },
                                   .base = &bases[i - 1] };
        struct search earlier = { .key = search->key };
        struct ctl_error error;
        if (!base_search(s, &earlier, &plan, &error))
            fprintf(s->ctl->errors, "Warning: cannot check for an earlier deletion: %s\n",
                    error.cause.message);
        search->earlier_revision = earlier.revision;
        search->earlier_wall_ms = earlier.wall_ms;
    }
}

static bool not_found_fail(const struct source *s, struct slice key, struct ctl_error *ret_error)
{
    size_t parent_size = key.size;
    while (parent_size > 0 && key.data[parent_size - 1] != '/')
        parent_size--;
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the archive contains no deletion of %s since revision %" PRId64
                    "; to see what was deleted, run `holdfastctl blame %s --repository URL`",
                    TERMINAL_BYTES(key), s->catalog.bases[0].revision,
                    SHELL_BYTES(slice_of(key.data, parent_size)));
}

bool before_delete(struct source *s, struct slice key, struct recovery_target *ret_target,
                   struct ctl_error *ret_error)
{
    struct search search = { .key = key };
    if (!history_search(s, &search, ret_error))
        return false;
    if (search.revision == 0)
        return not_found_fail(s, key, ret_error);
    if (search.is_uncertain)
        return ctl_fail(
            ret_error, CTL_EXIT_ERROR,
            "the value is encrypted by the API server or in an unknown format, so it is unknown "
            "when its deletion began; if it had no finalizers, pass --revision %" PRId64,
            search.revision - 1);
    char time[TIME_SPEC_TEXT_BYTES];
    fprintf(s->ctl->out, "Deleted   at revision %" PRId64 ", %s\n", search.revision,
            time_spec_format(search.wall_ms, time));
    earlier_search(s, &search);
    if (search.earlier_revision > 0)
        fprintf(s->ctl->errors,
                "Warning: it was also deleted earlier, at %s; to undo that deletion instead, pass "
                "--revision %" PRId64 "\n",
                time_spec_format(search.earlier_wall_ms, time), search.earlier_revision - 1);
    /* The objects of an earlier deletion would take the names of those that the operator wants. */
    if (search.has_gap)
        return ctl_fail(
            ret_error, CTL_EXIT_ERROR,
            "a gap in the archive may hide a later deletion: choose a recovery target "
            "before that one or, if this is the right deletion, pass --revision %" PRId64,
            search.revision - 1);
    *ret_target = (struct recovery_target){ .kind = RECOVERY_TARGET_REVISION,
                                            .revision = search.revision - 1 };
    return true;
}
