#include "tools/ctl/backup/prefix.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "backup/restore/recovery.h"
#include "base/arena.h"
#include "base/assert.h"
#include "base/escape.h"
#include "base/map.h"
#include "client/methods.h"
#include "tools/ctl/backup/lock_key.h"
#include "tools/ctl/backup/target.h"
#include "tools/ctl/cli/pager.h"
#include "tools/ctl/cli/text.h"

const struct flag restore_prefix_flag =
    FLAG("prefix", FLAG_TEXT, "", "restore the keys with this prefix into the running cluster");
const struct flag restore_into_flag =
    FLAG("into", FLAG_LIST, "", "endpoints of that cluster, in place of --endpoints");
const struct flag restore_dry_run_flag =
    FLAG("dry-run", FLAG_BOOL, "false", "print what would change, without changing anything");
const struct flag restore_overwrite_flag =
    FLAG("overwrite", FLAG_BOOL, "false", "also restore keys whose value has changed");
const struct flag restore_detach_leases_flag =
    FLAG("detach-leases", FLAG_BOOL, "false",
         "restore keys whose lease has ended, without a lease; they will never expire");

enum {
    ARENA_BYTES_MAX = 256 << 20,
    ARCHIVE_WAIT_MS = 10000, /* ten times the usual lag */
    ARCHIVE_POLL_MS = 200,
    PAGE_KEYS = 4096,
};

struct prefix {
    struct source *source;
    struct revert_writer writer;
    struct slice prefix;
    struct revert_cluster start; /* when the command began */
    struct map existing;         /* the hashes of the keys that existed then */
    bool is_dry;
    bool overwrites;
    bool detaches_leases;
    struct kv_view *view;
    struct kv_cursor *cursor;
    struct arena arena; /* for the cursor */
    struct arena batch_arena;
    struct revert_item items[REVERT_BATCH_KEYS];
    size_t count;
    struct {
        uint64_t keys;
        uint64_t same;
        uint64_t missing;
        uint64_t changed;
        uint64_t leased;   /* their lease has ended */
        uint64_t attached; /* they have been given another since */
        uint64_t locks;
        uint64_t written;
        uint64_t conflicts; /* modified concurrently by a client */
    } tally;
};

/* ---- reading the archive ---- */

static bool is_within(const struct prefix *p, struct slice key)
{
    return slice_has_prefix(key, p->prefix);
}

/* Adds a copy of the record to the batch, since advancing the cursor invalidates the original. */
static bool item_add(struct prefix *p, struct kv_record *record, struct ctl_error *ret_error)
{
    if (kv_cursor_value(p->cursor, &p->batch_arena, record) != KV_OK ||
        !arena_copy(&p->batch_arena, record->key, &record->key) ||
        !arena_copy(&p->batch_arena, record->value, &record->value))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
    p->items[p->count++] =
        (struct revert_item){ .key = record->key, .value = record->value, .lease = record->lease };
    return true;
}

/* Collects the next batch of keys. Sets *ret_end at the end of the prefix. */
static bool batch_gather(struct prefix *p, bool *ret_end, struct ctl_error *ret_error)
{
    size_t bytes = 0;
    p->count = 0;
    arena_reset(&p->batch_arena);
    while (p->count < REVERT_BATCH_KEYS && bytes < REVERT_BATCH_BYTES) {
        struct kv_record record;
        bool found;
        if (kv_cursor_next(p->cursor, &record, &found) != KV_OK)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
        *ret_end = !found || !is_within(p, record.key);
        if (*ret_end)
            return true;
        p->tally.keys++;
        if (!item_add(p, &record, ret_error))
            return false;
        bytes += record.key.size + record.value.size;
    }
    return true;
}

/* ---- the restore ---- */

/* Notes which keys exist, to tell later which ones clients have deleted since. Each page is read at
 * the latest revision, because an earlier one may be compacted at any time. */
