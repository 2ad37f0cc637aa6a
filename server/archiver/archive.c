/* Archiving: how the leader keeps a restorable copy of the cluster in a repository.
 *
 * As in PostgreSQL, an archive consists of base backups and the log that follows them. Both belong
 * to a timeline, which is one branch of the cluster's history; a restore or a promotion starts
 * another. Clients never wait for an upload, so the archive lags by about a second. Each step below
 * is a state machine that archive_turn_end advances, and steps 3 to 5 overlap.
 *
 *   1. The leader reads the newest timeline record, and appends one if its cluster has none yet
 *      (chain.c). It repeats that check every few seconds, and writes heartbeats to show that it is
 *      alive. If another cluster has superseded this one, it raises the fence, which stops writes.
 *   2. In each new term, it finds the end of the archived log, and checks that its own log contains
 *      it (scan.c, ship.c).
 *   3. It uploads committed entries in segments of one second or 1 MiB (ship.c, appender.h), and
 *      packs older segments into bundles (bundler.c).
 *   4. It records its progress in a replication slot, through Raft (slot_turn,
 *      state/machine/slot.h). Every member retains the log after the slot, so any of them can
 *      continue as the next leader.
 *   5. It uploads a base backup at the start of a timeline, and then periodically (upload.c).
 *   6. At shutdown, each member waits, up to a time limit, until the archive has everything that it
 *      has applied (drain.c).
 *
 * Each upload is its own point of no return. A segment is named after its first index, and stored
 * only if that name is free, so a deposed leader cannot overwrite its successor's. A base backup
 * counts once its manifest, which is written last, exists.
 *
 * A crash between steps 3 and 4 leaves a segment that the slot does not cover. The next leader
 * finds the name taken, compares the segment with its log, and continues after it. A crash during
 * step 5 leaves files without a manifest, which no restore uses.
 *
 * If the repository fails, uploads are retried, and leadership moves to a member that can reach it,
 * if there is one (handover.c). The retained log is bounded, though. Once unarchived entries have
 * been trimmed, archiving resumes with a new base backup, and no point in the gap can be
 * restored. */
#include "server/archiver/archive.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/number.h"
#include "server/archiver/internal.h"

enum { RETRY_MS_MIN = 250, RETRY_MS_MAX = 5000 };

const struct replication_slot *archive_slot(const struct archive *a)
{
    return replication_slot_find(node_repl_slots(a->options.node), a->options.slot);
}

uint64_t archive_leader_term(const struct archive *a)
{
    const struct node_status status = node_status(a->options.node);
    return node_leads(a->options.node) && !status.new_cluster_due ? status.raft.term : 0;
}

/* Until one of them skips some (epoch.h), two copies of a cluster go through the same terms, so the
 * revision is compared too. */
bool archive_log_lacks(const struct archive *a, struct raft_pos pos, int64_t revision)
{
    const struct node *node = a->options.node;
    struct node_digest digest;
    return pos.index > node_status(node).last_index || node_log_contradicts(node, pos) ||
           (revision != 0 && node_digest_at(node, pos.index, &digest) &&
            digest.revision != revision);
}

/* ---- the slot ---- */

static void on_slot_moved(struct request *request)
{
    struct archive *a = LIST_ENTRY(request, struct archive, slot_request);
    a->slot_in_flight = false; /* after a failure, the next turn retries */
}

bool archive_slot_lags(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    const struct replication_slot *wanted = &a->wanted;
    return slot && !slot->has_ended && strcmp(slot->timeline, wanted->timeline) == 0 &&
           (slot->index < wanted->index || slot->base_index < wanted->base_index);
}

/* Each standby stops streaming after the batch that has a switchover's fence. If one of them got an
 * entry more than the promoted one, the new cluster would need a second timeline record. */
static bool slot_is_held(struct archive *a)
{
    constexpr uint64_t HOLD_MS = 500;
    uint64_t now_ms = io_now_ms(a->options.io);
    if (!node_succession(a->options.node)->fence.is_switchover)
        a->slot_held_ms = 0;
    else if (a->slot_held_ms == 0)
        a->slot_held_ms = now_ms + HOLD_MS;
    if (now_ms >= a->slot_held_ms)
        return false;
    a->wake_ms = min_u64(a->wake_ms, a->slot_held_ms);
    return true;
}

