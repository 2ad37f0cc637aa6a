#include "tools/ctl/backup/source.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/time.h>

#include "backup/format/hidden.h"
#include "backup/format/meta.h"
#include "backup/format/retention.h"
#include "backup/format/verification.h"
#include "backup/restore/fallback.h"
#include "backup/restore/snapshot_restore.h"
#include "backup/restore/time_spec.h"
#include "backup/restore/trust.h"
#include "base/duration.h"
#include "base/number.h"
#include "rpc/loop/loop.h"
#include "tools/ctl/backup/time_note.h"

const struct flag source_repository_flag =
    FLAG("repository", FLAG_TEXT, "", "repository URL, as in holdfastd --backup-repository");
const struct flag source_repository_time_flag =
    FLAG("repository-time", FLAG_TEXT, "", "read a versioned S3 bucket as it was at this time");
const struct flag source_timeout_flag =
    FLAG("repository-timeout", FLAG_DURATION, "5m",
         "how long to wait for a repository that is unavailable or throttles", .max = UINT64_MAX);
const struct flag source_cluster_flag =
    FLAG("cluster", FLAG_TEXT, "", "cluster ID, if the repository holds several clusters");
const struct flag source_timeline_flag =
    FLAG("timeline", FLAG_TEXT, "", "timeline to read instead of the current one");
const struct flag source_keys_flag =
    FLAG("keys", FLAG_TEXT, "", "backup key file, or - for standard input");
const struct flag source_allow_unverified_flag =
    FLAG("allow-unverified", FLAG_BOOL, "false",
         "read the backup without verifying signatures; forgery goes undetected");
const struct flag source_window_flag =
    FLAG("window", FLAG_DURATION, "336h", "point-in-time recovery window", .max = UINT64_MAX);

static bool fail(const struct source *s, struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
}

static bool loop_create(struct source *s, struct ctl_error *ret_error)
{
    const struct loop_options options = loop_options_offline(REDO_HANDLES_MAX);
    return loop_open(&s->loop, &options, &s->error) == LOOP_OK ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot create an event loop: %s", s->error.message);
}

static bool handles_rewind(struct source *s, struct ctl_error *ret_error)
{
    const char *text = ctl_flag_text(&s->ctl->args, &source_repository_time_flag);
    uint64_t wall_ms;
    if (!ctl_flag_is_given(&s->ctl->args, &source_repository_time_flag))
        return true;
    if (!time_spec_parse(text, source_now_ms(), &wall_ms) || wall_ms == 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "invalid --repository-time \"%.100s\": use RFC 3339 or a duration such as "
                        "\"1h ago\"",
                        text);
    time_note_print(s->ctl, text, wall_ms);
    for (size_t i = 0; i < REDO_HANDLES_MAX; i++)
        if (repository_rewind(s->handles[i], wall_ms) != REPOSITORY_OK)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--repository-time: %s",
                            repository_error(s->handles[i]));
    return true;
}

/* Runs on a worker's thread, so it leaves the progress bar's state alone, and overwrites its line.
 */
