/* Simulates bootstrap under crashes, wipes and lost connections. Messages may arrive long after
 * their sender has died, and in any order across connections. Members may also be added through the
 * log, which records the first disk proposed for each. The link guarantees that bootstrap.h
 * requires of its caller are modeled after rpc/peer/peer.h. Everything else is left to the seed. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/prng.h"
#include "state/members/bootstrap.h"

enum {
    MEMBERS_MAX = 5,
    CONNS_MAX = 64,
    QUEUE_MAX = 8,
    CHAOS_STEPS = 800,
    CALM_STEPS = 20000,
    SLOW_ONE_IN = 32,
    RUNS = 2000,
};

enum item_type { ITEM_HELLO, ITEM_REFUSAL, ITEM_ANNOUNCE };

struct item {
    enum item_type type;
    bool is_final;
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES];
    uint8_t hash[MEMBERSHIP_HASH_BYTES];
    size_t hash_bytes;
    uint8_t bytes[BOOTSTRAP_BYTES_MAX];
    size_t size;
};

struct queue {
    uint32_t count;
    struct item items[QUEUE_MAX];
};

/* A connection from one process (the dialer) to another (the acceptor). */
struct conn {
    bool used;
    bool slow;     /* messages are delayed and outlive their sender */
    bool up;       /* the dialer has received the response */
    bool accepted; /* the acceptor has received the Hello */
    uint32_t dialer, acceptor;
    uint64_t dialer_process, acceptor_process;
    struct queue to_acceptor, to_dialer;
};

struct node {
    bool alive;
    bool fatal; /* the process exited; only chaos restarts it */
    uint64_t process;
    uint32_t applied; /* number of log entries applied */
    bool is_known[MEMBERS_MAX];
    uint8_t seen_incarnations[MEMBERS_MAX][MEMBERSHIP_INCARNATION_BYTES];
    struct bootstrap bootstrap;
    bool saving;
    bool saving_formed;
    uint8_t saving_bytes[BOOTSTRAP_BYTES_MAX];
    size_t saving_size;
    /* Durable state. */
    uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES];
    bool formed;
    uint8_t saved[BOOTSTRAP_BYTES_MAX];
    size_t saved_size;
};

struct world {
    uint64_t seed;
    struct prng prng;
    uint64_t next;
    uint32_t count;
    uint32_t joiners; /* the last `joiners` nodes are added through the log */
    bool allows_majority;
    struct membership initial;
    struct membership no_members;
    /* The log, which is fully committed. Each entry records the disk of one joiner. */
    uint32_t log_count;
    struct {
        uint32_t joiner;
        uint8_t incarnation[MEMBERSHIP_INCARNATION_BYTES];
    } log[MEMBERS_MAX];
    struct node nodes[MEMBERS_MAX];
    struct conn conns[CONNS_MAX];
};

/* Totals over all runs, to confirm that the interesting cases occur. */
struct coverage {
    uint32_t fatal;       /* members that learned that they were wiped */
    uint32_t formed_runs; /* runs in which a member formed during chaos */
};

static uint64_t below(struct world *w, uint64_t bound)
{
    return prng_below(&w->prng, bound);
}

static void conn_close(struct conn *c)
{
    c->used = false;
}

static void item_push(struct queue *q, const struct item *item)
{
    if (q->count < QUEUE_MAX)
        q->items[q->count++] = *item;
}

static struct item item_pop(struct queue *q)
{
    struct item item = q->items[0];
    q->count--;
    memmove(q->items, q->items + 1, q->count * sizeof q->items[0]);
    return item;
}

static struct item hello_of(const struct node *n)
{
    struct item item = { .type = ITEM_HELLO };
    memcpy(item.incarnation, n->incarnation, sizeof item.incarnation);
    struct slice hash = bootstrap_hello_hash(&n->bootstrap);
    item.hash_bytes = hash.size;
    memcpy(item.hash, hash.data, hash.size);
    return item;
}

static void announce(struct world *w, uint32_t from, uint32_t to, struct slice bytes)
{
    for (size_t i = 0; i < CONNS_MAX; i++) {
        struct conn *c = &w->conns[i];
        if (!c->used || !c->up || c->dialer != from || c->acceptor != to ||
            c->dialer_process != w->nodes[from].process)
            continue;
        struct item item = { .type = ITEM_ANNOUNCE, .size = bytes.size };
        memcpy(item.bytes, bytes.data, bytes.size);
        item_push(&c->to_acceptor, &item);
    }
}