static void slot_turn(struct archive *a)
{
    bool is_due = archive_slot_lags(a) || (a->slot_needs_entry && a->wanted.timeline[0] != '\0');
    if (slot_is_held(a) || a->slot_in_flight || !is_due || !node_leads(a->options.node))
        return;
    a->slot_needs_entry = false;
    a->slot_request = (struct request){ .done = on_slot_moved };
    a->slot_request.command = replication_slot_command(&a->wanted, a->slot_command);
    a->slot_in_flight = true;
    node_submit(a->options.node, &a->slot_request);
    if (a->drain.step == DRAIN_RUNNING)
        a->wake_ms = 0; /* the node proposes it in its next turn */
}

bool archive_request_base(struct archive *a, uint64_t index)
{
    const struct replication_slot *slot = archive_slot(a);
    a->upload.requested_index = index;
    if (index > node_status(a->options.node).last_index)
        a->slot_needs_entry = true; /* the cluster may be idle */
    return slot && !slot->has_ended && slot->base_index >= index;
}

/* ---- repository jobs ---- */

static void on_repository_job_end(struct repository_job *job, bool ok)
{
    struct archive *a = archive_of(job);
    const char *what = job == &a->ship.job      ? "the log"
                       : job == &a->upload.job  ? "a base backup"
                       : job == &a->bundler.job ? "segment bundles"
                                                : "the timeline records";
    if (a->is_stopped) {
        ship_stop(a); /* releases the entries that the job has used */
    } else if (!ok) {
        uint64_t delay_ms = (uint64_t)RETRY_MS_MIN << (job->failures < 8 ? job->failures : 8);
        a->counters.failures++;
        if (repository_job_defer(job, delay_ms < RETRY_MS_MAX ? delay_ms : RETRY_MS_MAX,
                                 job->error.message))
            LOG_WARNF("backup repository operation failed; retrying", log_text("what", what),
                      log_text("why", job->error.message));
    } else if (job->failures > 0) {
        LOG_INFOF("backup repository has recovered", log_text("what", what));
        job->failures = 0;
        error_clear(&job->last_error);
    }
}

void archive_job_init(struct repository_job *job, struct archive *a)
{
    repository_job_init(job, &(struct repository_job_options){ .io = a->options.io,
                                                               .node = a->options.node,
                                                               .url = a->options.url,
                                                               .keys = a->options.keys,
                                                               .open = a->options.open,
                                                               .on_end = on_repository_job_end,
                                                               .owner = a });
}

/* ---- life cycle ---- */

struct archive *archive_open(const struct archive_options *options)
{
    struct archive *a = calloc(1, sizeof *a);
    if (!a)
        return NULL;
    a->options = *options;
    if (options->bundle_fanout == 0)
        a->options.bundle_fanout = MERGE_FANOUT;
    a->opened_ms = options->io->ops->wall_ms(options->io);
    chain_init(a);
    ship_init(a);
    upload_init(a);
    archive_job_init(&a->bundler.job, a);
    drain_init(a);
    return a;
}

void archive_turn_end(struct archive *a)
{
    if (a->is_stopped)
        return;
    uint64_t now_ms = io_now_ms(a->options.io);
    a->wake_ms = UINT64_MAX;
    chain_turn(a, now_ms);
    ship_turn(a, now_ms);
    upload_turn(a, now_ms);
    bundler_turn(a, now_ms);
    slot_turn(a);
    drain_turn(a, now_ms);
    io_wake_at(a->options.io, a->wake_ms);
}

void archive_drain(struct archive *a)
{
    drain_begin(a);
}

bool archive_is_drained(const struct archive *a)
{
    return a->drain.step == DRAIN_OVER;
}

void archive_stop(struct archive *a)
{
    a->is_stopped = true;
    chain_stop(a);
    drain_stop(a);
    repository_job_stop(&a->bundler.job);
    ship_stop(a);
    upload_stop(a);
}

bool archive_is_idle(const struct archive *a)
{
    return !a->chain.job.is_running && !a->ship.job.is_running && !a->upload.job.is_running &&
           !a->upload.writer.is_reading && !a->bundler.job.is_running && !a->drain.job.is_running;
}

void archive_free(struct archive *a)
{
    ASSERT(a->is_stopped && archive_is_idle(a));
    chain_close(a);
    ship_close(a);
    upload_close(a);
    repository_job_close(&a->bundler.job);
    drain_close(a);
    free(a);
}

/* ---- status ---- */

/* Returns the time at which the oldest unarchived change was proposed. If that entry is no longer
 * in memory, returns the time of the newest archived entry instead. */
