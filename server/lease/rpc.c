/* Questions to the leases' clock: renewals, and how long a lease still runs (rpc.h).
 *
 * A question passes these lists:
 * - gathered: it came in, or has to begin again.
 * - confirming: the leader makes sure that it still leads, with one round for all gathered
 *   questions. While the clock is loading, the round ends with a job that reads their leases from
 *   the store, so that no renewal waits until all leases are read.
 * - behind: the leader has not applied the question's read index yet. The round itself never waits
 *   for that, since its confirmation would be too old by then.
 * - held: on the leader, the question waits until the clock starts, the end of an expired lease is
 * in the log, or a checkpoint is cleared. Then it begins again, since this node may have lost
 *   leadership by then.
 * - sent: another member has sent it to the leader.
 * Asking twice does no harm, so a question that is lost is sent again. */
#include "server/lease/rpc.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "proto/entry.h"
#include "proto/pb_arena.h"
#include "server/keyspace/lease.h"
#include "server/lease/expiry.h"
#include "server/node/replica/state.h"
#include "server/node/replica/write_policy.h"

enum { BEHIND_RETRY_MS = 100, REVOKE_BYTES_MAX = 1 << 20 };

/* Questions by their stage. All lists but by_age use lease_rpc.link. */
struct node_lease_rpcs {
    struct node *node;
    struct map by_context;
    struct hash_seed seed;
    uint64_t next_context;
    size_t remote_count;
    struct list gathered;
    struct list confirming;
    struct list behind;
    uint64_t behind_index; /* they begin again when this is applied, */
    uint64_t behind_ms;    /* or at this time */
    struct list held;
    struct list sent;
    struct list by_age;
    struct read read; /* confirms that we lead */
    bool is_reading;
    uint64_t asked_ms;
    uint64_t leader;                    /* the leader that the `sent` questions went to */
    uint64_t news;                      /* node_lease_clock_news when `held` was last moved on */
    enum lease_clock_state clock_state; /* in the last turn */
    struct timer timer;
};

struct lookup_item {
    uint64_t context;
    int64_t id;
    bool found;
    struct keyspace_lease lease;
};

/* The job that reads the leases of one round. Their questions may time out meanwhile. */
struct lease_lookup {
    struct io_job job;
    struct node *node;
    struct kv_view *view;
    uint64_t term;
    enum keyspace_err err;
    size_t count;
    struct lookup_item items[];
};

/* A question from another member, on the leader. */
struct remote_ask {
    struct lease_rpc ask;
    struct node *node;
    uint64_t member;
    uint64_t context; /* the other member's number for it */
};

static void stage_set(struct lease_rpc *ask, struct list *stage)
{
    list_remove(&ask->link);
    list_push_back(stage, &ask->link);
}

/* A lease does not expire while a renewal that reached the leader in time waits there. */
static void lease_pin(struct node *node, const struct lease_rpc *ask)
{
    struct lease_entry *e = ask->renews ? node_lease_find(node, ask->id) : NULL;
    if (e && node_lease_left_ms(node, e) > 0)
        e->renewal = ask->context;
}

/* Even after a timeout the lease has its full time, in which the client can try again. */
static void lease_unpin(struct node *node, const struct lease_rpc *ask)
{
    struct lease_entry *e = ask->renews ? node_lease_find(node, ask->id) : NULL;
    if (!e || e->renewal != ask->context)
        return;
    if (node_lease_left_ms(node, e) < (uint64_t)e->ttl_s * 1000)
        node_lease_renew(node, e);
    e->renewal = 0;
}

static void ask_finish(struct node *node, struct lease_rpc *ask, enum etcd_error error)
{
    lease_unpin(node, ask);
    map_remove(&node->lease_rpcs->by_context, ask->context);
    list_remove(&ask->link);
    list_remove(&ask->age);
    ask->done(ask, error);
}

/* ---- waiting has an end ---- */

static void timer_renew(struct node *node)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    if (list_is_empty(&a->by_age))
        return;
    uint64_t deadline_ms = LIST_ENTRY(a->by_age.next, struct lease_rpc, age)->deadline_ms;
    /* The turn in which the timer fires retries them. */
    if (!list_is_empty(&a->behind) && a->behind_ms > io_now_ms(node->io) &&
        a->behind_ms < deadline_ms)
        deadline_ms = a->behind_ms;
    if (!io_timer_set(node->io, &a->timer, deadline_ms))
        node_fail(node, EXIT_CODE_FAILURE, "a timer cannot be set", "out of memory");
}