/* Kills a process. Messages that it sent may still arrive, but messages to it are lost. */
static void node_kill(struct world *w, uint32_t i)
{
    w->nodes[i].alive = false;
    w->nodes[i].saving = false;
    for (size_t k = 0; k < CONNS_MAX; k++) {
        struct conn *c = &w->conns[k];
        if (c->used && c->acceptor == i)
            conn_close(c);
        else if (c->used && c->dialer == i)
            c->to_dialer.count = 0;
    }
}

static void effects_run(struct world *w, uint32_t i, const struct bootstrap_effects *e)
{
    struct node *n = &w->nodes[i];
    if (e->save) {
        cr_assert_not(n->saving, "seed %lu: two concurrent saves", w->seed);
        n->saving = true;
        n->saving_formed = e->save_formed;
        n->saving_size = e->save_bytes.size;
        memcpy(n->saving_bytes, e->save_bytes.data, e->save_bytes.size);
    }
    if (e->announce_all) {
        for (uint32_t to = 0; to < w->count; to++)
            announce(w, i, to, e->announce);
    }
    if (e->announce_to != 0)
        announce(w, i, (uint32_t)e->announce_to - 1, e->announce);
    if (e->formed_now)
        cr_assert(n->formed, "seed %lu: may vote before its record is durable", w->seed);
    if (e->fatal) {
        cr_assert_not(n->formed, "seed %lu: a formed member exits", w->seed);
        n->fatal = true;
        node_kill(w, i);
    }
}

/* Applies the next log entry on a formed node: the members, with the disks recorded so far. */
static void step_apply(struct world *w, uint32_t i)
{
    struct node *n = &w->nodes[i];
    if (!n->alive || !n->formed || n->applied == w->log_count)
        return;
    n->applied++;
    struct membership m;
    membership_init(&m);
    for (uint32_t k = 0; k < w->count; k++) {
        struct membership_member member = { .id = k + 1, .name = "n", .roles = RAFT_VOTER };
        for (uint32_t e = 0; e < n->applied; e++) {
            if (w->log[e].joiner != k)
                continue;
            member.has_incarnation = true;
            memcpy(member.incarnation, w->log[e].incarnation, sizeof member.incarnation);
        }
        /* Initial members have the disks that this node formed with. */
        const struct bootstrap_record *r = &n->bootstrap.durable;
        for (uint32_t d = 0; d < r->count && k < w->count - w->joiners; d++) {
            if (r->disks[d].member != k + 1)
                continue;
            member.has_incarnation = true;
            memcpy(member.incarnation, r->disks[d].incarnation, sizeof member.incarnation);
        }
        cr_assert_eq(membership_put(&m, &member), MEMBERSHIP_OK);
    }
    struct bootstrap_effects e;
    bootstrap_on_members(&n->bootstrap, &m, n->applied, &e);
    membership_done(&m);
    effects_run(w, i, &e);
}

/* Node i proposes the disk of a joiner that it has met, perhaps long ago. The first proposal
 * wins. */
static void step_propose(struct world *w, uint32_t i, uint32_t joiner)
{
    struct node *n = &w->nodes[i];
    if (joiner < w->count - w->joiners || !n->alive || !n->formed || !n->is_known[joiner])
        return;
    for (uint32_t e = 0; e < w->log_count; e++) {
        if (w->log[e].joiner == joiner)
            return;
    }
    w->log[w->log_count].joiner = joiner;
    memcpy(w->log[w->log_count].incarnation, n->seen_incarnations[joiner],
           MEMBERSHIP_INCARNATION_BYTES);
    w->log_count++;
}

static void node_start(struct world *w, uint32_t i)
{
    struct node *n = &w->nodes[i];
    n->applied = (uint32_t)below(w, n->applied + 1); /* unflushed entries are replayed */
    memset(n->is_known, 0, sizeof n->is_known);
    n->alive = true;
    n->fatal = false;
    n->process = ++w->next;
    struct bootstrap_options options = {
        .own_id = i + 1,
        .incarnation = n->incarnation,
        .initial = i < w->count - w->joiners ? &w->initial : &w->no_members,
        .joins = i >= w->count - w->joiners,
        .saved = slice_of(n->saved, n->saved_size),
    };
    struct bootstrap_effects e;
    cr_assert_eq(bootstrap_open(&n->bootstrap, &options, &e), BOOTSTRAP_OK);
    effects_run(w, i, &e);
}

