#include "state/members/bootstrap.h"

#include <stdio.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "peer.pb-c.h"
#include "proto/pb_arena.h"

/* Proof that no two disks that are live at the same time form with different sets (I7a).
 *
 * Assumptions:
 *  (a) At most one disk of each member is live at a time, and a wiped disk never comes back.
 *  (b) A disk makes a set durable before announcing it.
 *  (c) A disk announces to another only after that disk has acknowledged its Hello. So when R
 *      counts an announcement from disk A, R processed A's Hello while A was live.
 *  (d) Once R has processed a Hello from another disk of the same member, announcements on A's
 *      older connections no longer count.
 *
 *  0. A member forms directly when it has met every disk of S and has counted an announcement of S
 *     from each of the others. Below, saving its own record as formed counts as its own
 *     announcement.
 *  1. Let every disk of S have announced S. Let E be the first of them to be lost, and D the last
 *     to be created. E announced S after processing a Hello from D, so E was live when D was
 *     created. Hence there is an instant at which all disks of S are live. Such sets are ordered in
 *     time: by (a), no two different ones share an instant.
 *  2. Step 1 therefore holds for every set that any disk ever forms with, since adopting a set adds
 *     no new one.
 *  3. Suppose S' precedes S and differs from it for member z: disk S'[z] was lost before S[z] was
 *     created. Suppose disk R is live now and formed with S', and some disk formed with S. R was
 *     live at the instant of S' and, since it is live now, at that of S. So S[r] is R, and R
 *     announced S after processing the Hello of S[z]. Forming is final, so R formed with S' after
 *     that.
 *  4. If R formed directly, it then counted an announcement from S'[z]. By (d) this arrived on a
 *     connection whose Hello R processed after that of S[z], so by (c) S'[z] was live after S[z]
 *     was created. Contradiction.
 *  5. If R adopted S' from G, then G had formed with S'. Of all disks that announced S before they
 *     formed with S', take R as the first; then G is not in S. G was live at the instant of S'.
 *     Since G is not in S, it was lost before the instant of S, and R processed the Hello of S[g]
 *     before announcing S. As in step 4, no announcement from G counts after that.
 *
 * The same holds for a wiped disk. Let B be the blank disk of member x after its disk A was wiped:
 *  6. If some live disk has formed with S, where S[x] = A, that disk never announces anything but
 *     S. So B never receives a set containing B from every disk, and the formed S that it does
 *     receive names A, which is fatal for B.
 *  7. If no live disk has formed, the disks that voted are gone, and they are fewer than a majority
 *     unless a majority of the disks is lost. B replaces A in every record, and the members agree
 *     on a new set.
 *
 * It also holds for members added through the log (bootstrap_on_members, joins). The log records a
 * disk for a member that has none, and never replaces it (state/machine/members.c,
 * record_incarnation; a removed ID is not reused). A disk that has formed has S in its membership
 * before it applies anything:
 *  8. So at most one disk of each member is ever named by a formed record: for an initial member
 *     the disk in S, and for any other member the first disk that a committed entry names.
 *  9. A disk may vote only after forming (above) or receiving a formed record that names it, so one
 *     disk per member votes. A record that lags the log, or is ahead of a restored state, may omit
 *     members or include removed ones, but never names a different disk.
 * 10. A blank disk B of a member whose recorded disk is A never votes. The members that know A
 *     reject B, in response to its Hello or by announcement.
 *
 * With bootstrap_allow_majority, a set may mark a minority of the members as absent. They are left
 * out of the formed record, and the log records their disks as in step 8. Steps 1 to 7 then hold
 * only while no disk is lost, which is why it takes the operator's or the repository's word:
 * 11. Two such sets share a disk. That never marks a member as absent once it has announced a disk
 *     for it, so the later set includes the earlier one's disks.
 * 12. A disk that forms with the earlier set has announced no later one, and never will. So the
 *     later set lacks its announcement.
 *
 * A disk that was converted from etcd takes no part in this. It has the member's log, term and
 * vote, so it starts as formed, with a record that names only itself. The log then records it as in
 * step 8. Until then, membership_awaits_conversion keeps a blank disk from being recorded in its
 * place.
 *
 * Progress: once disks stop being replaced, the last Hello that each member processes from each
 *           other member is that of its live disk. All records then become equal, each is saved and
 *           announced, and every member forms or adopts. */

