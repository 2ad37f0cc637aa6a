#include <criterion/criterion.h>
#include <stdio.h>

#include "state/members/bootstrap.h"

enum { DISK_BYTES = MEMBERSHIP_INCARNATION_BYTES };

static const uint8_t disk_a[DISK_BYTES] = { 0xa };
static const uint8_t disk_b[DISK_BYTES] = { 0xb };
static const uint8_t disk_c[DISK_BYTES] = { 0xc };
static const uint8_t disk_new[DISK_BYTES] = { 0xff };

/* Creates members 1..count, named n1, n2 and so on. */
static void initial_fill(struct membership *m, uint32_t count)
{
    membership_init(m);
    for (uint32_t i = 1; i <= count; i++) {
        char name[8];
        snprintf(name, sizeof name, "n%u", i);
        struct membership_member member = { .id = i, .name = name, .roles = RAFT_VOTER };
        cr_assert_eq(membership_put(m, &member), MEMBERSHIP_OK);
    }
}

static struct bootstrap_effects opened(struct bootstrap *f, uint64_t own, const uint8_t *disk,
                                       uint32_t count, struct slice saved)
{
    struct membership initial;
    initial_fill(&initial, count);
    struct bootstrap_effects effects;
    struct bootstrap_options options = {
        .own_id = own,
        .incarnation = disk,
        .initial = &initial,
        .saved = saved,
    };
    cr_assert_eq(bootstrap_open(f, &options, &effects), BOOTSTRAP_OK);
    membership_done(&initial);
    return effects;
}

static struct bootstrap_effects receive_hello(struct bootstrap *f, uint64_t member,
                                              const uint8_t *disk)
{
    struct bootstrap_effects effects;
    bool is_final = true;
    const char *why =
        bootstrap_on_hello(f, member, disk, bootstrap_hello_hash(f), &is_final, &effects);
    cr_assert_null(why, "%s", why);
    cr_assert_not(is_final);
    return effects;
}

static struct bootstrap_effects saved(struct bootstrap *f)
{
    struct bootstrap_effects effects;
    bootstrap_on_saved(f, &effects);
    return effects;
}

static struct bootstrap_effects announced(struct bootstrap *f, uint64_t member, struct slice bytes)
{
    struct bootstrap_effects effects;
    cr_assert(bootstrap_on_announce(f, member, bytes, &effects));
    return effects;
}

/* Returns the record for disks a, b and c, as announced by a member that has met all three. */
static struct slice abc(uint8_t bytes[BOOTSTRAP_BYTES_MAX], bool formed)
{
    struct bootstrap f;
    opened(&f, 1, disk_a, 3, (struct slice){ 0 });
    receive_hello(&f, 2, disk_b);
    struct bootstrap_effects e = receive_hello(&f, 3, disk_c);
    cr_assert(e.save);
    memcpy(bytes, e.save_bytes.data, e.save_bytes.size);
    struct slice s = slice_of(bytes, e.save_bytes.size);
    if (!formed)
        return s;
    saved(&f);
    announced(&f, 2, s);
    e = announced(&f, 3, s);
    cr_assert(e.save_formed);
    memcpy(bytes, e.save_bytes.data, e.save_bytes.size);
    return slice_of(bytes, e.save_bytes.size);
}

Test(bootstrap, golden_record)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, true);
    static const uint8_t golden[] = {
        0x08, 1,                                                                       /* formed */
        0x12, 20, 0x08, 1, 0x2a, 16, 0xa, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, /* 1 */
        0x12, 20, 0x08, 2, 0x2a, 16, 0xb, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, /* 2 */
        0x12, 20, 0x08, 3, 0x2a, 16, 0xc, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, /* 3 */
    };
    cr_assert_eq(s.size, sizeof golden);
    cr_assert_arr_eq(s.data, golden, sizeof golden);
}