static void node_wipe(struct world *w, uint32_t i)
{
    struct node *n = &w->nodes[i];
    n->formed = false;
    n->applied = 0;
    n->saved_size = 0;
    put_le64(n->incarnation, ++w->next);
}

static void save_persist(struct node *n)
{
    n->formed = n->saving_formed;
    n->saved_size = n->saving_size;
    memcpy(n->saved, n->saving_bytes, n->saving_size);
}

static void step_saved(struct world *w, uint32_t i)
{
    struct node *n = &w->nodes[i];
    if (!n->alive || !n->saving)
        return;
    n->saving = false;
    save_persist(n);
    struct bootstrap_effects e;
    bootstrap_on_saved(&n->bootstrap, &e);
    effects_run(w, i, &e);
}

static void step_dial(struct world *w, uint32_t from, uint32_t to)
{
    struct node *n = &w->nodes[from];
    if (from == to || !n->alive || !w->nodes[to].alive)
        return;
    struct conn *free_slot = NULL;
    for (size_t i = 0; i < CONNS_MAX; i++) {
        struct conn *c = &w->conns[i];
        if (!c->used)
            free_slot = c;
        else if (c->dialer_process == n->process && c->acceptor == to)
            return;
    }
    if (!free_slot)
        return;
    *free_slot = (struct conn){ .used = true,
                                .slow = below(w, 3) == 0,
                                .dialer = from,
                                .acceptor = to,
                                .dialer_process = n->process,
                                .acceptor_process = w->nodes[to].process };
    struct item hello = hello_of(n);
    item_push(&free_slot->to_acceptor, &hello);
}

/* Called when `process` of `member` has identified itself to node i. Closes connections to the
 * member's older processes, and any older connection that the member dialed. */
static void links_renew(struct world *w, uint32_t i, uint32_t member, uint64_t process,
                        const struct conn *fresh)
{
    for (size_t k = 0; k < CONNS_MAX; k++) {
        struct conn *c = &w->conns[k];
        if (!c->used || c == fresh)
            continue;
        bool is_in = c->acceptor == i && c->dialer == member && c->accepted;
        bool is_out = c->dialer == i && c->acceptor == member && c->up;
        bool replaced = is_in && fresh->acceptor == i;
        if (replaced || (is_in && c->dialer_process != process) ||
            (is_out && c->acceptor_process != process))
            conn_close(c);
    }
}

static void deliver_to_acceptor(struct world *w, struct conn *c)
{
    struct item item = item_pop(&c->to_acceptor);
    struct node *n = &w->nodes[c->acceptor];
    struct bootstrap_effects e;
    if (item.type == ITEM_ANNOUNCE) {
        cr_assert(bootstrap_on_announce(&n->bootstrap, c->dialer + 1,
                                        slice_of(item.bytes, item.size), &e));
        effects_run(w, c->acceptor, &e);
        return;
    }
    uint32_t acceptor = c->acceptor;
    if (item.type == ITEM_REFUSAL) {
        uint32_t dialer = c->dialer;
        conn_close(c);
        bootstrap_on_refused(&n->bootstrap, dialer + 1, item.is_final, &e);
        effects_run(w, acceptor, &e);
        return;
    }
    bool is_final = false;
    const char *why = bootstrap_on_hello(&n->bootstrap, c->dialer + 1, item.incarnation,
                                         slice_of(item.hash, item.hash_bytes), &is_final, &e);
    struct item response = hello_of(n);
    if (why) {
        response.type = ITEM_REFUSAL;
        response.is_final = is_final;
    } else {
        c->accepted = true;
        n->is_known[c->dialer] = true;
        memcpy(n->seen_incarnations[c->dialer], item.incarnation, sizeof item.incarnation);
        links_renew(w, c->acceptor, c->dialer, c->dialer_process, c);
    }
    item_push(&c->to_dialer, &response);
    effects_run(w, acceptor, &e);
}

static void deliver_to_dialer(struct world *w, struct conn *c)
{
    struct item item = item_pop(&c->to_dialer);
    uint32_t i = c->dialer;
    uint32_t other = c->acceptor;
    struct node *n = &w->nodes[i];
    if (!n->alive || n->process != c->dialer_process)
        return;
    struct bootstrap_effects e;
    if (item.type == ITEM_REFUSAL) {
        conn_close(c);
        bootstrap_on_refused(&n->bootstrap, other + 1, item.is_final, &e);
        effects_run(w, i, &e);
        return;
    }
    bool is_final = false;
    if (bootstrap_on_hello(&n->bootstrap, other + 1, item.incarnation,
                           slice_of(item.hash, item.hash_bytes), &is_final, &e)) {
        struct item refusal = { .type = ITEM_REFUSAL, .is_final = is_final };
        item_push(&c->to_acceptor, &refusal);
        effects_run(w, i, &e);
        return;
    }
    c->up = true;
    links_renew(w, i, other, c->acceptor_process, c);
    effects_run(w, i, &e);
    if (!n->alive)
        return;
    bootstrap_on_link_up(&n->bootstrap, other + 1, &e);
    effects_run(w, i, &e);
}