DEFINE_STRERROR(bootstrap_strerror, enum bootstrap_err, BOOTSTRAP_ERRORS)

/* ---- records ---- */

static bool incarnation_equal(const uint8_t *a, const uint8_t *b)
{
    return memcmp(a, b, MEMBERSHIP_INCARNATION_BYTES) == 0;
}

/* A random incarnation is never all zeros, so that marks a member which the set does without. */
static bool is_absent(const struct bootstrap_disk *disk)
{
    static const uint8_t zeros[MEMBERSHIP_INCARNATION_BYTES];
    return incarnation_equal(disk->incarnation, zeros);
}

static bool disks_equal(const struct bootstrap_record *a, const struct bootstrap_record *b)
{
    if (a->count != b->count)
        return false;
    for (uint32_t i = 0; i < a->count; i++) {
        if (a->disks[i].member != b->disks[i].member || !a->disks[i].is_known ||
            !b->disks[i].is_known ||
            !incarnation_equal(a->disks[i].incarnation, b->disks[i].incarnation))
            return false;
    }
    return true;
}

/* Compares the roles in two records that have equal disks. */
static bool roles_equal(const struct bootstrap_record *a, const struct bootstrap_record *b)
{
    for (uint32_t i = 0; i < a->count; i++) {
        if (a->disks[i].is_learner != b->disks[i].is_learner)
            return false;
    }
    return true;
}

static bool record_equal(const struct bootstrap_record *a, const struct bootstrap_record *b)
{
    return a->formed == b->formed && a->index == b->index &&
           a->origin.history == b->origin.history && disks_equal(a, b) && roles_equal(a, b);
}

static bool members_equal(const struct bootstrap_record *a, const struct bootstrap_record *b)
{
    if (a->count != b->count)
        return false;
    for (uint32_t i = 0; i < a->count; i++) {
        if (a->disks[i].member != b->disks[i].member)
            return false;
    }
    return true;
}

static bool record_is_complete(const struct bootstrap_record *r)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (!r->disks[i].is_known)
            return false;
    }
    return r->count > 0;
}

/* Returns the member's position, or RAFT_MEMBERS_MAX if the record does not contain it. */
static uint32_t record_find(const struct bootstrap_record *r, uint64_t member)
{
    for (uint32_t i = 0; i < r->count; i++) {
        if (r->disks[i].member == member)
            return i;
    }
    return RAFT_MEMBERS_MAX;
}

/* Only complete records leave this module. */
static struct slice record_encode(struct bootstrap_record *r, uint8_t bytes[BOOTSTRAP_BYTES_MAX])
{
    ASSERT(record_is_complete(r));
    Holdfastpb__MemberRecord disks[RAFT_MEMBERS_MAX];
    Holdfastpb__MemberRecord *pointers[RAFT_MEMBERS_MAX];
    Holdfastpb__Bootstrap pb = HOLDFASTPB__BOOTSTRAP__INIT;
    pb.formed = r->formed;
    pb.index = r->index;
    pb.history = r->origin.history;
    pb.began_ms = r->origin.began_ms;
    pb.gives_up = r->origin.gives_up;
    pb.n_members = r->count;
    pb.members = pointers;
    for (uint32_t i = 0; i < r->count; i++) {
        holdfastpb__member_record__init(&disks[i]);
        disks[i].id = r->disks[i].member;
        disks[i].roles = r->disks[i].is_learner ? RAFT_LEARNER : 0;
        disks[i].incarnation =
            (ProtobufCBinaryData){ MEMBERSHIP_INCARNATION_BYTES, r->disks[i].incarnation };
        pointers[i] = &disks[i];
    }
    ASSERT(holdfastpb__bootstrap__get_packed_size(&pb) <= BOOTSTRAP_BYTES_MAX);
    return slice_of(bytes, holdfastpb__bootstrap__pack(&pb, bytes));
}