static uint64_t oldest_waiting_ms(const struct archive *a, const struct replication_slot *slot)
{
    const struct raft_entry *entry;
    for (uint64_t i = slot->index + 1; (entry = node_log_entry(a->options.node, i)); i++) {
        struct entry_header header;
        struct slice payload;
        size_t size;
        enum entry_err err = entry_decode(entry->bytes, &header, &payload, &size);
        ASSERT(err == ENTRY_OK); /* it was verified before it was applied */
        if (!machine_advances_slot(payload))
            return header.wall_ms;
    }
    return slot->wall_ms;
}

static uint64_t restorable_until_ms(const struct archive *a, const struct replication_slot *slot,
                                    uint64_t now_ms)
{
    if (!slot || slot->has_ended || slot->base_index == 0)
        return 0;
    if (observed_is_incomplete(&a->ship.observed, a->ship.appender.end.last.index))
        return a->ship.observed.until_ms;
    if (slot->index >= node_log_progress(a->options.node).index)
        return now_ms;
    uint64_t waiting_ms = oldest_waiting_ms(a, slot);
    return waiting_ms < now_ms ? waiting_ms : now_ms; /* allow for clock skew */
}

/* The time is from another machine's clock, and 0 would mean that there is none. */
static uint64_t age_ms(uint64_t found_ms, uint64_t now_ms)
{
    return now_ms > found_ms ? now_ms - found_ms : 1;
}

/* A success says nothing while the damage record cannot be read. */
static void verifications_describe(const struct archive *a, uint64_t now_ms,
                                   struct archive_status *status)
{
    if (a->ship.step == SHIP_RUN && a->is_damage_current && a->verified_ms > 0 &&
        now_ms > a->verified_ms) {
        status->verification_age_ms = now_ms - a->verified_ms;
        status->lacks_verification = a->lacks_verification;
    }
    if (a->damage.latest.depth != DEPTH_NONE)
        status->failed_verification_age_ms = age_ms(a->damage.latest.found_ms, now_ms);
    if (a->damage.count > 0)
        status->damage_age_ms = age_ms(damage_ranges_found_ms(&a->damage), now_ms);
    status->restore_ms = a->ship.expected.drill.restore_ms;
    if (status->restore_ms != 0)
        status->drill_age_ms = age_ms(a->ship.expected.drill.wall_ms, now_ms);
}

struct archive_status archive_status(const struct archive *a)
{
    const struct replication_slot *slot = archive_slot(a);
    uint64_t now_ms = a->options.io->ops->wall_ms(a->options.io);
    struct archive_status status = { .counters = a->counters, .last_error = "" };
    if (slot) {
        status.index = slot->index;
        if (!slot->has_ended && slot->base_index > 0 && now_ms > slot->base_ms)
            status.base_age_ms = now_ms - slot->base_ms;
    }
    status.restorable_ms = restorable_until_ms(a, slot, now_ms);
    uint64_t since_ms = status.restorable_ms > 0 ? status.restorable_ms : a->opened_ms;
    status.behind_ms = now_ms > since_ms ? now_ms - since_ms : 0;
    if (a->ship.step != SHIP_IDLE)
        verifications_describe(a, now_ms, &status);
    if (a->ship.step != SHIP_IDLE && a->prune_due_ms > 0 && now_ms > a->prune_due_ms)
        status.unpruned_s = (now_ms - a->prune_due_ms) / 1000;
    status.fence_error = a->chain.health.last_error.message;
    status.failing_fence_checks = status.fence_error[0] != '\0';
    status.lacks_keys = a->chain.now.lacks_keys && a->chain.health.last_error.cause == CAUSE_NO_KEY;
    status.seen_ms = a->ship.observed.until_ms;
    if (a->ship.appender.log)
        status.waiting_bytes = log_reader_waiting(a->ship.appender.log).bytes;
    if (a->ship.step != SHIP_IDLE && node_trust(a->options.node) != NODE_TRUSTED)
        status.last_error = snapshot_strerror(SNAPSHOT_E_DIFFERS);
    else if (error_is_set(&a->ship.job.last_error))
        status.last_error = a->ship.job.last_error.message;
    else if (error_is_set(&a->upload.job.last_error))
        status.last_error = a->upload.job.last_error.message;
    else if (a->ship.step != SHIP_RUN)
        status.last_error = status.fence_error;
    return status;
}
