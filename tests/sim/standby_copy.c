#include "tests/sim/standby_copy.h"

#include <stdio.h>

#include "base/assert.h"
#include "server/daemon/join.h"
#include "server/daemon/startup.h"
#include "server/members/bootstrap.h"
#include "server/members/epoch.h"
#include "server/members/initial_members.h"
#include "server/node/auth_state.h"
#include "server/node/min_point.h"
#include "storage/disk/identity.h"
#include "storage/disk/keyring.h"
#include "storage/disk/role.h"
#include "storage/disk/whole_file.h"
#include "storage/journal/journal.h"
#include "tests/sim/fake_repository.h"

enum { SEGMENT_BYTES = 256 << 10, SEGMENTS_MAX = 8, STEP_US = 100 };

struct copy {
    struct sim_host *host;
    struct io *io;
    int dir_fd;
    struct cipher_keys made_keys;
    const struct cipher_keys *keys; /* NULL: not encrypted */
    struct identity identity;
    struct data_origin origin;
    bool is_done; /* the last operation has completed */
};

static void on_done(void *owner)
{
    ((struct copy *)owner)->is_done = true;
}

static void on_written(void *owner, enum journal_err err)
{
    ASSERT(err == JOURNAL_OK);
    on_done(owner);
}

static void await(struct copy *c)
{
    struct sim *sim = c->host->sim;
    sim_proc_enter(NULL);
    while (!c->is_done && !sim->has_failed)
        sim_run_until(sim, sim->now_us + STEP_US);
    sim_proc_enter(c->host->proc);
    c->is_done = false;
}

static void identity_begin(struct copy *c)
{
    struct identity *is = &c->identity;
    for (size_t i = 0; i < INCARNATION_BYTES; i += sizeof(uint64_t)) {
        uint64_t random = c->io->ops->random(c->io);
        memcpy(is->incarnation + i, &random, sizeof random);
    }
}

static void identity_finish(struct copy *c)
{
    struct identity *is = &c->identity;
    is->cluster_id = c->origin.cluster_id;
    is->member_id = c->origin.member_id;
    is->was_restored_to_latest = is->was_restored_automatically = c->origin.voters != NULL;
    if (is->member_id != 0)
        return;
    is->member_id = identity_replica_id(is->incarnation);
    is->formed = is->joined = true;
    is->bootstrap_bytes = bootstrap_single(is->member_id, is->incarnation, is->bootstrap).size;
}

static void keys_make(struct copy *c)
{
    const struct operator_keys *owner = sim_host_encryption(c->host);
    if (!owner)
        return;
    ASSERT(keyring_create(c->io, c->dir_fd, owner, &c->made_keys) == KEYRING_OK);
    c->identity.keys_id = keyring_id(&c->made_keys);
    c->keys = &c->made_keys;
}

/* Creates a journal that records a snapshot at the base backup's position. */
static void journal_make(struct copy *c)
{
    const uint64_t term = c->origin.pos.term;
    const struct journal_options options = {
        .io = c->io,
        .dir_fd = c->dir_fd,
        .segment_bytes = SEGMENT_BYTES,
        .segment_count_max = SEGMENTS_MAX,
        .cluster_id = c->origin.cluster_id,
        .incarnation = slice_of(c->identity.incarnation, INCARNATION_BYTES),
        .keys = c->keys,
    };
    const struct journal_batch batch = {
        .reset = JOURNAL_RESET_DROP,
        .reset_pos = c->origin.pos,
        .hard = { .term = c->origin.member_id != 0 ? epoch_after(term, 0) : term,
                  .commit = c->origin.pos.index },
        .prev = c->origin.pos,
    };
    struct journal *journal;
    struct journal_recovery recovery = { 0 };
    ASSERT(journal_open(&journal, &options, (struct raft_pos){ 0 }, &recovery) == JOURNAL_OK);
    journal_recovery_done(&recovery);
    ASSERT(journal_write(journal, &batch, on_written, c) == JOURNAL_OK);
    await(c);
    journal_close(journal, on_done, c);
    await(c);
}

/* Keeps what holdfastd keeps when it replaces a standby's data (server/daemon/standby_copy.h). It
 * is held by the host, because a failed attempt leaves a blank disk. */
