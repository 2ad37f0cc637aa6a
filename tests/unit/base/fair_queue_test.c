#include "base/fair_queue.h"

#include <criterion/criterion.h>

static struct fair_queue queue;
static struct fair_node items[10];

static void setup(void)
{
    fair_queue_init(&queue, hash_seed_fixed(1));
}

static void teardown(void)
{
    fair_queue_done(&queue);
}

TestSuite(fair_queue, .init = setup, .fini = teardown);

/* Queues item i for users[i] and connections[i]. */
static void push(const char *users, const char *connections)
{
    for (size_t i = 0; users[i]; i++) {
        const uint64_t keys[] = { (uint64_t)users[i], (uint64_t)connections[i] };
        cr_assert(fair_queue_push(&queue, &items[i], keys, 2));
    }
}

static void expect_order(const char *digits)
{
    for (; *digits; digits++)
        cr_assert_eq(fair_pop(&queue.root), &items[*digits - '0'], "at %s", digits);
    cr_assert_null(fair_pop(&queue.root));
}

Test(fair_queue, flows_take_turns_at_every_level)
{
    push("aaaabb", "xxxyxx");
    cr_assert_eq(items[0].parent->item_count, 3);
    cr_assert_eq(items[0].parent->parent->item_count, 4);
    expect_order("043512");
}

Test(fair_queue, a_removal_costs_no_turn_and_frees_empty_flows)
{
    push("aabc", "xxxx");
    fair_remove(&items[0]);
    fair_remove(&items[2]);
    fair_remove(&items[2]);
    cr_assert_not(fair_is_queued(&items[2]));
    cr_assert_eq(queue.flows.count, 4);
    expect_order("13");
}

Test(fair_queue, a_promoted_node_overtakes_only_its_siblings)
{
    push("abbcc", "xxxxy");
    fair_promote(&items[2]);
    fair_promote(items[4].parent);
    expect_order("02413");
}

Test(fair_queue, items_can_be_removed_during_an_iteration)
{
    push("abab", "xxyx");
    struct fair_node *at = fair_first(&queue.root);
    for (const char *digit = "0213"; *digit; digit++) {
        cr_assert_eq(at, &items[*digit - '0']);
        at = fair_next(at);
        fair_remove(&items[*digit - '0']);
    }
    cr_assert_null(at);
}

Test(fair_queue, an_embedded_flow_rejoins_at_the_back)
{
    struct fair_node flows[2];
    for (size_t i = 0; i < 2; i++) {
        fair_flow_init(&flows[i], &queue.root);
        fair_push(&flows[i], &items[i]);
    }
    fair_remove(&items[0]);
    fair_push(&flows[0], &items[0]);
    expect_order("10");
}

Test(fair_queue, a_failed_push_leaves_no_flow_behind)
{
    const uint64_t keys[] = { 1, 2 };
    queue.flows.count_max = 1;
    cr_assert_not(fair_queue_push(&queue, &items[0], keys, 2));
    cr_assert_eq(queue.flows.count, 0);
    expect_order("");
}