/* Returns a random open connection, or NULL if there is none. */
static struct conn *conn_pick(struct world *w)
{
    struct conn *used[CONNS_MAX];
    uint32_t count = 0;
    for (size_t i = 0; i < CONNS_MAX; i++) {
        if (w->conns[i].used)
            used[count++] = &w->conns[i];
    }
    return count > 0 ? used[below(w, count)] : NULL;
}

static void step_deliver(struct world *w)
{
    struct conn *c = conn_pick(w);
    if (!c || (c->slow && below(w, SLOW_ONE_IN) > 0))
        return;
    bool dialer_gone =
        !w->nodes[c->dialer].alive || w->nodes[c->dialer].process != c->dialer_process;
    if (c->to_acceptor.count > 0 && (c->to_dialer.count == 0 || below(w, 2) == 0))
        deliver_to_acceptor(w, c);
    else if (c->to_dialer.count > 0 && !dialer_gone)
        deliver_to_dialer(w, c);
    else if (dialer_gone)
        conn_close(c); /* the acceptor reads EOF */
}

static void step_chaos(struct world *w, uint32_t wiped_from)
{
    uint32_t i = (uint32_t)below(w, w->count);
    struct node *n = &w->nodes[i];
    switch (below(w, 8)) {
    case 0:
    case 1:
        conn_close(&w->conns[below(w, CONNS_MAX)]);
        break;
    case 2:
        if (!n->alive)
            break;
        if (n->saving && below(w, 2) == 0)
            save_persist(n);
        node_kill(w, i);
        break;
    case 3:
    case 4:
        if (!n->alive && i >= wiped_from)
            node_wipe(w, i);
        break;
    default:
        if (!n->alive)
            node_start(w, i);
        break;
    }
}

static void step_allow_majority(struct world *w, uint32_t i)
{
    struct bootstrap_effects e;
    if (!w->allows_majority || !w->nodes[i].alive)
        return;
    bootstrap_allow_majority(&w->nodes[i].bootstrap, &e);
    effects_run(w, i, &e);
}

static void step_quiet(struct world *w)
{
    uint32_t i = (uint32_t)below(w, w->count);
    switch (below(w, 5)) {
    case 0:
        step_saved(w, i);
        step_allow_majority(w, i);
        break;
    case 4:
        step_apply(w, i);
        step_propose(w, (uint32_t)below(w, w->count), (uint32_t)below(w, w->count));
        break;
    case 1:
        step_dial(w, i, (uint32_t)below(w, w->count));
        break;
    default:
        step_deliver(w);
        break;
    }
}

/* Checks that no two live disks have formed with different sets, and that a formed joiner has the
 * disk that the log records. */
static void check_safety(const struct world *w)
{
    const struct node *first = NULL;
    for (uint32_t i = 0; i < w->count; i++) {
        const struct node *n = &w->nodes[i];
        if (!n->formed)
            continue;
        if (first && w->joiners == 0)
            cr_assert(slice_equal(slice_of(first->saved, first->saved_size),
                                  slice_of(n->saved, n->saved_size)),
                      "seed %lu: two different sets have formed", w->seed);
        first = n;
        bool is_logged = i < w->count - w->joiners;
        for (uint32_t e = 0; e < w->log_count && !is_logged; e++)
            is_logged = w->log[e].joiner == i &&
                        memcmp(w->log[e].incarnation, n->incarnation, sizeof n->incarnation) == 0;
        cr_assert(is_logged, "seed %lu: a disk that is not in the log may vote", w->seed);
        /* A voter must have exactly the disk that its set names. */
        bool named = memmem(n->saved, n->saved_size, n->incarnation, sizeof n->incarnation);
        cr_assert(named, "seed %lu: a wiped disk votes", w->seed);
    }
}

static bool is_finished(const struct world *w)
{
    bool formed = false;
    for (uint32_t i = 0; i < w->count; i++) {
        formed = formed || w->nodes[i].formed;
        if (!w->nodes[i].fatal && !w->nodes[i].formed)
            return false;
    }
    return formed;
}