static bool existing_read(struct prefix *p, struct ctl_error *ret_error)
{
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    uint8_t *end = arena_alloc(&p->arena, p->prefix.size + 1);
    if (end == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    request.key = pb_of_slice(p->prefix.size > 0 ? p->prefix : slice_of("", 1));
    request.range_end = pb_of_slice(ctl_prefix_end(p->prefix, end));
    request.keys_only = true;
    request.limit = PAGE_KEYS;
    for (;;) {
        CTL_ARENA(arena);
        const Etcdserverpb__RangeResponse *page =
            ctl_ask(p->writer.client, &client_kv_range, &request.base, &arena, ret_error);
        struct slice key = {};
        if (page == NULL)
            return false;
        for (size_t i = 0; i < page->n_kvs; i++) {
            key = slice_of_pb(page->kvs[i]->key);
            if (!map_put(&p->existing, map_key_of(&p->existing, key), p))
                return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
        }
        if (!page->more || page->n_kvs == 0)
            return true;
        arena_reset(&p->batch_arena);
        uint8_t *next = arena_zalloc(&p->batch_arena, key.size + 1);
        if (next == NULL)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
        slice_copy(next, key);
        request.key = pb_of_slice(slice_of(next, key.size + 1));
    }
}

/* Returns whether the item's lease, or that of the live key, rules out its restore. */
static bool lease_judge(struct prefix *p, struct revert_item *item, bool has_ended)
{
    bool is_lock = lock_key_is(item->key, item->lease);
    if (has_ended && (is_lock || !p->detaches_leases)) {
        p->tally.leased++;
    } else if (is_lock) {
        p->tally.locks++;
        output_line(p->source->ctl->result, "Lock      %s\n", TERMINAL_BYTES(item->key));
    } else if (item->live_lease != 0 && item->live_lease != item->lease && p->overwrites &&
               !p->detaches_leases) {
        p->tally.attached++;
    } else {
        item->lease = has_ended ? 0 : item->lease;
        return false;
    }
    return true;
}

static void item_judge(struct prefix *p, struct revert_item *item, bool has_lease_ended)
{
    FILE *out = p->source->ctl->out;
    bool is_missing = item->live_revision == 0;
    if (item->is_same) {
        p->tally.same++;
        return;
    }
    if (lease_judge(p, item, has_lease_ended))
        return;
    if (is_missing ? map_get(&p->existing, map_key_of(&p->existing, item->key)) != NULL
                   : item->live_revision > p->start.revision) {
        p->tally.conflicts++;
        return;
    }
    p->tally.missing += is_missing;
    p->tally.changed += !is_missing;
    item->is_wanted = !p->is_dry && (is_missing || p->overwrites);
    if (!p->is_dry)
        return;
    fputs(is_missing ? "missing   " : "changed   ", out);
    text_print_safe(out, item->key);
    fputc('\n', out);
}

static bool batch_restore(struct prefix *p, struct ctl_error *ret_error)
{
    if (!revert_read(p->writer.client, p->items, p->count, ret_error))
        return false;
    for (struct revert_item *item = p->items; item < p->items + p->count; item++) {
        bool has_ended = false, is_detached = item->lease != 0 && item->live_lease == 0;
        if (item->lease != 0 && (!item->is_same || is_detached) &&
            !revert_lease_read(p->writer.client, item->lease, &has_ended, ret_error))
            return false;
        item->is_same &= !is_detached || has_ended;
        item_judge(p, item, has_ended);
    }
    bool ok = revert_write(&p->writer, p->items, p->count, ret_error);
    for (size_t i = 0; i < p->count; i++) {
        p->tally.leased += p->items[i].has_expired;
        p->tally.written += p->items[i].put_revision != 0;
        p->tally.conflicts += ok && p->items[i].is_wanted && p->items[i].put_revision == 0;
    }
    return ok;
}

static bool keys_restore(struct prefix *p, struct ctl_error *ret_error)
{
    for (bool is_end = false; !is_end;)
        if (!batch_gather(p, &is_end, ret_error) || !batch_restore(p, ret_error))
            return false;
    return true;
}

/* In a dry run, returns how many keys would be restored. */
static uint64_t restored_count(const struct prefix *p)
{
    return p->is_dry ? p->tally.missing + (p->overwrites ? p->tally.changed : 0) : p->tally.written;
}

static void tally_output(const struct prefix *p, int64_t revision)
{
    struct output *o = p->source->ctl->result;
    output_int(o, "revision", revision);
    output_uint(o, "keys", p->tally.keys);
    output_uint(o, "keys_restored", restored_count(p));
    output_uint(o, "keys_missing", p->tally.missing);
    output_uint(o, "keys_changed", p->tally.changed);
    output_uint(o, "keys_same", p->tally.same);
    output_uint(o, "keys_leased", p->tally.leased + p->tally.attached);
    output_uint(o, "keys_of_locks", p->tally.locks);
    output_uint(o, "keys_in_conflict", p->tally.conflicts);
}

static void summary_print(const struct prefix *p)
{
    FILE *out = p->source->ctl->out;
    fprintf(out, "%s %" PRIu64 " of %" PRIu64 " keys\n", p->is_dry ? "Would put" : "Restored ",
            restored_count(p), p->tally.keys);
    if (p->tally.same > 0)
        fprintf(out, "          %" PRIu64 " already have the same value\n", p->tally.same);
    if (p->tally.changed > 0 && !p->overwrites)
        fprintf(out,
                "          %" PRIu64
                " have a different value or lease and were skipped (use --overwrite to replace "
                "them)\n",
                p->tally.changed);
    if (p->tally.leased > 0)
        fprintf(out,
                "          %" PRIu64 " had a lease that has ended, and were skipped (use "
                "--detach-leases to restore them without expiry)\n",
                p->tally.leased);
    if (p->tally.attached > 0)
        fprintf(out,
                "          %" PRIu64
                " now have another lease, and were skipped (use --detach-leases to "
                "replace them anyway)\n",
                p->tally.attached);
    if (p->tally.locks > 0)
        fprintf(out, "          %" PRIu64 " were locks. " LOCK_KEY_WARNING "\n", p->tally.locks);
    if (p->tally.conflicts > 0)
        fprintf(out,
                "          %" PRIu64 " were modified concurrently by a client and were skipped\n",
                p->tally.conflicts);
}

bool prefix_into_apply(struct ctl_args *args, struct ctl_error *ret_error)
{
    if (!ctl_flag_is_given(args, &restore_into_flag))
        return true;
    if (ctl_flag_is_given(args, &ctl_socket_flag))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--socket already names the cluster: omit --into");
    ctl_flag_copy(args, &ctl_endpoints_flag, &restore_into_flag);
    return ctl_endpoints_set(args, ctl_flag_slice(args, &restore_into_flag), ret_error);
}

bool prefix_connect(struct ctl *ctl, struct client **ret_client, struct ctl_error *ret_error)
{
    return ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, ret_client,
                           ret_error);
}

