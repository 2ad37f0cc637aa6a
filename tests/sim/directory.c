#include "tests/sim/directory.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "backup/restore/directory.h"
#include "backup/restore/initial_copy.h"
#include "backup/restore/replay.h"
#include "rpc/loop/loop.h"
#include "server/node/replica/state.h"
#include "state/lifecycle/run.h"
#include "state/lifecycle/switch.h"
#include "state/members/epoch.h"
#include "storage/disk/keyring.h"
#include "storage/journal/journal.h"
#include "tests/sim/fake_repository.h"
#include "tests/support/fake_io.h"

enum { SEGMENT_BYTES = 256 << 10, SEGMENTS_MAX = 8 };

/* ---- the store ---- */

static const char *store_dir(const struct sim_host *h, const char *suffix,
                             char path[SIM_PATH_BYTES])
{
    int size = snprintf(path, SIM_PATH_BYTES, "%s/%s%s", h->sim->options.scratch, h->name, suffix);
    ASSERT(size > 0 && size < SIM_PATH_BYTES);
    return path;
}

static void dir_clear(const char *path)
{
    directory_remove(path);
    ASSERT(mkdir(path, 0700) == 0);
}

void data_store_clear(const struct sim_host *h)
{
    char dir[SIM_PATH_BYTES];
    dir_clear(store_dir(h, "", dir));
}

static bool is_set(const uint8_t incarnation[INCARNATION_BYTES])
{
    return memcmp(incarnation, (uint8_t[INCARNATION_BYTES]){ 0 }, INCARNATION_BYTES) != 0;
}

static void store_install(struct sim_host *h)
{
    char next[SIM_PATH_BYTES], dir[SIM_PATH_BYTES];
    data_store_clear(h);
    ASSERT(renameat(AT_FDCWD, store_dir(h, SWITCH_NEXT_SUFFIX, next), AT_FDCWD,
                    store_dir(h, "", dir)) == 0);
    memset(h->next_incarnation, 0, INCARNATION_BYTES);
    h->damage = DAMAGE_NONE;
    h->was_repairing = h->lacks_copy = h->has_damaged_copy = false;
}

/* ---- starting ---- */

/* Tells the checkers what has become of the directory that the host last opened. */
static void change_observe(struct sim_host *h)
{
    const struct node_record *r = h->record;
    if (is_set(h->incarnation) && memcmp(h->incarnation, r->incarnation, INCARNATION_BYTES) != 0) {
        sim_trace_line(h->sim, "%s has a new directory: %s", h->name, record_state_name(r->state));
        memset(h->incarnation, 0, INCARNATION_BYTES);
        h->could_vote = h->is_reverted = false;
        h->copies += r->state == STATE_STANDBY;
        h->join = (struct assignment){ 0 };
        if (h->on_replaced)
            h->on_replaced(h->owner);
    }
    if (r->state == STATE_ADMITTED) {
        h->has_other_history &= r->member_id == 0;
        h->join = r->assigned;
        h->member_id = r->assigned.member_id;
    }
    if (r->state != STATE_EMPTY && r->state != STATE_ADMITTED)
        return;
    if (h->could_vote)
        sim_fail(h->sim, "%s discards a disk that has been allowed to vote", h->name);
    memset(h->incarnation, 0, INCARNATION_BYTES);
    data_store_clear(h);
}

int data_directory_start(struct sim_host *h)
{
    int err = lifecycle_start(&h->proc->io, h->flags.member_dir, h->record);
    if (err != 0)
        return err;
    change_observe(h);
    if (is_set(h->next_incarnation) &&
        memcmp(h->next_incarnation, h->record->incarnation, INCARNATION_BYTES) == 0)
        store_install(h);
    return 0;
}

/* Runs a step in a process of its own, on the prepared directory. */
static bool offline_run(struct sim_host *h, bool (*step)(struct sim_host *h))
{
    h->proc = sim_proc_new(h, NULL, NULL);
    struct sim_proc *before = sim_proc_enter(h->proc);
    bool ok = data_directory_start(h) == 0 && step(h);
    sim_proc_enter(before);
    sim_proc_free(h->proc);
    h->proc = NULL;
    return ok;
}