static void on_timer(void *owner)
{
    struct node *node = owner;
    struct node_lease_rpcs *a = node->lease_rpcs;
    uint64_t now_ms = io_now_ms(node->io);
    while (!list_is_empty(&a->by_age)) {
        struct lease_rpc *ask = LIST_ENTRY(a->by_age.next, struct lease_rpc, age);
        if (ask->deadline_ms > now_ms)
            break;
        ask_finish(node, ask, ETCD_E_TIMEOUT);
    }
    timer_renew(node);
}

/* ---- on the leader ---- */

/* This node leads, or did until a moment ago. */
static void ask_answer(struct node *node, struct lease_rpc *ask)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    if (node->status.role != RAFT_LEADER) {
        stage_set(ask, &a->gathered);
        return;
    }
    lease_pin(node, ask);
    struct lease_entry *e = node_lease_find(node, ask->id);
    bool is_running = node_lease_clock_state(node) == LEASE_CLOCK_RUNNING;
    bool is_over = e && node_lease_left_ms(node, e) == 0; /* and is about to be ended */
    bool has_checkpoint = e && ask->renews && e->remaining_s > 0;
    if (has_checkpoint && !is_over)
        node_lease_clear_checkpoint(node, e->id);
    if (!is_running || is_over || has_checkpoint) {
        stage_set(ask, &a->held);
        return;
    }
    if (e && ask->renews)
        node_lease_renew(node, e);
    if (e)
        ask->answer =
            (struct lease_answer){ true, e->ttl_s, (int64_t)(node_lease_left_ms(node, e) / 1000) };
    ask_finish(node, ask, ETCD_OK);
}

/* Another member may have been elected between the round that confirmed us and now. A new leader
 * adds an election time-out to each lease, so the round does not count if more than that has
 * passed. */
static bool round_is_late(const struct node *node)
{
    return io_now_ms(node->io) - node->lease_rpcs->asked_ms > node->options.election_timeout_ms;
}

/* Questions that the round has not answered or held begin again. */
static void round_end(struct node *node)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    a->is_reading = false;
    list_splice_back(&a->gathered, &a->confirming);
    bool is_stopping = node->is_leaving || node->is_closing || node->has_failed;
    if (!is_stopping && !list_is_empty(&a->gathered))
        node_want_turn_in(node, 1);
}

/* The renewal need not be remembered: when the clock starts, it gives each lease without a
 * checkpoint its full time. */
static void ask_answer_stored(struct node *node, struct lease_rpc *ask,
                              const struct lookup_item *item)
{
    const struct keyspace_lease *lease = &item->lease;
    if (item->found && ask->renews && lease->remaining_s > 0) {
        node_lease_clear_checkpoint(node, lease->id);
        stage_set(ask, &node->lease_rpcs->held);
        return;
    }
    if (item->found)
        ask->answer =
            (struct lease_answer){ true, lease->ttl_s,
                                   lease->remaining_s > 0 ? lease->remaining_s : lease->ttl_s };
    ask_finish(node, ask, ETCD_OK);
}

static void lookup_run(struct io_job *job)
{
    struct lease_lookup *lookup = LIST_ENTRY(job, struct lease_lookup, job);
    for (size_t i = 0; i < lookup->count && lookup->err == KEYSPACE_OK; i++) {
        struct lookup_item *item = &lookup->items[i];
        lookup->err = keyspace_lease_find(lookup->view, item->id, &item->lease, &item->found);
    }
}

/* After an error the questions begin again. If the store is damaged, the load stops the node. */
static void lookup_done(struct io_job *job)
{
    struct lease_lookup *lookup = LIST_ENTRY(job, struct lease_lookup, job);
    struct node *node = lookup->node;
    kv_view_close(lookup->view);
    gate_leave(&node->gate, GATE_JOB);
    bool is_valid = lookup->err == KEYSPACE_OK && !node->has_failed && !round_is_late(node) &&
                    lookup->term == node->status.term &&
                    node_lease_clock_state(node) == LEASE_CLOCK_LOADING;
    for (size_t i = 0; is_valid && i < lookup->count; i++) {
        struct lease_rpc *ask = map_get(&node->lease_rpcs->by_context, lookup->items[i].context);
        if (ask)
            ask_answer_stored(node, ask, &lookup->items[i]);
    }
    free(lookup);
    round_end(node);
}