static void members_fill(struct world *w)
{
    membership_init(&w->initial);
    membership_init(&w->no_members);
    for (uint32_t i = 0; i < w->count; i++) {
        struct membership_member m = { .id = i + 1, .name = "n", .roles = RAFT_VOTER };
        if (i < w->count - w->joiners)
            cr_assert_eq(membership_put(&w->initial, &m), MEMBERSHIP_OK);
        node_wipe(w, i);
    }
}

static void run(uint64_t seed, uint32_t count, uint32_t joiners, bool wipes, struct coverage *cover)
{
    struct world *w = calloc(1, sizeof *w);
    w->seed = seed;
    w->prng = prng_seeded(seed);
    w->count = count;
    w->joiners = joiners;
    members_fill(w);
    uint32_t wiped_from = joiners > 0 ? count - joiners : 0;
    if (!wipes)
        wiped_from = count;
    uint64_t chaos_one_in = 4 + below(w, 200);
    for (int step = 0; step < CHAOS_STEPS; step++) {
        if (step % 4 == 0 && below(w, chaos_one_in) < 4)
            step_chaos(w, wiped_from);
        else
            step_quiet(w);
        check_safety(w);
    }
    bool formed_early = false;
    for (uint32_t i = 0; i < count; i++) {
        formed_early = formed_early || w->nodes[i].formed;
        if (!w->nodes[i].alive)
            node_start(w, i);
    }
    int steps = 0;
    while (!is_finished(w) && steps++ < CALM_STEPS) {
        step_quiet(w);
        check_safety(w);
    }
    cr_assert(is_finished(w), "seed %lu, %u members: no progress", seed, count);
    for (uint32_t i = 0; i < count; i++)
        cover->fatal += w->nodes[i].fatal;
    cover->formed_runs += formed_early;
    membership_done(&w->initial);
    free(w);
}

Test(bootstrap_sim, slow_only_one_set_forms_under_any_faults)
{
    struct coverage cover = { 0 };
    for (uint64_t seed = 1; seed <= RUNS; seed++)
        run(seed, 2 + (uint32_t)(seed % 4), 0, true, &cover);
    cr_assert_gt(cover.fatal, 40, "%u wiped members were detected", cover.fatal);
    cr_assert_gt(cover.formed_runs, 100, "%u runs formed early", cover.formed_runs);
    cr_assert_lt(cover.formed_runs, RUNS - 100, "%u runs formed early", cover.formed_runs);
}

Test(bootstrap_sim, slow_no_member_exits_unless_one_is_wiped)
{
    struct coverage cover = { 0 };
    for (uint64_t seed = 1; seed <= RUNS / 4; seed++)
        run(seed, 3, 0, false, &cover);
    cr_assert_eq(cover.fatal, 0);
}

/* Disks of added members may be wiped at any time. Those of initial members are not, because the
 * log would be lost with them. */
Test(bootstrap_sim, slow_added_members_have_one_disk_each)
{
    struct coverage cover = { 0 };
    for (uint64_t seed = 1; seed <= RUNS; seed++)
        run(seed, 4 + (uint32_t)(seed % 2), 1 + (uint32_t)(seed / 2 % 2), true, &cover);
    cr_assert_gt(cover.fatal, 8, "%u wiped members were detected", cover.fatal);
    cr_assert_gt(cover.formed_runs, 100, "%u runs formed early", cover.formed_runs);
}

/* The log would record the disks of the absent members, so this does not wait for them. */
Test(bootstrap_sim, slow_only_one_majority_forms_while_no_disk_is_lost)
{
    uint32_t partial_runs = 0;
    for (uint64_t seed = 1; seed <= RUNS; seed++) {
        struct world *w = calloc(1, sizeof *w);
        w->seed = seed;
        w->prng = prng_seeded(seed);
        w->count = 3 + (uint32_t)(seed % 3);
        w->allows_majority = true;
        members_fill(w);
        for (int step = 0; step < 4 * CHAOS_STEPS; step++) {
            if (below(w, 40) == 0)
                step_chaos(w, w->count);
            else
                step_quiet(w);
            check_safety(w);
        }
        const struct node *first = &w->nodes[0];
        partial_runs += first->formed && first->bootstrap.durable.count < w->count;
        membership_done(&w->initial);
        free(w);
    }
    cr_assert_gt(partial_runs, 100, "%u runs formed without some member", partial_runs);
}