void data_directory_forge(struct sim_host *h, enum node_state state,
                          const struct promotion_plan *plan)
{
    static struct node_record r;
    struct sim_proc *before = sim_proc_enter(h->proc);
    ASSERT(record_load_in(&h->proc->io, AT_FDCWD, h->flags.member_dir, &r) == 0);
    r.state = state;
    r.origin = ORIGIN_STANDBY;
    if (plan)
        r.promotion = *plan;
    ASSERT(record_save_in(&h->proc->io, AT_FDCWD, h->flags.member_dir, &r) == 0);
    sim_proc_enter(before);
    h->changes_role = true;
}

static bool rearm_step(struct sim_host *h)
{
    bool had_used = h->record->has_used_force;
    h->record->has_used_force = false;
    return !had_used || record_save_in(&h->proc->io, AT_FDCWD, h->flags.member_dir, h->record) == 0;
}

void data_directory_rearm(struct sim_host *h)
{
    ASSERT(offline_run(h, rearm_step));
}

static bool accept_step(struct sim_host *h)
{
    h->record->location = 0;
    h->record->is_sole_copy = true;
    return record_save_in(&h->proc->io, AT_FDCWD, h->flags.member_dir, h->record) == 0;
}

void data_directory_accept(struct sim_host *h)
{
    ASSERT(offline_run(h, accept_step));
}

/* ---- building ---- */

static void on_closed(void *owner)
{
    (void)owner;
}

static void on_written(void *owner, enum journal_err err)
{
    (void)owner;
    ASSERT(err == JOURNAL_OK);
}

/* Creates a journal that records a snapshot at the store's position. */
static void journal_make(struct fake_io *fake, const struct node_record *r, struct raft_pos pos,
                         const struct cipher_keys *keys)
{
    const struct journal_options options = {
        .io = fake_io_io(fake),
        .dir_fd = fake_io_root(fake),
        .segment_bytes = SEGMENT_BYTES,
        .segment_count_max = SEGMENTS_MAX,
        .cluster_id = r->cluster_id,
        .incarnation = slice_of(r->incarnation, INCARNATION_BYTES),
        .keys = keys,
    };
    const struct journal_batch batch = {
        .reset = JOURNAL_RESET_DROP,
        .reset_pos = pos,
        .hard = { .term = r->state == STATE_RESTORED ? epoch_after(pos.term, 0) : pos.term,
                  .commit = pos.index },
        .prev = pos,
    };
    struct journal *journal;
    struct journal_recovery recovery = { 0 };
    ASSERT(journal_open(&journal, &options, (struct raft_pos){ 0 }, &recovery) == JOURNAL_OK);
    journal_recovery_done(&recovery);
    ASSERT(journal_write(journal, &batch, on_written, NULL) == JOURNAL_OK);
    fake_io_run(fake);
    journal_close(journal, on_closed, NULL);
    fake_io_run(fake);
}

static void files_make(struct sim_host *h, struct fake_io *fake, const struct data_origin *origin,
                       const struct cipher_keys *keys)
{
    static struct node_record r;
    r = (struct node_record){
        .state = origin->origin == ORIGIN_STANDBY ? STATE_STANDBY : STATE_RESTORED,
        .origin = origin->origin,
        .staging = STAGING_BUILT,
        .cluster_id = origin->cluster_id,
        .member_id = origin->member_id,
        .keys_id = keys ? keyring_id(keys) : 0,
    };
    node_random_fill(fake_io_io(fake), r.incarnation, INCARNATION_BYTES);
    memcpy(h->next_incarnation, r.incarnation, INCARNATION_BYTES);
    if (r.state == STATE_STANDBY)
        record_form_alone(&r, record_standby_id(&r));
    else
        ASSERT(record_set_initial_members(&r, &origin->voters) == 0);
    journal_make(fake, &r, origin->pos, keys);
    ASSERT(record_save(fake_io_io(fake), fake_io_root(fake), &r) == 0);
}