Test(bootstrap, one_of_three_members_saves_announces_and_forms)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, false);
    struct bootstrap f;
    struct bootstrap_effects e = opened(&f, 1, disk_a, 3, (struct slice){ 0 });
    cr_assert_not(e.save || e.formed_now);
    e = receive_hello(&f, 2, disk_b);
    cr_assert_not(e.save, "one member is still missing");
    bootstrap_on_link_up(&f, 2, &e);
    cr_assert_eq(e.announce_to, 0, "nothing is durable yet");
    e = receive_hello(&f, 3, disk_c);
    cr_assert(e.save && !e.save_formed && !e.announce_all, "durable before announced");
    bootstrap_on_link_up(&f, 3, &e);
    cr_assert_eq(e.announce_to, 0, "still not durable");
    e = saved(&f);
    cr_assert(e.announce_all && !e.formed_now && !e.save);
    cr_assert(slice_equal(e.announce, s));
    bootstrap_on_link_up(&f, 2, &e);
    cr_assert_eq(e.announce_to, 2);
    e = announced(&f, 2, s);
    cr_assert_not(e.save, "one member has not announced");
    e = announced(&f, 3, s);
    cr_assert(e.save && e.save_formed && !e.formed_now,
              "may not vote before the record is durable");
    cr_assert_not(bootstrap_is_formed(&f));
    e = saved(&f);
    cr_assert(e.formed_now && e.announce_all && bootstrap_is_formed(&f));
    cr_assert_eq(bootstrap_hello_hash(&f).size, 0);
}

Test(bootstrap, announcements_count_before_the_local_save_completes)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, false);
    struct bootstrap f;
    opened(&f, 1, disk_a, 3, (struct slice){ 0 });
    receive_hello(&f, 2, disk_b);
    receive_hello(&f, 3, disk_c);
    cr_assert_not(announced(&f, 2, s).save);
    cr_assert_not(announced(&f, 3, s).save);
    struct bootstrap_effects e = saved(&f);
    cr_assert(e.announce_all && e.save && e.save_formed);
}

Test(bootstrap, a_cluster_of_one_forms_immediately)
{
    struct bootstrap f;
    struct bootstrap_effects e = opened(&f, 1, disk_a, 1, (struct slice){ 0 });
    cr_assert(e.save && e.save_formed);
    cr_assert(saved(&f).formed_now);
}

Test(bootstrap, a_restart_resumes)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct bootstrap f;
    struct bootstrap_effects e = opened(&f, 1, disk_a, 3, abc(bytes, false));
    cr_assert_not(e.formed_now || e.save);
    bootstrap_on_link_up(&f, 2, &e);
    cr_assert_eq(e.announce_to, 2);
    announced(&f, 2, abc(bytes, false));
    cr_assert(announced(&f, 3, abc(bytes, false)).save_formed);
    e = opened(&f, 1, disk_a, 3, abc(bytes, true));
    cr_assert(e.formed_now && bootstrap_is_formed(&f));
    e = opened(&f, 1, disk_a, 0, abc(bytes, true));
    cr_assert(e.formed_now, "once formed, the flags are ignored");
}

Test(bootstrap, a_new_disk_replaces_the_old_one_until_formed)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, false);
    struct bootstrap f;
    opened(&f, 1, disk_a, 3, s);
    announced(&f, 2, s);
    struct bootstrap_effects e = receive_hello(&f, 3, disk_new);
    cr_assert(e.save && !e.save_formed);
    cr_assert_not(announced(&f, 3, s).save, "the old disk's announcement no longer counts");
    e = saved(&f);
    cr_assert(e.announce_all && !e.save);
    cr_assert_not(slice_equal(e.announce, s));
}

/* Covers step 4 in bootstrap.c. Member 3 had disk c, announced s, and was wiped. Then a
 * long-delayed Hello from c arrives. What c announced before the new disk's Hello no longer
 * counts. */
Test(bootstrap, a_stale_hello_does_not_revive_an_announcement)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, false);
    struct bootstrap f;
    opened(&f, 1, disk_a, 3, s);
    announced(&f, 3, s);
    cr_assert(receive_hello(&f, 3, disk_new).save);
    receive_hello(&f, 3, disk_c);
    saved(&f);
    saved(&f);
    cr_assert_not(announced(&f, 2, s).save);
}

Test(bootstrap, a_disk_change_during_a_save_is_saved_next)
{
    struct bootstrap f;
    opened(&f, 1, disk_a, 3, (struct slice){ 0 });
    receive_hello(&f, 2, disk_b);
    cr_assert(receive_hello(&f, 3, disk_c).save);
    cr_assert_not(receive_hello(&f, 3, disk_new).save, "one save at a time");
    struct bootstrap_effects e = saved(&f);
    cr_assert(e.save && !e.announce_all);
    cr_assert(saved(&f).announce_all);
}