static void on_wait(void *owner, const char *why, uint64_t left_ms)
{
    const struct source *s = owner;
    char left[DURATION_TEXT_BYTES];
    duration_format(left, (left_ms + 999) / 1000 * 1'000'000'000);
    fprintf(s->ctl->errors, "%sWaiting up to %s for the repository: %s\n",
            s->progress.is_shown ? "\r\x1b[K" : "", left, why);
    fflush(s->ctl->errors);
}

bool source_open(struct source *s, struct ctl *ctl, struct ctl_error *ret_error)
{
    *s = (struct source){ .ctl = ctl };
    ctl_progress_init(&s->progress);
    const char *url = ctl_flag_text(&ctl->args, &source_repository_flag);
    if (url[0] == '\0')
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--repository is required: use --context, or the URL from holdfastd's "
                        "--backup-repository");
    if (!loop_create(s, ret_error))
        return false;
    const char *keys = ctl_flag_text(&ctl->args, &source_keys_flag);
    if ((keys[0] != '\0' && !keys_read(&s->keys, keys, &s->error)) ||
        !worker_pool_handles_open(s->handles, repository_open, url,
                                  keys[0] != '\0' ? &s->keys : NULL, &s->error))
        return fail(s, ret_error);
    s->repository = s->handles[0];
    s->patience.limit_ms = ctl_flag_ms(&ctl->args, &source_timeout_flag);
    s->patience.on_wait = on_wait;
    s->patience.owner = s;
    patience_set(s->handles, REDO_HANDLES_MAX, &s->patience);
    if (!handles_rewind(s, ret_error))
        return false;
    if (!ctl_flag_bool(&ctl->args, &source_allow_unverified_flag) &&
        !trust_check(s->repository, &s->error))
        return fail(s, ret_error);
    if (!keys_can_verify(&s->keys))
        fputs("Warning: signatures are not checked: anyone who can write to the repository may "
              "have forged this backup\n",
              ctl->errors);
    if (catalog_open(&s->catalog, s->repository, ctl_flag_text(&ctl->args, &source_cluster_flag),
                     ctl_flag_text(&ctl->args, &source_timeline_flag), &s->error))
        return true;
    if (!repository_had_outage(s->repository))
        hidden_explain(s->repository, &s->error);
    return fail(s, ret_error);
}

bool source_extend(struct source *s, struct catalog_horizon horizon, struct ctl_error *ret_error)
{
    return catalog_extend(&s->catalog, horizon) || fail(s, ret_error);
}

/* Leaves *window_ms unchanged unless `backup prune` has recorded a window that can be read. */
static bool pruned_window_read(const struct source *s, uint64_t *window_ms,
                               struct ctl_error *ret_error)
{
    const struct base *newest = &s->catalog.bases[s->catalog.base_count - 1];
    enum repository_err err = meta_read(s->repository, &newest->timeline, META_WINDOW, window_ms);
    return err == REPOSITORY_OK || err == REPOSITORY_E_COLD ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", repository_error(s->repository));
}

bool source_extend_recent(struct source *s, uint64_t window_ms, uint64_t *ret_old_index,
                          struct ctl_error *ret_error)
{
    uint64_t pruned_ms = 0;
    return pruned_window_read(s, &pruned_ms, ret_error) &&
           (verify_horizon_load(&s->catalog, max_u64(window_ms, pruned_ms), source_now_ms(),
                                ret_old_index) ||
            fail(s, ret_error));
}

bool source_expected_window(const struct source *s, uint64_t *ret_window_ms,
                            struct ctl_error *ret_error)
{
    uint64_t pruned_ms = UINT64_MAX;
    bool ok = pruned_window_read(s, &pruned_ms, ret_error);
    *ret_window_ms = min_u64(pruned_ms, RETENTION_DEFAULT.window_ms);
    return ok;
}

bool source_had_outage(const struct source *s)
{
    for (size_t i = 0; i < REDO_HANDLES_MAX; i++)
        if (repository_had_outage(s->handles[i]))
            return true;
    return false;
}

static void fallback_warn(struct source *s)
{
    if (error_is_set(&s->catalog.fallback))
        fprintf(s->ctl->errors, "Warning: %s\n", s->catalog.fallback.message);
    error_clear(&s->catalog.fallback);
}

void source_close(struct source *s)
{
    fallback_warn(s);
    catalog_done(&s->catalog);
    loop_close(s->loop);
    worker_pool_handles_close(s->handles);
    if (s->scratch[0] != '\0')
        directory_remove(s->scratch);
}

/* No key has changed if the revisions differ only by the bumps that begin timelines. */
bool source_gap_is_empty(const struct source *s)
{
    const struct catalog *c = &s->catalog;
    const struct base *next = source_next_base(s);
    bool spans_fork = false;
    for (size_t i = 0; next && i < c->ancestor_count; i++)
        spans_fork |= s->replayed_index <= c->ancestors[i].child.begin_index &&
                      c->ancestors[i].last.index < next->pos.index;
    return spans_fork &&
           (next->revision - s->replayed_revision) % (int64_t)SUCCESSION_REVISION_BUMP == 0;
}