struct slice bootstrap_single(uint64_t member,
                              const uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES],
                              uint8_t bytes[BOOTSTRAP_BYTES_MAX])
{
    struct bootstrap_record alone = { .formed = true, .count = 1 };
    alone.disks[0] = (struct bootstrap_disk){ .member = member, .is_known = true };
    memcpy(alone.disks[0].incarnation, incarnation, MEMBERSHIP_INCARNATION_BYTES);
    return record_encode(&alone, bytes);
}

static bool record_of_pb(const Holdfastpb__Bootstrap *pb, struct bootstrap_record *ret_record)
{
    if (pb->n_members == 0 || pb->n_members > RAFT_MEMBERS_MAX)
        return false;
    *ret_record =
        (struct bootstrap_record){ .formed = pb->formed,
                                   .index = pb->index,
                                   .count = (uint32_t)pb->n_members,
                                   .origin = { pb->history, pb->began_ms, pb->gives_up } };
    uint64_t before = 0;
    for (uint32_t i = 0; i < ret_record->count; i++) {
        const Holdfastpb__MemberRecord *member = pb->members[i];
        struct bootstrap_disk *disk = &ret_record->disks[i];
        if (member->id <= before || member->incarnation.len != MEMBERSHIP_INCARNATION_BYTES)
            return false;
        disk->member = member->id;
        disk->is_known = true;
        disk->is_learner = member->roles == RAFT_LEARNER;
        memcpy(disk->incarnation, member->incarnation.data, MEMBERSHIP_INCARNATION_BYTES);
        before = member->id;
    }
    return true;
}

static bool record_decode(struct slice bytes, struct bootstrap_record *ret_record)
{
    if (bytes.size > BOOTSTRAP_BYTES_MAX)
        return false;
    struct arena a;
    arena_init(&a, 64 * (size_t)BOOTSTRAP_BYTES_MAX);
    Holdfastpb__Bootstrap *pb =
        (Holdfastpb__Bootstrap *)pb_arena_unpack(&a, &holdfastpb__bootstrap__descriptor, bytes);
    bool is_valid = pb && record_of_pb(pb, ret_record);
    arena_done(&a);
    return is_valid;
}

/* ---- decisions ---- */

static const char *refuse(struct bootstrap *f, uint64_t member, const char *what)
{
    uint32_t i = record_find(&f->wanted, member);
    const char *name = i < RAFT_MEMBERS_MAX && f->names[i][0] != '\0' ? f->names[i] : "unnamed";
    IGNORE(snprintf(f->text, sizeof f->text, "member %.100s (%llx): %s", name,
                    (unsigned long long)member, what) < 0,
           "formatting cannot fail, and truncation only shortens the hint");
    return f->text;
}

static const char *refuse_wiped(struct bootstrap *f, uint64_t member)
{
    return refuse(f, member,
                  "this data directory is blank, but the cluster formed with another disk for "
                  "this member; use the old data directory or, if it is lost, replace the member "
                  "with `holdfastctl member replace NAME`");
}

static void announce_prepare(struct bootstrap *f, struct bootstrap_effects *effects)
{
    effects->announce = record_encode(&f->durable, f->announce_bytes);
}

/* Whether the newest known record is durable. */
static bool is_durable(const struct bootstrap *f)
{
    return record_equal(&f->wanted, &f->durable);
}

static bool all_announced(const struct bootstrap *f)
{
    for (uint32_t i = 0; i < f->wanted.count; i++) {
        if (f->wanted.disks[i].member == f->own_id || is_absent(&f->wanted.disks[i]))
            continue;
        if (!f->heard[i].any || !disks_equal(&f->heard[i].record, &f->wanted))
            return false;
    }
    return true;
}

/* Completes the set with absent members, if the disks that are known form a majority. */
static void absent_mark(struct bootstrap_record *r)
{
    uint32_t present = 0;
    for (uint32_t i = 0; i < r->count; i++)
        present += !is_absent(&r->disks[i]);
    for (uint32_t i = 0; i < r->count && present > r->count / 2; i++)
        r->disks[i].is_known = true;
}

