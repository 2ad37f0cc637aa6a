#include "state/members/history_conflict.h"

#include <criterion/criterion.h>

enum { OLD = 11, NEW = 22 };

static const uint8_t own_disk[MEMBERSHIP_INCARNATION_BYTES] = { 0xb };
static const uint8_t lost_disk[MEMBERSHIP_INCARNATION_BYTES] = { 0xa };

static struct history_conflict_self self;
static struct peer_hello peer;

/* A member that has bootstrapped on a blank disk, and a member of its original cluster. */
static void setup(void)
{
    self = (struct history_conflict_self){ .origin = { .history = NEW, .began_ms = 2000 },
                                           .incarnation = slice_of(own_disk, sizeof own_disk),
                                           .is_formed = true,
                                           .began_empty = true };
    peer = (struct peer_hello){ .history = { OLD, 1 },
                                .began_ms = 1000,
                                .has_leader = true,
                                .to_incarnation = slice_of(lost_disk, sizeof lost_disk) };
}

TestSuite(history_conflict, .init = setup);

#define EXPECT(verdict) cr_assert_eq(history_conflict_of(&self, &peer), HISTORY_CONFLICT_##verdict)

Test(history_conflict, the_younger_empty_cluster_yields)
{
    EXPECT(YIELD);
    peer.began_ms = self.origin.began_ms;
    EXPECT(REFUSE);
}

Test(history_conflict, a_member_that_kept_its_disk_never_yields)
{
    peer.to_incarnation = (struct slice){ 0 };
    EXPECT(REFUSE);
    peer.to_incarnation = self.incarnation;
    EXPECT(REFUSE);
}

Test(history_conflict, it_also_yields_if_its_replacement_has_not_started)
{
    peer.to_incarnation = (struct slice){ 0 };
    self.is_replaced = true;
    EXPECT(YIELD);
}

Test(history_conflict, a_provisional_restore_yields_to_the_original_and_to_a_later_restore)
{
    self.origin.history = OLD;
    self.began_empty = false;
    self.epoch = self.timeline = 1;
    EXPECT(REFUSE);
    self.is_provisional = true;
    EXPECT(YIELD);
    peer.epoch = 2;
    EXPECT(REFUSE);
    peer = (struct peer_hello){ .history = { OLD, 1 }, .restored_index = 10 };
    self.is_formed = false;
    self.restored_index = 10;
    EXPECT(NONE);
    peer.restored_index++;
    EXPECT(YIELD);
    self.timeline++;
    EXPECT(NONE);
}

Test(history_conflict, a_former_member_yields_to_the_restored_cluster)
{
    self.origin.history = OLD;
    self.follows_restores = true;
    peer.to_incarnation = (struct slice){ 0 };
    peer.epoch = 1;
    EXPECT(YIELD);
    self.timeline = peer.history.timeline; /* the restore has not superseded it */
    EXPECT(NONE);
    self.timeline = 0;
    peer.to_incarnation = self.incarnation; /* it only lags */
    EXPECT(NONE);
    peer.to_incarnation = (struct slice){ 0 };
    self.follows_restores = false;
    EXPECT(NONE);
}

Test(history_conflict, only_a_converted_disk_continues_a_member_of_etcd)
{
    peer = (struct peer_hello){ .to_converted = true };
    EXPECT(REFUSE);
    self.was_converted = true;
    EXPECT(NONE);
    self.was_converted = self.is_formed = false;
    EXPECT(BLANK);
}

Test(history_conflict, restored_data_never_yields)
{
    self.began_empty = false;
    EXPECT(REFUSE);
    self.is_formed = false;
    EXPECT(REFUSE);
}

Test(history_conflict, start_over_counts_only_for_the_history_that_it_names)
{
    self.origin.gives_up = OLD;
    EXPECT(REFUSE);
    self.origin.gives_up = OLD + 1;
    EXPECT(YIELD);
}

Test(history_conflict, a_leftover_start_over_does_not_give_up_a_restored_history)
{
    self.origin.gives_up = OLD;
    self.start_over = (struct start_over){ OLD, 1 };
    peer.history.timeline = 3;
    EXPECT(REFUSE);
    self.is_formed = false;
    EXPECT(BLANK);
    self.start_over.timeline = 3;
    EXPECT(REFUSE);
}

Test(history_conflict, nothing_yields_to_a_peer_without_a_leader)
{
    peer.has_leader = false;
    EXPECT(REFUSE);
}

Test(history_conflict, a_blank_disk_stops_for_any_former_peer)
{
    self.is_formed = peer.has_leader = false;
    self.origin.history = peer.history.id = 0;
    EXPECT(BLANK);
    peer.history.id = self.origin.gives_up = OLD;
    EXPECT(REFUSE);
}

Test(history_conflict, members_of_one_history_or_of_none_are_accepted)
{
    peer.to_incarnation = self.incarnation;
    peer.history.id = NEW;
    EXPECT(NONE);
    peer.history.id = 0;
    EXPECT(NONE);
    peer.history.id = OLD;
    self.origin.history = 0;
    EXPECT(NONE);
}