Test(bootstrap, a_lagging_member_adopts_the_formed_record)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, true);
    struct bootstrap f;
    opened(&f, 1, disk_a, 3, (struct slice){ 0 });
    cr_assert_not(announced(&f, 2, s).save, "ignored from a member that has not said Hello");
    receive_hello(&f, 2, disk_b);
    struct bootstrap_effects e = announced(&f, 2, s);
    cr_assert(e.save && e.save_formed && !e.fatal);
    cr_assert(slice_equal(e.save_bytes, s));
    cr_assert(saved(&f).formed_now);
}

Test(bootstrap, a_wiped_disk_under_an_old_name_is_fatal)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct bootstrap f;
    opened(&f, 1, disk_new, 3, (struct slice){ 0 });
    receive_hello(&f, 2, disk_b);
    struct bootstrap_effects e = announced(&f, 2, abc(bytes, true));
    cr_assert_str_eq(e.fatal,
                     "member n1 (1): this data directory is blank, but the cluster formed with "
                     "another disk for this member; use the old data directory or, if it is lost, "
                     "replace the member with `holdfastctl member replace NAME`");
    cr_assert_not(e.save);
    bootstrap_on_refused(&f, 2, false, &e);
    cr_assert_null(e.fatal, "a transient refusal");
    bootstrap_on_refused(&f, 9, true, &e);
    cr_assert_null(e.fatal, "a refusal from an unknown member");
    bootstrap_on_refused(&f, 2, true, &e);
    cr_assert_not_null(e.fatal);
}

Test(bootstrap, a_formed_member_refuses_another_disk_and_keeps_running)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct bootstrap f;
    opened(&f, 1, disk_a, 3, abc(bytes, true));
    struct bootstrap_effects e;
    bool is_final = false;
    const char *why = bootstrap_on_hello(&f, 3, disk_new, (struct slice){ 0 }, &is_final, &e);
    cr_assert_not_null(strstr(why, "member n3 (3): this data directory is blank"));
    cr_assert(is_final && !e.save);
    cr_assert_null(bootstrap_on_hello(&f, 3, disk_c, (struct slice){ 0 }, &is_final, &e));
    cr_assert_null(bootstrap_on_hello(&f, 7, disk_c, (struct slice){ 0 }, &is_final, &e),
                   "later members are checked against the membership");
    bootstrap_on_refused(&f, 2, true, &e);
    cr_assert_null(e.fatal);
    cr_assert_not(announced(&f, 2, abc(bytes, false)).save);
}

Test(bootstrap, a_blank_member_accepts_only_its_initial_cluster)
{
    struct bootstrap f;
    opened(&f, 1, disk_a, 3, (struct slice){ 0 });
    struct bootstrap_effects e;
    bool is_final = true;
    cr_assert_not_null(bootstrap_on_hello(&f, 7, disk_b, bootstrap_hello_hash(&f), &is_final, &e),
                       "an unknown member");
    cr_assert_not(is_final);
    cr_assert_not_null(bootstrap_on_hello(&f, 2, disk_b, slice_of_text("otherone"), &is_final, &e));
    cr_assert_null(bootstrap_on_hello(&f, 2, disk_b, (struct slice){ 0 }, &is_final, &e),
                   "formed members send no hash");
}

Test(bootstrap, bad_records_are_refused)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, false);
    struct membership initial;
    initial_fill(&initial, 3);
    struct bootstrap f;
    struct bootstrap_effects e;
    struct bootstrap_options o = { .own_id = 1,
                                   .incarnation = disk_a,
                                   .initial = &initial,
                                   .saved = slice_of(s.data, s.size - 1) };
    cr_assert_eq(bootstrap_open(&f, &o, &e), BOOTSTRAP_E_RECORD);
    o.saved = s;
    o.incarnation = disk_new;
    cr_assert_eq(bootstrap_open(&f, &o, &e), BOOTSTRAP_E_DISK);
    o.incarnation = disk_a;
    o.own_id = 9;
    cr_assert_eq(bootstrap_open(&f, &o, &e), BOOTSTRAP_E_DISK);
    o.saved = (struct slice){ 0 };
    cr_assert_eq(bootstrap_open(&f, &o, &e), BOOTSTRAP_E_OWN);
    membership_done(&initial);
    initial_fill(&initial, 2);
    o.own_id = 1;
    o.saved = s;
    cr_assert_eq(bootstrap_open(&f, &o, &e), BOOTSTRAP_E_MEMBERS);
    membership_done(&initial);
}