/* An empty prefix means a mistyped one, or a recovery target after the deletion. */
static bool keys_check(const struct prefix *p, int64_t revision, struct ctl_error *ret_error)
{
    return p->tally.keys > 0 ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "no key has the prefix \"%.*s\" at revision %" PRId64
                    "; check --prefix, and %s",
                    (int)p->prefix.size, (const char *)p->prefix.data, revision,
                    target_is_given(p->source->ctl)
                        ? "that the recovery target is a point at which the keys existed"
                        : "add a recovery target, or use `holdfastctl undo`");
}

static bool restore(struct prefix *p, struct replay *replay, struct ctl_error *ret_error)
{
    const struct kv_range range = { .start = p->prefix,
                                    .end_is_open = true,
                                    .revision = replay_state(replay)->revision };
    p->view = replay_view(replay);
    if (p->view == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", p->source->error.message);
    bool ok = kv_cursor_open(p->view, &range, &p->arena, &p->cursor) == KV_OK ||
              ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
    ok = ok && keys_restore(p, ret_error) && keys_check(p, range.revision, ret_error);
    kv_cursor_close(p->cursor);
    kv_view_close(p->view);
    tally_output(p, range.revision); /* also after a failure, which may have restored some keys */
    if (ok)
        summary_print(p);
    return ok;
}

static bool fence_check(struct source *s, const struct plan *plan, const struct replay *replay,
                        struct ctl_error *ret_error)
{
    const struct succession *replayed = replay_succession(replay);
    if (!recovery_check_fence(&s->catalog, &plan->recovery_target, replayed, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    if (replayed->fence.index != 0)
        source_fence_warn(s);
    return true;
}

bool prefix_replay(struct source *s, const struct plan *plan, struct replay **ret_replay,
                   struct ctl_error *ret_error)
{
    if (!source_replay(s, plan, NULL, NULL, ret_replay, ret_error))
        return false;
    if (fence_check(s, plan, *ret_replay, ret_error))
        return true;
    replay_close(*ret_replay);
    return false;
}

bool prefix_await_revision(struct source *s, int64_t revision, struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + ARCHIVE_WAIT_MS;
    /* The revision is 0 if the archive does not say. */
    for (int64_t end; (end = catalog_end(&s->catalog).revision) > 0 && end < revision;) {
        if (clock_now_ms() >= end_ms)
            return ctl_fail(ret_error, CTL_EXIT_ERROR,
                            "the archive ends at revision %" PRId64
                            ", but the cluster is at %" PRId64
                            ", so the last deletion may be missing; check that the leader is "
                            "archiving (/readyz?verbose)",
                            end, revision);
        clock_sleep_ms(ARCHIVE_POLL_MS);
        catalog_done(&s->catalog);
        if (!catalog_open(&s->catalog, s->repository,
                          ctl_flag_text(&s->ctl->args, &source_cluster_flag), "", &s->error))
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    }
    return true;
}

bool prefix_await_archive(struct source *s, struct ctl_error *ret_error)
{
    if (s->catalog.is_chosen)
        return true;
    struct client *client = NULL;
    struct revert_cluster live;
    bool ok = prefix_connect(s->ctl, &client, ret_error) &&
              revert_cluster_read(client, &live, ret_error) &&
              (live.id != s->catalog.timeline.id.cluster_id ||
               prefix_await_revision(s, live.revision, ret_error));
    client_close(client);
    return ok;
}

bool prefix_restore(struct source *s, const struct plan *plan, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &s->ctl->args;
    struct hash_seed seed;
    if (getrandom(&seed, sizeof seed, 0) != sizeof seed)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot get random bytes");
    struct prefix *p = calloc(1, sizeof *p);
    struct replay *replay;
    if (p == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    p->source = s;
    p->prefix = ctl_flag_slice(args, &restore_prefix_flag);
    p->is_dry = ctl_flag_bool(args, &restore_dry_run_flag);
    p->overwrites = ctl_flag_bool(args, &restore_overwrite_flag);
    p->detaches_leases = ctl_flag_bool(args, &restore_detach_leases_flag);
    map_init(&p->existing, seed, SIZE_MAX);
    arena_init(&p->arena, ARENA_BYTES_MAX);
    arena_init(&p->batch_arena, ARENA_BYTES_MAX);
    bool ok = prefix_connect(s->ctl, &p->writer.client, ret_error) &&
              revert_cluster_read(p->writer.client, &p->start, ret_error) &&
              existing_read(p, ret_error);
    if (ok && (ok = prefix_replay(s, plan, &replay, ret_error))) {
        ok = restore(p, replay, ret_error);
        replay_close(replay);
    }
    client_close(p->writer.client);
    map_done(&p->existing);
    arena_done(&p->arena);
    arena_done(&p->batch_arena);
    free(p);
    return ok;
}