bool data_directory_build(struct sim_host *h, bool is_staged, data_store_fn *store_make,
                          void *owner)
{
    char dir[SIM_PATH_BYTES], next[PATH_MAX];
    struct cipher_keys made;
    struct data_origin origin = { .origin = ORIGIN_STANDBY };
    const struct operator_keys *master = sim_host_encryption(h);
    struct fake_io *fake = fake_io_new(prng_next(&h->job_rng));
    struct sim_proc *before = sim_proc_enter(NULL); /* the restore runs its own event loop */
    ASSERT(switch_next_path(h->flags.member_dir, next) == 0);
    ASSERT(!master ||
           keyring_create(fake_io_io(fake), fake_io_root(fake), master, &made) == KEYRING_OK);
    membership_init(&origin.voters);
    dir_clear(store_dir(h, SWITCH_NEXT_SUFFIX, dir));
    bool ok = store_make(owner, dir, master ? &made : NULL, &origin);
    if (ok) {
        files_make(h, fake, &origin, master ? &made : NULL);
        fake_disk_graft(h->disk, is_staged ? next : h->flags.member_dir, fake_io_disk(fake));
        sim_trace_line(h->sim, "%s is bootstrapped up to index %" PRIu64, h->name,
                       origin.pos.index);
    }
    if (ok && !is_staged)
        store_install(h);
    membership_done(&origin.voters);
    fake_io_free(fake);
    sim_proc_enter(before);
    return ok;
}

/* ---- standbys ---- */

struct copy_source {
    struct fake_repository *repository;
    uint64_t cluster_id;
    struct lineage_pos replaces;
};

static bool newest_base_copy(void *owner, const char *dir, const struct cipher_keys *keys,
                             struct data_origin *ret_origin)
{
    const struct copy_source *s = owner;
    char cluster[17] = "";
    struct error error = { 0 };
    struct catalog catalog;
    struct replay *replay = NULL;
    struct replay_options options = { .loop = fake_repository_loop_open(),
                                      .repository = fake_repository_reader_open(s->repository),
                                      .dir = dir,
                                      .keys = keys };
    if (s->cluster_id != 0)
        snprintf(cluster, sizeof cluster, "%016" PRIx64, s->cluster_id);
    fake_repository_meter(options.repository, "a new standby");
    bool ok = catalog_open(&catalog, options.repository, cluster, "", &error);
    if (ok) {
        const struct lineage_pos newest = initial_copy_newest_base(&catalog);
        options.base = &catalog.bases[catalog.base_count - 1];
        ret_origin->cluster_id = options.base->timeline.cluster_id;
        ret_origin->pos = options.base->pos;
        ok = lineage_pos_is_later(&newest, &s->replaces) && replay_open(&replay, &options, &error);
    }
    replay_close(replay);
    catalog_done(&catalog);
    loop_close(options.loop);
    repository_close(options.repository);
    return ok;
}

bool standby_copy_stage(void *owner, uint64_t cluster_id, const struct lineage_pos *own,
                        struct raft_pos last, bool *ret_is_archived)
{
    struct sim_host *h = owner;
    struct copy_source source = { h->sim->fake_repository, cluster_id, *own };
    (void)last;
    *ret_is_archived = false;
    return !h->proc->is_dead && data_directory_build(h, true, newest_base_copy, &source);
}

static bool lacks_copy_step(struct sim_host *h)
{
    return lifecycle_lacks_copy(h->record);
}

bool standby_copy_is_due(struct sim_host *h)
{
    return h->flags.standby_of[0] != '\0' && offline_run(h, lacks_copy_step);
}

void standby_copy_request_if_no_term(struct sim_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h);
    if (!node || node->status.term != 0 || start_is_read_only(&node->options->start))
        return;
    sim_host_kill(h);
    h->lacks_copy = true;
}

static bool copy_step(struct sim_host *h)
{
    static const struct lifecycle_event copied = { .kind = EVENT_COPIED };
    struct copy_source source = { h->sim->fake_repository,
                                  strtoull(h->flags.archive_cluster, NULL, 16),
                                  { .id = h->record->min_point.id } };
    return data_directory_build(h, true, newest_base_copy, &source) &&
           lifecycle_run(&h->proc->io, h->flags.member_dir, &copied, h->record) == 0 &&
           data_directory_start(h) == 0;
}

bool standby_copy_create(struct sim_host *h)
{
    if (!h->has_damaged_copy)
        sim_host_wipe(h);
    return offline_run(h, copy_step);
}