Test(bootstrap, malformed_announcements_are_harmless)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, true);
    for (size_t size = 0; size < s.size; size++) {
        struct bootstrap f;
        opened(&f, 1, disk_a, 3, (struct slice){ 0 });
        receive_hello(&f, 2, disk_b);
        struct bootstrap_effects e;
        bool is_shorter = size > 2 && (size - 2) % 22 == 0; /* a valid record with fewer members */
        cr_assert_eq(bootstrap_on_announce(&f, 2, slice_of(s.data, size), &e), is_shorter, "%zu",
                     size);
    }
    size_t formed = 0;
    for (size_t bit = 0; bit < s.size * 8; bit++) {
        uint8_t copy[BOOTSTRAP_BYTES_MAX];
        memcpy(copy, s.data, s.size);
        copy[bit / 8] ^= (uint8_t)(1u << (bit % 8));
        struct bootstrap f;
        opened(&f, 1, disk_a, 3, (struct slice){ 0 });
        receive_hello(&f, 2, disk_b);
        struct bootstrap_effects e;
        formed += bootstrap_on_announce(&f, 2, slice_of(copy, s.size), &e) && e.save_formed;
    }
    /* Flips within the third disk leave a valid record. Frame checksums catch those. */
    cr_assert_lt(formed, s.size * 8 / 2);
}

static void restored(struct bootstrap *f, uint64_t own, const uint8_t *disk, uint64_t hash)
{
    struct membership initial;
    initial_fill(&initial, 3);
    struct bootstrap_effects effects;
    struct bootstrap_options options = {
        .own_id = own, .incarnation = disk, .initial = &initial, .restored_hash = hash
    };
    cr_assert_eq(bootstrap_open(f, &options, &effects), BOOTSTRAP_OK);
    membership_done(&initial);
}

/* Covers two members restored from the same snapshot, from different snapshots, and one blank
 * member. */
Test(bootstrap, members_must_start_with_identical_stores)
{
    static const struct {
        uint64_t ours;
        uint64_t theirs;
        bool is_accepted;
    } cases[] = {
        { 0, 0, true }, { 7, 7, true }, { 7, 8, false }, { 7, 0, false }, { 0, 7, false }
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct bootstrap f;
        struct bootstrap other;
        restored(&f, 1, disk_a, cases[i].ours);
        restored(&other, 2, disk_b, cases[i].theirs);
        struct bootstrap_effects effects;
        bool is_final = true;
        const char *why =
            bootstrap_on_hello(&f, 2, disk_b, bootstrap_hello_hash(&other), &is_final, &effects);
        cr_assert_eq(why == NULL, cases[i].is_accepted);
        cr_assert_not(is_final);
    }
}

/* ---- members that are added later ---- */

static struct bootstrap_effects joined(struct bootstrap *f, const uint8_t *disk, struct slice saved)
{
    struct membership no_members;
    membership_init(&no_members);
    struct bootstrap_effects effects;
    struct bootstrap_options options = {
        .own_id = 4,
        .incarnation = disk,
        .initial = &no_members,
        .joins = true,
        .saved = saved,
    };
    cr_assert_eq(bootstrap_open(f, &options, &effects), BOOTSTRAP_OK);
    return effects;
}

/* Restarts member 1 of a formed three-member cluster. */
static void formed_open(struct bootstrap *f)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct slice s = abc(bytes, true);
    cr_assert_eq(bootstrap_voter_count(s, 1), 3);
    cr_assert(opened(f, 1, disk_a, 3, s).formed_now);
}

/* Returns the membership in the log: the initial three, and member 4 with `disk`. */
static struct membership members_of_log(const uint8_t *disk)
{
    static const uint8_t *const disks[] = { disk_a, disk_b, disk_c };
    struct membership m;
    initial_fill(&m, 4);
    for (uint32_t i = 0; i < 4; i++) {
        const uint8_t *from = i < 3 ? disks[i] : disk;
        m.members[i].has_incarnation = from != NULL;
        if (from)
            memcpy(m.members[i].incarnation, from, DISK_BYTES);
    }
    return m;
}