static void form(struct bootstrap *f)
{
    struct bootstrap_record *r = &f->wanted;
    uint32_t count = 0;
    for (uint32_t i = 0; i < r->count; i++) {
        if (is_absent(&r->disks[i]))
            continue;
        memmove(f->names[count], f->names[i], sizeof f->names[0]);
        r->disks[count++] = r->disks[i];
    }
    r->count = count;
    r->formed = true;
}

/* Takes the next step, if one is possible: form, or save. */
static void bootstrap_advance(struct bootstrap *f, struct bootstrap_effects *effects)
{
    if (f->allows_majority && !f->is_held)
        absent_mark(&f->wanted);
    if (f->save_in_flight || !record_is_complete(&f->wanted) || (f->joins && !f->wanted.formed))
        return;
    if (f->is_held && !f->wanted.formed)
        return;
    /* Our own S need not have been announced: saving it as formed is as good (steps 1 and 3). */
    if (!f->wanted.formed && all_announced(f))
        form(f);
    if (is_durable(f))
        return;
    f->save_in_flight = true;
    f->saving = f->wanted;
    effects->save = true;
    effects->save_formed = f->saving.formed;
    effects->save_bytes = record_encode(&f->saving, f->save_bytes);
}

/* ---- events ---- */

static void names_copy(struct bootstrap *f, const struct membership *initial)
{
    for (uint32_t i = 0; i < f->wanted.count; i++) {
        const struct membership_member *m = membership_by_id(initial, f->wanted.disks[i].member);
        size_t size = m ? strlen(m->name) : 0;
        if (size > 0 && size <= MEMBERSHIP_NAME_BYTES_MAX)
            memcpy(f->names[i], m->name, size + 1);
    }
}

static enum bootstrap_err record_restore(struct bootstrap *f,
                                         const struct bootstrap_options *options)
{
    struct bootstrap_record saved;
    if (!record_decode(options->saved, &saved))
        return BOOTSTRAP_E_RECORD;
    uint32_t own = record_find(&saved, options->own_id);
    if (own == RAFT_MEMBERS_MAX ||
        !incarnation_equal(saved.disks[own].incarnation, options->incarnation))
        return BOOTSTRAP_E_DISK;
    /* Once formed, the flags no longer matter, as in etcd. */
    if (!saved.formed && f->wanted.count > 0 && !members_equal(&saved, &f->wanted))
        return BOOTSTRAP_E_MEMBERS;
    f->wanted = saved;
    f->durable = saved;
    return BOOTSTRAP_OK;
}

static void initial_hash(const struct bootstrap_options *options,
                         uint8_t ret_hash[MEMBERSHIP_HASH_BYTES])
{
    membership_initial_hash(options->initial, ret_hash);
    if (options->restored_hash != 0)
        put_le64(ret_hash, checksum_u64(get_le64(ret_hash), options->restored_hash));
}

enum bootstrap_err bootstrap_open(struct bootstrap *f, const struct bootstrap_options *options,
                                  struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    *f = (struct bootstrap){ .own_id = options->own_id, .joins = options->joins };
    f->is_held = options->is_held && options->saved.size == 0;
    f->wanted.origin = options->origin;
    f->wanted.count = options->initial->member_count;
    for (uint32_t i = 0; i < f->wanted.count; i++)
        f->wanted.disks[i].member = options->initial->members[i].id;
    if (options->joins) {
        f->wanted.count = 1;
        f->wanted.disks[0].member = options->own_id;
    }
    if (options->saved.size > 0) {
        enum bootstrap_err err = record_restore(f, options);
        if (err != BOOTSTRAP_OK)
            return err;
    }
    uint32_t own = record_find(&f->wanted, options->own_id);
    if (own == RAFT_MEMBERS_MAX)
        return BOOTSTRAP_E_OWN;
    f->wanted.disks[own].is_known = true;
    memcpy(f->wanted.disks[own].incarnation, options->incarnation, MEMBERSHIP_INCARNATION_BYTES);
    if (!f->joins)
        initial_hash(options, f->initial_cluster_hash);
    names_copy(f, options->initial);
    ret_effects->formed_now = f->durable.formed;
    bootstrap_advance(f, ret_effects);
    return BOOTSTRAP_OK;
}