static void lookup_begin(struct node *node)
{
    struct list *asks = &node->lease_rpcs->confirming;
    size_t count = 0;
    for (struct list *at = asks->next; at != asks; at = at->next)
        count++;
    struct lease_lookup *lookup = calloc(1, sizeof *lookup + count * sizeof lookup->items[0]);
    struct keyspace_read read;
    if (!lookup || keyspace_read_begin(node->keyspace, NULL, &read) != KEYSPACE_READ_OK) {
        free(lookup);
        round_end(node);
        return;
    }
    lookup->view = read.view;
    lookup->node = node;
    lookup->term = node->status.term;
    for (struct list *at = asks->next; at != asks; at = at->next) {
        const struct lease_rpc *ask = LIST_ENTRY(at, struct lease_rpc, link);
        lookup->items[lookup->count++] =
            (struct lookup_item){ .context = ask->context, .id = ask->id };
    }
    node_job_begin(node, &lookup->job, lookup_run, lookup_done);
}

/* Whether a user may revoke a lease is decided in apply. Until then only its owner and root are
 * believed, or any user could hold up its renewals. */
static bool is_believed(struct node *node, const struct entry_header *header, int64_t id)
{
    const struct lease_entry *e = node_lease_find(node, id);
    return header->user.size == 0 || (e && e->owner == checksum(header->user, 0)) ||
           node_write_priority(node, &(struct write_priority_cache){ 0 }, header->auth_revision,
                               header->user) != WRITE_PRIORITY_USER;
}

/* Removes the leases that the entry revokes. False: it cannot be read. */
static bool revoked_remove(struct node *node, struct map *leases, const struct raft_entry *entry)
{
    struct entry_header header;
    struct slice payload;
    size_t size;
    if (!entry)
        return false;
    if (entry->type != RAFT_ENTRY_COMMAND || machine_command_case(entry_payload(entry->bytes)) !=
                                                 HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE)
        return true;
    if (entry_decode(entry->bytes, &header, &payload, &size) != ENTRY_OK)
        return false;
    struct arena arena;
    arena_init(&arena, REVOKE_BYTES_MAX);
    const Holdfastpb__Command *command = (const Holdfastpb__Command *)pb_arena_unpack(
        &arena, &holdfastpb__command__descriptor, payload);
    bool is_read = command && command->command_case == HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    for (size_t i = 0; is_read && i < command->lease_revoke->n_ids; i++) {
        int64_t id = command->lease_revoke->ids[i];
        if (map_get(leases, (uint64_t)id) && is_believed(node, &header, id))
            map_remove(leases, (uint64_t)id);
    }
    arena_done(&arena);
    return is_read;
}

/* Collects the running leases whose renewals have already waited for apply, and that no unapplied
 * entry revokes. A backlog in apply must not make them expire.
 * False: the map is not to be used. */
static bool renewable_find(struct node *node, uint64_t applied_index, struct map *leases)
{
    struct list *asks = &node->lease_rpcs->confirming;
    uint64_t last = 0;
    if (node_lease_clock_state(node) != LEASE_CLOCK_RUNNING)
        return false;
    for (struct list *at = asks->next; at != asks; at = at->next) {
        struct lease_rpc *ask = LIST_ENTRY(at, struct lease_rpc, link);
        if (!ask->renews || ask->index <= applied_index || !node_lease_find(node, ask->id))
            continue;
        if (!map_get(leases, (uint64_t)ask->id) && !map_put(leases, (uint64_t)ask->id, ask))
            return false;
        last = ask->index > last ? ask->index : last;
    }
    for (uint64_t index = applied_index + 1; index <= last; index++) {
        if (!revoked_remove(node, leases, raft_entry_at(node->raft, index)))
            return false;
    }
    return true;
}