static struct bootstrap_effects log_apply(struct bootstrap *f, const uint8_t *disk, uint64_t index)
{
    struct membership m = members_of_log(disk);
    struct bootstrap_effects e;
    bootstrap_on_members(f, &m, index, &e);
    membership_done(&m);
    return e;
}

Test(bootstrap, a_joiner_waits_for_a_record_that_names_its_disk)
{
    struct bootstrap f, g;
    struct bootstrap_effects e = joined(&f, disk_new, (struct slice){ 0 });
    cr_assert_not(e.save || e.formed_now, "a joiner does not form a cluster of one");
    cr_assert_eq(bootstrap_hello_hash(&f).size, 0);
    cr_assert_not(receive_hello(&f, 1, disk_a).save);
    bootstrap_on_link_up(&f, 1, &e);
    cr_assert_eq(e.announce_to, 0);
    formed_open(&g);
    cr_assert_null(log_apply(&g, NULL, 7).save_bytes.data, "its disk is not known yet");
    bootstrap_on_link_up(&g, 4, &e);
    cr_assert_eq(e.announce_to, 0);
    e = log_apply(&g, disk_new, 8);
    cr_assert(e.save && e.save_formed && !e.announce_all, "durable before announced");
    e = saved(&g);
    cr_assert(e.announce_all);
    e = announced(&f, 1, e.announce);
    cr_assert(e.save && e.save_formed && !e.formed_now);
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    size_t size = e.save_bytes.size;
    memcpy(bytes, e.save_bytes.data, size);
    cr_assert(saved(&f).formed_now);
    cr_assert_eq(bootstrap_voter_count(slice_of(bytes, size), 4), 4);
    cr_assert(joined(&f, disk_new, slice_of(bytes, size)).formed_now,
              "still formed after a restart");
    bootstrap_on_link_up(&g, 4, &e);
    cr_assert_eq(e.announce_to, 4);
}

/* A single-member cluster adds a learner, and then its store is damaged. If startup counted the
 * learner as a member that can repair it, it would discard the store, and no leader could ever be
 * elected. */
Test(bootstrap, learners_do_not_count_as_voters_after_a_restart)
{
    struct bootstrap f;
    formed_open(&f);
    struct membership m = members_of_log(disk_new);
    struct bootstrap_effects e;
    bootstrap_on_members(&f, &m, 8, &e);
    cr_assert(e.save);
    saved(&f);
    for (uint32_t i = 1; i < 4; i++)
        m.members[i].roles = i == 3 ? RAFT_LEARNER | RAFT_VOTER_OUTGOING : RAFT_LEARNER;
    bootstrap_on_members(&f, &m, 9, &e);
    cr_assert(e.save, "no disk has changed, but roles have");
    cr_assert_eq(bootstrap_voter_count(e.save_bytes, 1), 2,
                 "an outgoing voter in a joint config still votes");
    cr_assert_eq(bootstrap_voter_count(e.save_bytes, 2), 3,
                 "a learner counts itself and the voters");
    saved(&f);
    m.members[3].roles = RAFT_LEARNER;
    bootstrap_on_members(&f, &m, 10, &e);
    cr_assert_eq(bootstrap_voter_count(e.save_bytes, 1), 1);
    cr_assert(saved(&f).formed_now);
    bootstrap_on_members(&f, &m, 11, &e);
    cr_assert_not(e.save);
    membership_done(&m);
}

Test(bootstrap, a_joiner_may_not_vote_unless_the_record_names_its_disk)
{
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    struct bootstrap f;
    joined(&f, disk_new, (struct slice){ 0 });
    cr_assert_not(announced(&f, 1, abc(bytes, true)).save,
                  "the record does not include the joiner");
    cr_assert_not(announced(&f, 1, abc(bytes, false)).save);
    struct bootstrap g;
    formed_open(&g);
    log_apply(&g, disk_b, 8);
    struct bootstrap_effects e = saved(&g);
    cr_assert_not(announced(&f, 5, e.announce).fatal, "the sender is not a member");
    e = announced(&f, 1, e.announce);
    cr_assert_not_null(e.fatal, "the record names another disk");
    cr_assert_not(e.save);
    bootstrap_on_refused(&f, 9, true, &e);
    cr_assert_not_null(e.fatal);
}