const struct base *source_next_base(const struct source *s)
{
    const struct catalog *c = &s->catalog;
    for (size_t i = 0; i < c->base_count; i++)
        if (c->bases[i].pos.index > s->replayed_index)
            return &c->bases[i];
    return nullptr;
}

bool source_cluster_check(const struct source *s, const Etcdserverpb__ResponseHeader *header,
                          struct ctl_error *ret_error)
{
    uint64_t id = header != NULL ? header->cluster_id : 0;
    return (header != NULL && id == s->catalog.timeline.id.cluster_id) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the archive belongs to cluster %016" PRIx64 ", but cluster %016" PRIx64
                    " responded: point --endpoints at a member of the archived cluster",
                    s->catalog.timeline.id.cluster_id, id);
}

struct worker_pool source_worker_pool(const struct source *s)
{
    return (struct worker_pool){ .loop = s->loop,
                                 .handles = s->handles,
                                 .handle_count = REDO_HANDLES_MAX };
}

_Static_assert((int)REDO_HANDLES_MAX == (int)WORKER_POOL_HANDLES_MAX, "");

/* ---- recovery targets ---- */

uint64_t source_now_ms(void)
{
    struct timeval now;
    return gettimeofday(&now, NULL) == 0
               ? (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_usec / 1000
               : 0;
}

bool source_recovery_target(const char *text, struct recovery_target *ret_target,
                            struct ctl_error *ret_error)
{
    struct error error;
    return recovery_target_parse(text, source_now_ms(), ret_target, &error) ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s", error.message);
}

static void on_warning(void *owner, const char *text)
{
    fprintf(owner, "Warning: %s\n", text);
}

void source_fence_warn(const struct source *s)
{
    on_warning(s->ctl->errors,
               "the cluster was fenced at this point, so its successor may have later writes");
}

void source_plan_warn(const struct source *s, const struct plan *plan)
{
    plan_warn(&s->catalog, plan, on_warning, s->ctl->errors);
}

void source_window_print(struct output *o, const struct verify_result *result)
{
    char from[TIME_SPEC_TEXT_BYTES], to[TIME_SPEC_TEXT_BYTES];
    output_time(o, "recoverable_from", result->since_ms);
    output_time(o, "latest_restore_point", result->until_ms);
    output_time(o, "ambiguous_from", result->ambiguous_to_ms > 0 ? result->ambiguous_from_ms : 0);
    output_time(o, "ambiguous_to", result->ambiguous_to_ms);
    if (result->ambiguous_to_ms > 0)
        output_line(
            o,
            "Clock     a leader's clock was wrong: times from %s to %s may be ambiguous,\n"
            "          including any shown above; restore to those points with --revision\n",
            time_spec_format(result->ambiguous_from_ms, from),
            time_spec_format(result->ambiguous_to_ms, to));
}

void source_unchecked_print(const struct source *s, struct output *o,
                            const struct verify_result *result)
{
    char time[TIME_SPEC_TEXT_BYTES];
    const struct catalog *c = &s->catalog;
    if (c->is_partial)
        output_line(
            o, "Omitted   any history before %s; `backup verify` without --days reads it all\n",
            time_spec_format(c->bases[0].wall_ms, time));
    if (result->cold_index > 0)
        output_line(o, "Omitted   files in cold storage, outside the retention window\n");
    if (result->points_unchecked > 0)
        output_line(o, "Omitted   the check of %zu old restore points\n", result->points_unchecked);
    output_time(o, "unchecked_before", c->is_partial ? c->bases[0].wall_ms : 0);
    output_bool(o, "has_cold_files", result->cold_index > 0);
    output_uint(o, "restore_points_unchecked", result->points_unchecked);
}

void source_record_verification(const struct source *s, uint64_t restore_ms)
{
    if (!repository_is_rewound(s->repository) &&
        verification_put(s->repository, &s->catalog.timeline.id, source_now_ms(), restore_ms) !=
            REPOSITORY_OK)
        fprintf(s->ctl->errors, "Warning: cannot write the verification record: %s\n",
                repository_error(s->repository));
}

/* ---- replays ---- */

bool source_scratch_make(struct source *s, struct ctl_error *ret_error)
{
    const char *parent = getenv("TMPDIR");
    if (s->scratch[0] != '\0')
        directory_remove(s->scratch); /* left by the previous replay */
    int size = snprintf(s->scratch, sizeof s->scratch, "%s/holdfast-XXXXXX",
                        parent != NULL && parent[0] != '\0' ? parent : "/tmp");
    if (size > 0 && (size_t)size < sizeof s->scratch && mkdtemp(s->scratch) != NULL)
        return true;
    ctl_fail(ret_error, CTL_EXIT_IO, "cannot create %s: %s; set TMPDIR to another directory",
             s->scratch, strerror(errno));
    s->scratch[0] = '\0';
    return false;
}

static void on_base_progress(void *owner, uint64_t bytes, uint64_t total)
{
    struct source *s = owner;
    ctl_progress_show(&s->progress, "base backup", bytes, total);
}

struct listener {
    struct source *source;
    redo_change_fn *on_change;
    void *owner;
};

static void on_log_progress(void *owner, uint64_t bytes)
{
    struct listener *listener = owner;
    ctl_progress_show(&listener->source->progress, "log", bytes, listener->source->log_bytes);
}

static bool on_change(void *owner, const struct kv_record *change, const struct entry_header *entry,
                      struct slice payload)
{
    struct listener *listener = owner;
    return listener->on_change(listener->owner, change, entry, payload);
}

bool source_replay_continue(struct source *s, struct replay *replay,
                            const struct recovery_target *recovery_target, redo_change_fn *listen,
                            void *owner, struct ctl_error *ret_error)
{
    struct listener listener = { s, listen, owner };
    const struct redo_options options = {
        .with_uncommitted = s->with_uncommitted,
        .catalog = &s->catalog,
        .handles = s->handles,
        .handle_count = REDO_HANDLES_MAX,
        .loop = s->loop,
        .recovery_target = *recovery_target,
        .progress = on_log_progress,
        .on_change = listen != NULL ? on_change : NULL,
        .owner = &listener,
    };
    bool ok = redo_run(replay, &options, &s->replayed, &s->error);
    s->replayed_index = replay_state(replay)->applied.index;
    s->replayed_revision = replay_state(replay)->revision;
    ctl_progress_end(&s->progress);
    return ok || fail(s, ret_error);
}

bool source_replay(struct source *s, const struct plan *plan, redo_change_fn *listen, void *owner,
                   struct replay **ret_replay, struct ctl_error *ret_error)
{
    if (!source_scratch_make(s, ret_error))
        return false;
    const struct replay_options options = {
        .loop = s->loop,
        .repository = s->repository,
        .dir = s->scratch,
        .base = plan->base,
        .reserves_space = true,
        .progress = on_base_progress,
        .owner = s,
    };
    const struct redo_options redo = { .catalog = &s->catalog,
                                       .handles = s->handles,
                                       .handle_count = REDO_HANDLES_MAX,
                                       .loop = s->loop,
                                       .recovery_target = plan->recovery_target };
    struct replay *replay;
    s->log_bytes = plan->log_bytes;
    if (!fallback_open(&replay, &options, &redo, &s->error)) {
        ctl_progress_end(&s->progress);
        return fail(s, ret_error);
    }
    if (!source_replay_continue(s, replay, &plan->recovery_target, listen, owner, ret_error)) {
        replay_close(replay);
        return false;
    }
    *ret_replay = replay;
    return true;
}
