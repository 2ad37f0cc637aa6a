/* The alarm NOSPACE: each member watches its own store. A member that is asked for more than fits
 * raises its alarm (server/api/space.c), and then the whole cluster accepts no puts. Reads, deletes
 * and compactions continue. When a member has been below CLEAR_PERMILLE of its quota for a minute,
 * it ends its alarm by itself.
 *
 * The alarm CORRUPT: members compare the hashes of their states with each heartbeat (I5). The
 * leader gets the hashes of all members. A member that a majority contradicts gets the alarm, and
 * refuses to read or write keys for its clients (server/api/call.c); the others continue. */
#include "server/daemon/alarms.h"

#include "base/assert.h"
#include "base/log.h"

enum { CLEAR_PERMILLE = 900, CLEAR_AFTER_MS = 60 * 1000, LOOK_MS = 1000 };

static void on_done(struct request *request)
{
    LIST_ENTRY(request, struct alarm_request, request)->is_running = false;
}

void alarm_submit(struct node *node, struct alarm_request *r, uint64_t member,
                  enum machine_alarm_type type, bool is_on)
{
    struct machine_alarm alarm = { member, type };
    r->request = (struct request){ .command = machine_alarm_command(&alarm, is_on, r->command),
                                   .done = on_done };
    r->is_running = true;
    node_submit(node, &r->request);
}

/* ---- NOSPACE ---- */

static bool is_ours(const struct alarms *a)
{
    return machine_alarm_is_on(node_alarms(a->node), node_status(a->node).member_id,
                               MACHINE_ALARM_NOSPACE);
}

static bool disk_is_low(const struct alarms *a, uint64_t member)
{
    return machine_alarm_is_on(node_alarms(a->node), member, MACHINE_ALARM_DISK);
}

/* Runs once a second while the alarm is on. */
static void on_look(void *owner)
{
    struct alarms *a = owner;
    uint64_t now_ms = io_now_ms(a->io);
    bool fits =
        a->quota_bytes == 0 || node_used_bytes(a->node) < a->quota_bytes / 1000 * CLEAR_PERMILLE;
    bool has_room = fits && !disk_is_low(a, node_status(a->node).member_id);
    if (!is_ours(a) || !has_room) {
        a->room_since_ms = 0;
    } else if (a->room_since_ms == 0) {
        a->room_since_ms = now_ms;
    } else if (now_ms - a->room_since_ms >= CLEAR_AFTER_MS && !a->no_space.is_running) {
        LOG_INFOF("the store has room again: the alarm NOSPACE ends",
                  log_number("quota-bytes", a->quota_bytes));
        alarm_submit(a->node, &a->no_space, node_status(a->node).member_id, MACHINE_ALARM_NOSPACE,
                     false);
    }
}

static void no_space_turn(struct alarms *a)
{
    if (node_alarms(a->node)->count == 0 || a->timer.heap_i != 0 || !is_ours(a))
        return;
    IGNORE(!io_timer_set(a->io, &a->timer, io_now_ms(a->io) + LOOK_MS),
           "the next turn tries again");
}

/* The check at admission knows neither what a write will copy nor what is queued before it. So the
 * leader also looks at what was really written. Copies do not wait for a majority of low disks:
 * they are small in the log, so followers can lag by any amount of them, and would report too late.
 */
static void growth_turn(struct alarms *a)
{
    const struct keyspace_counts *counts = keyspace_counts(node_keyspace(a->node));
    bool has_put = counts->put_bytes != a->counts.put_bytes;
    bool has_copied = counts->copied_bytes != a->counts.copied_bytes;
    a->counts = *counts;
    if (!has_put || a->no_space.is_running)
        return;
    struct node_status status = node_status(a->node);
    bool is_full = (a->quota_bytes > 0 && node_used_bytes(a->node) >= a->quota_bytes) ||
                   (has_copied && disk_is_low(a, status.member_id));
    if (is_full && status.raft.role == RAFT_LEADER &&
        !machine_alarm_is_on(node_alarms(a->node), 0, MACHINE_ALARM_NOSPACE))
        alarm_submit(a->node, &a->no_space, status.member_id, MACHINE_ALARM_NOSPACE, true);
}

/* When the disks of a majority run low, writes are stopped before one of them fails. */
static void disks_turn(struct alarms *a)
{
    const struct membership *m = node_membership(a->node);
    uint32_t voters = 0;
    uint32_t low = 0;
    uint64_t quiet = 0; /* one of the low members that has no alarm yet */
    if (node_alarms(a->node)->count == 0 || a->disks.is_running ||
        node_status(a->node).raft.role != RAFT_LEADER)
        return;
    for (uint32_t i = 0; i < m->member_count; i++) {
        uint64_t id = m->members[i].id;
        bool is_voter = m->members[i].roles & RAFT_VOTER;
        bool is_low = is_voter && disk_is_low(a, id);
        voters += is_voter;
        low += is_low;
        if (is_low && !machine_alarm_is_on(node_alarms(a->node), id, MACHINE_ALARM_NOSPACE))
            quiet = id;
    }
    if (low > voters / 2 && quiet != 0)
        alarm_submit(a->node, &a->disks, quiet, MACHINE_ALARM_NOSPACE, true);
}

/* ---- CORRUPT ---- */

static void corrupt_turn(struct alarms *a)
{
    uint64_t odd = node_odd_member(a->node);
    if (odd == 0 || a->corrupt.is_running ||
        machine_alarm_is_on(node_alarms(a->node), odd, MACHINE_ALARM_CORRUPT))
        return;
    LOG_ERRORF(
        "a member's state differs from the majority's: it gets the alarm CORRUPT; replace it",
        log_id("member", odd));
    alarm_submit(a->node, &a->corrupt, odd, MACHINE_ALARM_CORRUPT, true);
}

/* ---- life ---- */

void alarms_open(struct alarms *a, struct io *io, struct node *node, uint64_t quota_bytes)
{
    *a = (struct alarms){ .io = io, .node = node, .quota_bytes = quota_bytes };
    timer_init(&a->timer, on_look, a);
}

static void alarms_turn_end(void *self)
{
    struct alarms *a = self;
    if (a->is_stopped) /* turns go on while clients finish */
        return;
    no_space_turn(a);
    growth_turn(a);
    disks_turn(a);
    corrupt_turn(a);
}

static void alarms_stop(void *self)
{
    struct alarms *a = self;
    a->is_stopped = true;
    io_timer_cancel(a->io, &a->timer);
}

const struct component_ops alarms_component = {
    .turn_end = alarms_turn_end,
    .stop = alarms_stop,
};