Test(bootstrap, an_older_state_of_the_log_changes_nothing)
{
    struct bootstrap f;
    formed_open(&f);
    cr_assert(log_apply(&f, disk_new, 8).save);
    saved(&f);
    cr_assert_not(log_apply(&f, NULL, 7).save);
    cr_assert_not(log_apply(&f, disk_new, 9).save, "nothing has changed");
    cr_assert(log_apply(&f, NULL, 10).save);
    saved(&f);
    bool is_final = false;
    struct bootstrap_effects e;
    cr_assert_null(bootstrap_on_hello(&f, 4, disk_b, (struct slice){ 0 }, &is_final, &e));
    log_apply(&f, disk_new, 11);
    cr_assert_not_null(bootstrap_on_hello(&f, 4, disk_b, (struct slice){ 0 }, &is_final, &e));
    cr_assert(is_final, "even while the record is being saved");
}

/* The others formed and added a member before this one learned of either. */
Test(bootstrap, an_initial_member_adopts_a_later_record)
{
    struct bootstrap f, g;
    opened(&f, 2, disk_b, 3, (struct slice){ 0 });
    receive_hello(&f, 1, disk_a);
    formed_open(&g);
    log_apply(&g, disk_new, 8);
    struct bootstrap_effects e = saved(&g);
    e = announced(&f, 1, e.announce);
    cr_assert(e.save && e.save_formed);
    cr_assert(saved(&f).formed_now);
}

Test(bootstrap, a_held_disk_saves_nothing_until_it_is_released)
{
    static struct bootstrap f;
    struct membership initial;
    struct bootstrap_effects effects;
    initial_fill(&initial, 1);
    const struct bootstrap_options options = {
        .own_id = 1, .incarnation = disk_a, .initial = &initial, .is_held = true
    };
    cr_assert_eq(bootstrap_open(&f, &options, &effects), BOOTSTRAP_OK);
    cr_assert_not(effects.save);
    bootstrap_release(&f, &effects);
    cr_assert(effects.save && effects.save_formed);
    membership_done(&initial);
}

Test(bootstrap, the_origin_survives_a_restart_and_is_inherited_by_a_joining_member)
{
    static struct bootstrap f, restarted, joiner;
    struct membership members;
    struct bootstrap_effects effects, ignored;
    initial_fill(&members, 1);
    struct bootstrap_options options = { .own_id = 1,
                                         .incarnation = disk_a,
                                         .initial = &members,
                                         .origin = { .began_ms = 1000, .gives_up = 7 } };
    cr_assert_eq(bootstrap_open(&f, &options, &effects), BOOTSTRAP_OK);
    saved(&f);
    bootstrap_on_history(&f, 8, &effects);
    cr_assert(effects.save);
    saved(&f);
    struct membership_member added = {
        .id = 2, .name = "n2", .roles = RAFT_VOTER, .has_incarnation = true
    };
    memcpy(added.incarnation, disk_b, DISK_BYTES);
    cr_assert_eq(membership_put(&members, &added), MEMBERSHIP_OK);
    bootstrap_on_members(&f, &members, 5, &effects);

    options.origin = (struct bootstrap_origin){ .began_ms = 2000 };
    options.saved = effects.save_bytes;
    cr_assert_eq(bootstrap_open(&restarted, &options, &ignored), BOOTSTRAP_OK);
    options = (struct bootstrap_options){
        .own_id = 2, .incarnation = disk_b, .initial = &members, .joins = true
    };
    cr_assert_eq(bootstrap_open(&joiner, &options, &ignored), BOOTSTRAP_OK);
    announced(&joiner, 1, effects.save_bytes);
    const struct bootstrap_origin expected = { .history = 8, .began_ms = 1000, .gives_up = 7 };
    cr_assert_arr_eq(&restarted.wanted.origin, &expected, sizeof expected);
    cr_assert_arr_eq(&joiner.wanted.origin, &expected, sizeof expected);
    membership_done(&members);
}