/* Leaves only the questions in the round that the applied state can answer. */
static void behind_sort_out(struct node *node, uint64_t read_index)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    uint64_t applied_index = machine_newest(node->machine)->applied.index;
    struct map renewable;
    map_init(&renewable, a->seed, a->by_context.count);
    bool may_renew = renewable_find(node, applied_index, &renewable);
    for (struct list *at = a->confirming.next, *next; at != &a->confirming; at = next) {
        struct lease_rpc *ask = LIST_ENTRY(at, struct lease_rpc, link);
        bool is_retry = ask->index != 0;
        next = at->next;
        ask->index = is_retry ? ask->index : read_index;
        if (ask->index <= applied_index ||
            (may_renew && is_retry && ask->renews && map_get(&renewable, (uint64_t)ask->id)))
            continue;
        if (list_is_empty(&a->behind)) {
            a->behind_index = read_index;
            a->behind_ms = io_now_ms(node->io) + BEHIND_RETRY_MS;
        }
        stage_set(ask, &a->behind);
    }
    map_done(&renewable);
    timer_renew(node);
}

static void on_confirmed(struct read *read, enum etcd_error error)
{
    struct node_lease_rpcs *a = LIST_ENTRY(read, struct node_lease_rpcs, read);
    struct node *node = a->node;
    bool is_confirmed = error == ETCD_OK && !round_is_late(node);
    if (is_confirmed)
        behind_sort_out(node, read->index);
    if (is_confirmed && node_lease_clock_state(node) == LEASE_CLOCK_LOADING) {
        lookup_begin(node);
        return;
    }
    while (is_confirmed && !list_is_empty(&a->confirming))
        ask_answer(node, LIST_ENTRY(a->confirming.next, struct lease_rpc, link));
    round_end(node);
}

static void confirm_begin(struct node *node)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    if (a->is_reading || list_is_empty(&a->gathered))
        return;
    list_splice_back(&a->confirming, &a->gathered);
    a->is_reading = true;
    a->asked_ms = io_now_ms(node->io);
    a->read.done = on_confirmed;
    a->read.skips_apply = true;
    node_read(node, &a->read);
    node_want_turn(node); /* the turn asks the other members */
}

/* ---- on another member ---- */

static void send_gathered(struct node *node)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    while (!list_is_empty(&a->gathered)) {
        struct lease_rpc *ask = LIST_ENTRY(a->gathered.next, struct lease_rpc, link);
        struct peer_lease_rpc out = { ask->context, ask->id, ask->renews };
        if (!peer_net_send_lease_rpc(node->peers, node->status.leader, &out))
            return; /* the next turn with a link tries again */
        stage_set(ask, &a->sent);
    }
}

static void on_peer_answer(void *owner, uint64_t member, const struct peer_lease_response *answer)
{
    struct node *node = owner;
    struct lease_rpc *ask = map_get(&node->lease_rpcs->by_context, answer->context);
    (void)member; /* the member that answered was the leader then */
    if (!ask)
        return;
    if (answer->refused) {
        stage_set(ask, &node->lease_rpcs->gathered);
        node_want_turn_in(node, 1);
        return;
    }
    ask->answer = (struct lease_answer){ answer->found, answer->ttl_s, answer->remaining_s };
    ask_finish(node, ask, ETCD_OK);
}

static void remote_done(struct lease_rpc *ask, enum etcd_error error)
{
    struct remote_ask *remote = LIST_ENTRY(ask, struct remote_ask, ask);
    struct peer_lease_response answer = {
        .context = remote->context,
        .refused = error != ETCD_OK,
        .found = ask->answer.found,
        .ttl_s = ask->answer.ttl_s,
        .remaining_s = ask->answer.remaining_s,
    };
    if (error != ETCD_E_STOPPED)
        peer_net_send_lease_response(remote->node->peers, remote->member, &answer);
    remote->node->lease_rpcs->remote_count--;
    free(remote);
}

/* Each member divides requests_max questions among its principals. There is a place here for all
 * of them, so no principal can take another's. */
static void on_peer_request(void *owner, uint64_t member, const struct peer_lease_rpc *ask)
{
    struct node *node = owner;
    struct node_lease_rpcs *a = node->lease_rpcs;
    bool is_admitted = node->status.role == RAFT_LEADER && !node->is_leaving &&
                       a->remote_count < (size_t)RAFT_MEMBERS_MAX * node->options.requests_max;
    struct remote_ask *remote = is_admitted ? calloc(1, sizeof *remote) : NULL;
    if (!remote) {
        struct peer_lease_response refused = { .context = ask->context, .refused = true };
        peer_net_send_lease_response(node->peers, member, &refused);
        return;
    }
    a->remote_count++;
    *remote = (struct remote_ask){ .node = node, .member = member, .context = ask->context };
    remote->ask.id = ask->id;
    remote->ask.renews = ask->renews;
    remote->ask.done = remote_done;
    node_lease_rpc(node, &remote->ask);
}