void bootstrap_release(struct bootstrap *f, struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    f->is_held = false;
    bootstrap_advance(f, ret_effects);
}

void bootstrap_allow_majority(struct bootstrap *f, struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    f->allows_majority = true;
    bootstrap_advance(f, ret_effects);
}

void bootstrap_hold(struct bootstrap *f)
{
    f->is_held = true;
}

bool bootstrap_is_formed(const struct bootstrap *f)
{
    return f->durable.formed;
}

uint32_t bootstrap_voter_count(struct slice saved, uint64_t own_id)
{
    struct bootstrap_record record;
    if (!record_decode(saved, &record) || !record.formed)
        return 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < record.count; i++)
        count += record.disks[i].member == own_id || !record.disks[i].is_learner;
    return count;
}

struct slice bootstrap_incarnation(const struct bootstrap *f, uint64_t member)
{
    uint32_t i = record_find(&f->wanted, member);
    if (!f->wanted.formed || i == RAFT_MEMBERS_MAX)
        return (struct slice){ 0 };
    return slice_of(f->wanted.disks[i].incarnation, MEMBERSHIP_INCARNATION_BYTES);
}

struct slice bootstrap_hello_hash(const struct bootstrap *f)
{
    bool has_hash = !f->wanted.formed && !f->joins;
    return slice_of(f->initial_cluster_hash, has_hash ? MEMBERSHIP_HASH_BYTES : 0);
}

const char *bootstrap_on_hello(struct bootstrap *f, uint64_t member, const uint8_t *incarnation,
                               struct slice initial_cluster_hash, bool *ret_final,
                               struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    *ret_final = false;
    uint32_t i = record_find(&f->wanted, member);
    if (i == RAFT_MEMBERS_MAX)
        return f->wanted.formed || f->joins
                   ? NULL
                   : refuse(f, member, "not listed in the peer's --initial-cluster");
    struct bootstrap_disk *disk = &f->wanted.disks[i];
    bool is_same = disk->is_known && incarnation_equal(disk->incarnation, incarnation);
    if (f->wanted.formed) {
        /* This also applies while `formed` is still being written, since it may already be on
         * disk. */
        *ret_final = !is_same;
        return is_same ? NULL : refuse_wiped(f, member);
    }
    struct slice own_hash = bootstrap_hello_hash(f);
    if (initial_cluster_hash.size > 0 && !slice_equal(initial_cluster_hash, own_hash))
        return refuse(
            f, member,
            "initial cluster differs from the peer's; compare --initial-cluster and "
            "--initial-cluster-token, and if restoring a snapshot, restore the same one on "
            "each member with the same flags; for a backup, use the same --revision");
    if (!is_same) {
        disk->is_known = true;
        memcpy(disk->incarnation, incarnation, MEMBERSHIP_INCARNATION_BYTES);
        f->heard[i] = (struct bootstrap_announcement){ 0 };
        bootstrap_advance(f, ret_effects);
    }
    return NULL;
}

void bootstrap_on_link_up(struct bootstrap *f, uint64_t member,
                          struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    /* If not durable, a save is in flight or a member is missing. The announcement is sent once
     * that is resolved. */
    if (!is_durable(f) || record_find(&f->wanted, member) == RAFT_MEMBERS_MAX)
        return;
    ret_effects->announce_to = member;
    announce_prepare(f, ret_effects);
}

/* Handles the record of a member that has already formed. Either its set contains our disk, or the
 * cluster formed without it. */
static void on_formed_member(struct bootstrap *f, const struct bootstrap_record *theirs,
                             struct bootstrap_effects *effects)
{
    uint32_t own = record_find(&f->wanted, f->own_id);
    uint32_t their_i = record_find(theirs, f->own_id);
    if (their_i == RAFT_MEMBERS_MAX)
        return; /* its log has not added us yet, or has removed us; others will report that */
    if (!incarnation_equal(theirs->disks[their_i].incarnation, f->wanted.disks[own].incarnation)) {
        effects->fatal = refuse_wiped(f, f->own_id);
        return;
    }
    if (!members_equal(theirs, &f->wanted))
        memset(f->names, 0, sizeof f->names);
    uint64_t history = f->wanted.origin.history;
    f->wanted = *theirs;
    if (theirs->origin.history == 0)
        f->wanted.origin.history = history;
    bootstrap_advance(f, effects);
}