static void heritage_load(struct sim_host *h)
{
    struct sim_heritage *heritage = &h->heritage;
    struct lineage_pos point;
    h->proc = sim_proc_new(h, NULL, NULL);
    struct io *io = &h->proc->io;
    struct sim_proc *before = sim_proc_enter(h->proc);
    int dir_fd = identity_dir_open(io, h->flags.member_dir);
    if (dir_fd >= 0 && min_point_load(io, dir_fd, &point) && point.pos.term != 0) {
        int64_t got = whole_file_load(io, dir_fd, MIN_POINT_FILE, heritage->min_point,
                                      sizeof heritage->min_point);
        heritage->min_point_size = got > 0 ? (size_t)got : 0;
        heritage->has_caught_up = got > 0 && auth_state_is_inheritable(io, dir_fd);
    }
    if (dir_fd >= 0)
        io->ops->file_close(io, dir_fd);
    sim_proc_enter(before);
    sim_proc_free(h->proc);
    h->proc = NULL;
}

static void heritage_save(struct copy *c)
{
    struct sim_heritage *heritage = &c->host->heritage;
    ASSERT(heritage->min_point_size == 0 ||
           whole_file_replace(c->io, c->dir_fd, MIN_POINT_FILE, MIN_POINT_FILE ".new",
                              slice_of(heritage->min_point, heritage->min_point_size)) == 0);
    ASSERT(!heritage->has_caught_up || auth_state_inherit(c->io, c->dir_fd) == 0);
    *heritage = (struct sim_heritage){ .min_point_size = 0 };
}

static bool directory_make(struct copy *c, data_store_fn *store_make, void *owner)
{
    const struct role role = { .kind = ROLE_STANDBY };
    char dir[SIM_PATH_BYTES];
    snprintf(dir, sizeof dir, "%s/%s", c->host->sim->options.scratch, c->host->name);
    identity_begin(c);
    keys_make(c);
    sim_proc_enter(NULL); /* the restore runs its own event loop */
    bool ok = store_make(owner, dir, c->keys, &c->origin);
    sim_proc_enter(c->host->proc);
    if (!ok)
        return false;
    journal_make(c);
    identity_finish(c);
    ASSERT(identity_save(c->io, c->dir_fd, &c->identity) == IDENTITY_OK);
    ASSERT(!c->origin.voters || initial_members_save(c->io, c->dir_fd, c->origin.voters) == 0);
    ASSERT(c->origin.member_id != 0 || role_save_at(c->io, c->dir_fd, &role) == 0);
    heritage_save(c);
    return true;
}

bool data_directory_create(struct sim_host *h, data_store_fn *store_make, void *owner)
{
    static struct copy c; /* 64 KiB */
    sim_host_wipe(h);
    h->start_count++;
    h->proc = sim_proc_new(h, NULL, NULL);
    c = (struct copy){ .host = h, .io = &h->proc->io };
    struct sim_proc *before = sim_proc_enter(h->proc);
    c.dir_fd = identity_dir_open(c.io, h->flags.member_dir);
    ASSERT(c.dir_fd >= 0);
    bool ok = directory_make(&c, store_make, owner);
    c.io->ops->file_close(c.io, c.dir_fd);
    sim_proc_enter(before);
    sim_proc_free(h->proc);
    h->proc = NULL;
    if (ok) {
        sim_trace_line(h->sim, "%s is bootstrapped up to index %lu", h->name,
                       (unsigned long)c.origin.pos.index);
        h->damage = DAMAGE_NONE;
        h->was_repairing = false;
        h->lacks_copy = false;
    } else {
        sim_host_wipe(h);
    }
    return ok;
}

static bool newest_base_copy(void *owner, const char *dir, const struct cipher_keys *keys,
                             struct data_origin *ret_origin)
{
    struct base base;
    if (!fake_repository_store_make(owner, dir, keys, &base))
        return false;
    *ret_origin = (struct data_origin){ .cluster_id = base.timeline.cluster_id, .pos = base.pos };
    return true;
}

bool standby_copy_is_due(struct sim_host *h)
{
    const char *dir = h->flags.member_dir;
    if (h->flags.standby_of[0] == '\0')
        return false;
    h->proc = sim_proc_new(h, NULL, NULL);
    struct io *io = &h->proc->io;
    struct sim_proc *before = sim_proc_enter(h->proc);
    bool is_due = startup_is_blank_member(io, dir) || !join_has_data(io, dir);
    sim_proc_enter(before);
    sim_proc_free(h->proc);
    h->proc = NULL;
    return is_due;
}

void standby_copy_request_if_no_term(struct sim_host *h)
{
    const struct node_debug_state *node = sim_host_inspect(h);
    if (!node || node->status.term != 0 || start_is_read_only(&node->options->start))
        return;
    sim_host_kill(h);
    h->lacks_copy = true;
}

bool standby_copy_create(struct sim_host *h)
{
    if (h->exit_code == EXIT_CODE_DIVERGED)
        heritage_load(h);
    return data_directory_create(h, newest_base_copy, h->sim->fake_repository);
}