/* ---- for all ---- */

void node_lease_rpc(struct node *node, struct lease_rpc *ask)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    enum etcd_error error = ETCD_OK;
    ask->answer = (struct lease_answer){ 0 };
    ask->context = a->next_context++;
    ask->index = 0;
    if (node->has_failed || node->is_leaving)
        error = ETCD_E_STOPPED;
    else if (node_is_read_only(node))
        error = node->options.start.kind == START_FORK ? ETCD_E_FORK : ETCD_E_STANDBY;
    else if (!map_put(&a->by_context, ask->context, ask))
        error = ETCD_E_TOO_MANY_REQUESTS;
    if (error != ETCD_OK) {
        ask->done(ask, error);
        return;
    }
    ask->deadline_ms = io_now_ms(node->io) + node->requests.timeout_ms;
    bool is_alone = list_is_empty(&a->by_age);
    list_init(&ask->link);
    list_init(&ask->age);
    list_push_back(&a->gathered, &ask->link);
    list_push_back(&a->by_age, &ask->age);
    lease_pin(node, ask);
    if (is_alone)
        timer_renew(node);
}

/* Pins the leases of the renewals that arrived before the clock ran. */
static void clock_follow(struct node *node)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    enum lease_clock_state before = a->clock_state;
    a->clock_state = node_lease_clock_state(node);
    if (a->clock_state != LEASE_CLOCK_RUNNING || before == LEASE_CLOCK_RUNNING)
        return;
    for (struct list *at = a->by_age.next; at != &a->by_age; at = at->next)
        lease_pin(node, LIST_ENTRY(at, struct lease_rpc, age));
}

static void asks_on_turn(struct node *node)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    uint64_t leader = node->status.leader;
    bool leads = node->status.role == RAFT_LEADER;
    clock_follow(node);
    if (a->news != node_lease_clock_news(node))
        list_splice_back(&a->gathered, &a->held);
    a->news = node_lease_clock_news(node);
    if (list_is_empty(&a->by_age) || node->is_closing)
        return;
    if (machine_newest(node->machine)->applied.index >= a->behind_index ||
        io_now_ms(node->io) >= a->behind_ms)
        list_splice_back(&a->gathered, &a->behind);
    bool is_up = !leads && leader != 0 && peer_net_is_up(node->peers, leader);
    if (leader != a->leader || !is_up)
        list_splice_back(&a->gathered, &a->sent);
    a->leader = leader;
    if (leads)
        confirm_begin(node);
    else if (is_up)
        send_gathered(node);
}

static bool asks_open(struct node *node)
{
    struct node_lease_rpcs *a = calloc(1, sizeof *a);
    node->lease_rpcs = a;
    if (!a)
        return false;
    a->node = node;
    a->seed = hash_seed_random(node->io);
    size_t count_max = node->options.requests_max;
    map_init(&a->by_context, a->seed, (RAFT_MEMBERS_MAX + 1) * count_max);
    /* Random, so that an answer to an earlier process is not taken for one to this process. */
    a->next_context = node->io->ops->random(node->io) / 2 + 1;
    list_init(&a->gathered);
    list_init(&a->confirming);
    list_init(&a->behind);
    list_init(&a->held);
    list_init(&a->sent);
    list_init(&a->by_age);
    timer_init(&a->timer, on_timer, node);
    return true;
}

static void asks_stop(struct node *node)
{
    struct node_lease_rpcs *a = node->lease_rpcs;
    while (!list_is_empty(&a->by_age))
        ask_finish(node, LIST_ENTRY(a->by_age.next, struct lease_rpc, age), ETCD_E_STOPPED);
    io_timer_cancel(node->io, &a->timer);
}

static void asks_done(struct node *node)
{
    if (!node->lease_rpcs)
        return;
    io_timer_cancel(node->io, &node->lease_rpcs->timer);
    map_done(&node->lease_rpcs->by_context);
    free(node->lease_rpcs);
}

static void set_handlers(struct node *node, struct peer_options *options)
{
    (void)node;
    options->handlers.on_lease_rpc = on_peer_request;
    options->handlers.on_lease_response = on_peer_answer;
}

const struct node_module node_lease_rpc_module = {
    .open = asks_open,
    .on_turn = asks_on_turn,
    .stop = asks_stop,
    .configure_peers = set_handlers,
    .done = asks_done,
};