bool bootstrap_on_announce(struct bootstrap *f, uint64_t member, struct slice bytes,
                           struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    struct bootstrap_record theirs;
    if (!record_decode(bytes, &theirs))
        return false;
    if (f->wanted.formed)
        return true;
    if (member == f->own_id)
        return false;
    uint32_t their_i = record_find(&theirs, member);
    if (f->joins) {
        if (theirs.formed && their_i < RAFT_MEMBERS_MAX)
            on_formed_member(f, &theirs, ret_effects);
        return true;
    }
    uint32_t i = record_find(&f->wanted, member);
    if (i == RAFT_MEMBERS_MAX)
        return true;
    if (!theirs.formed && !members_equal(&theirs, &f->wanted))
        return false;
    /* Ignore an announcement from a disk other than the one in the member's last Hello (step 4). */
    const struct bootstrap_disk *disk = &f->wanted.disks[i];
    if (their_i == RAFT_MEMBERS_MAX || !disk->is_known ||
        !incarnation_equal(theirs.disks[their_i].incarnation, disk->incarnation))
        return true;
    if (theirs.formed) {
        on_formed_member(f, &theirs, ret_effects);
        return true;
    }
    f->heard[i] = (struct bootstrap_announcement){ .any = true, .record = theirs };
    bootstrap_advance(f, ret_effects);
    return true;
}

void bootstrap_on_refused(struct bootstrap *f, uint64_t member, bool is_final,
                          struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    /* A disk that has formed ignores rejections. Only other initial members can know that an
     * initial member's disk was replaced. */
    bool can_know = f->joins || record_find(&f->wanted, member) < RAFT_MEMBERS_MAX;
    if (is_final && !f->wanted.formed && can_know)
        ret_effects->fatal = refuse_wiped(f, f->own_id);
}

void bootstrap_on_members(struct bootstrap *f, const struct membership *members, uint64_t index,
                          struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    if (!f->wanted.formed || index <= f->wanted.index || !membership_by_id(members, f->own_id))
        return;
    struct bootstrap_record record = { .formed = true, .index = index, .origin = f->wanted.origin };
    for (uint32_t i = 0; i < members->member_count; i++) {
        const struct membership_member *member = &members->members[i];
        bool is_own = member->id == f->own_id;
        if (!is_own && !member->has_incarnation)
            continue;
        struct bootstrap_disk *disk = &record.disks[record.count++];
        *disk = (struct bootstrap_disk){ .member = member->id, .is_known = true };
        disk->is_learner = !(member->roles & (RAFT_VOTER | RAFT_VOTER_OUTGOING));
        const uint8_t *incarnation = member->incarnation;
        if (is_own)
            incarnation = f->wanted.disks[record_find(&f->wanted, f->own_id)].incarnation;
        memcpy(disk->incarnation, incarnation, MEMBERSHIP_INCARNATION_BYTES);
    }
    if (disks_equal(&record, &f->wanted) && roles_equal(&record, &f->wanted))
        return;
    f->wanted = record;
    memset(f->names, 0, sizeof f->names);
    names_copy(f, members);
    bootstrap_advance(f, ret_effects);
}

void bootstrap_on_history(struct bootstrap *f, uint64_t history,
                          struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    if (!f->wanted.formed || history == 0 || history == f->wanted.origin.history)
        return;
    f->wanted.origin.history = history;
    bootstrap_advance(f, ret_effects);
}

void bootstrap_on_saved(struct bootstrap *f, struct bootstrap_effects *ret_effects)
{
    *ret_effects = (struct bootstrap_effects){ 0 };
    ASSERT(f->save_in_flight);
    f->save_in_flight = false;
    f->durable = f->saving;
    if (is_durable(f)) {
        ret_effects->announce_all = true;
        announce_prepare(f, ret_effects);
        ret_effects->formed_now = f->durable.formed;
    }
    bootstrap_advance(f, ret_effects);
}
