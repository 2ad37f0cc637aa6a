#include "server/api/api.h"

#include "base/assert.h"
#include "server/api/caller.h"
#include "server/keyspace/users.h"

/* A short read that needs more scratch memory becomes a job. Only copies of long values need much;
 * the rest are views. */
#define SCRATCH_BYTES_MAX ((size_t)512 << 10)

/* A decoded message takes more memory than its encoded bytes. An arena has room for this many of
 * the largest messages. */
enum { STREAM_REQUEST_MESSAGES = 4, STREAM_REQUEST_BYTES_MIN = 64 << 10 };

/* ---- streams ---- */

enum { LEADER_MISSES_MAX = 3, STREAMS_SLICE_US = 4000 };

static bool requires_leader(const struct api_call *call)
{
    return grpc_call_metadata(call->grpc)->has_leader;
}

static void streams_check_later(struct services *s)
{
    list_splice_back(&s->streams_to_check, &s->streams);
    hub_want_turn(s->watches.hub);
}

/* Ends a slice of the streams whose login or leader is gone (I10). The end of a stream also ends
 * the streams that it began itself (inner_call.h), which are often next in the list. */
static void streams_check(struct services *s)
{
    struct io *io = s->options.io;
    struct list *node;
    if (list_is_empty(&s->streams_to_check))
        return;
    uint64_t end_us = io->ops->now_us(io) + STREAMS_SLICE_US;
    while ((node = list_pop_front(&s->streams_to_check))) {
        struct api_call *call = LIST_ENTRY(node, struct api_call, link);
        list_push_back(&s->streams, node);
        bool is_known = node_auth_is_known(s->options.node);
        if (is_known && caller_is_shut_out(call))
            api_call_abort(call, node_auth_refusal(s->options.node));
        else if (is_known && caller_is_logged_out(call))
            api_call_abort(call, ETCD_E_PERMISSION_DENIED);
        else if (s->leader_misses >= LEADER_MISSES_MAX && requires_leader(call))
            api_call_abort(call, ETCD_E_NO_LEADER);
        if (io->ops->now_us(io) >= end_us) {
            hub_want_turn(s->watches.hub);
            return;
        }
    }
}

void services_end_streams(struct services *s)
{
    s->is_ending = true;
    service_snapshots_end(s);
    list_splice_back(&s->streams, &s->streams_to_check);
    while (!list_is_empty(&s->streams))
        api_call_abort(LIST_ENTRY(s->streams.next, struct api_call, link), ETCD_E_STOPPED);
    watches_end(&s->watches, s);
}

static void leader_check_set(struct services *s)
{
    struct io *io = s->options.io;
    IGNORE(io_timer_set(io, &s->leader_check, io_now_ms(io) + s->options.election_timeout_ms),
           "without a place for it the next stream tries again");
}

/* Clients of a member that is cut off would wait in vain. So streams that asked for a leader are
 * ended, and their clients look for another member (etcd: monitorLeader). */
static void on_leader_check(void *owner)
{
    struct services *s = owner;
    s->leader_misses = services_have_leader(s) ? 0 : s->leader_misses + 1;
    if (s->leader_misses >= LEADER_MISSES_MAX)
        streams_check_later(s);
    if (!list_is_empty(&s->streams) || !list_is_empty(&s->streams_to_check))
        leader_check_set(s);
}

void services_add_stream(struct services *s, struct api_call *call)
{
    list_push_back(&s->streams, &call->link);
    if (requires_leader(call) && s->leader_check.heap_i == 0)
        leader_check_set(s);
}

/* ---- open, close ---- */

static void on_password_verified(void *owner)
{
    services_on_job_done(owner);
}

static uint32_t auth_jobs_running(const struct services *s)
{
    return s->verifier.jobs_running + s->hashes_running + s->signatures_running;
}

bool services_open(struct services *s, const struct services_options *options)
{
    *s = (struct services){ .options = *options };
    arena_init(&s->scratch, SCRATCH_BYTES_MAX);
    arena_init(&s->stream_request, (size_t)options->request_bytes_max * STREAM_REQUEST_MESSAGES +
                                       STREAM_REQUEST_BYTES_MIN);
    list_init(&s->read_waits);
    list_init(&s->reads_running);
    short_reads_init(&s->short_reads, options->io, &s->cold);
    list_init(&s->lease_checks);
    list_init(&s->snapshots);
    list_init(&s->health_watches);
    list_init(&s->health_watches_due);
    list_init(&s->streams);
    list_init(&s->streams_to_check);
    timer_init(&s->leader_check, on_leader_check, s);
    list_init(&s->signature_waits);
    map_init(&s->signees, hash_seed_random(options->io), SIZE_MAX); /* each has an open call */
    bool has_verifier = verifier_open(
        &s->verifier, &(struct verifier_options){
                          .io = options->io, .on_job_done = on_password_verified, .owner = s });
    sessions_init(&s->sessions, options->io, options->jwt, options->token_ttl_ms);
    bool has_watches =
        watches_open(&s->watches, &(struct watches_options){
                                      .io = options->io,
                                      .node = options->node,
                                      .watches_max = options->watches_max,
                                      .waiting_bytes = options->watch_waiting_bytes,
                                      .request_bytes_max = options->request_bytes_max,
                                      .memory_max = options->response_bytes_max,
                                      .notify_ms = options->watch_notify_ms,
                                  });
    return has_verifier && has_watches;
}

void services_await_jobs(struct services *s, void (*fn)(void *owner), void *owner)
{
    s->jobs_ended = fn;
    s->jobs_ended_owner = owner;
    services_on_job_done(s);
}

void services_on_job_done(struct services *s)
{
    if (s->jobs_ended && auth_jobs_running(s) == 0 && s->packing_bytes == 0)
        s->jobs_ended(s->jobs_ended_owner);
}

void services_close(struct services *s)
{
    if (!s->options.io)
        return; /* the node did not start */
    io_timer_cancel(s->options.io, &s->leader_check);
    watches_close(&s->watches);
    short_reads_done(&s->short_reads);
    sessions_done(&s->sessions);
    service_reflection_free(s->reflection);
    verifier_close(&s->verifier);
    map_done(&s->signees);
    ASSERT(list_is_empty(&s->streams) && list_is_empty(&s->streams_to_check));
    ASSERT(s->jobs_running + s->short_reads.cold_running + auth_jobs_running(s) == 0);
    ASSERT(s->lease_checks_running == 0);
    ASSERT(s->packing_bytes == 0);
    ASSERT(s->read_wait_count + s->lease_check_wait_count == 0);
    ASSERT(s->snapshot_count == 0);
    arena_done(&s->scratch);
    arena_done(&s->stream_request);
}

void services_set_limits(const struct services *s, struct budget *budget)
{
    const struct services_options *o = &s->options;
    /* Of the anonymous calls, only logins get as far as the node's queues. The eviction of calls
     * bounds them; a lower limit here would let a flood refuse everybody's logins. */
    uint32_t queue_max = node_waiting(o->node).max;
    struct budget_limit queue = { .max = queue_max, .anonymous_max = GRPC_ANONYMOUS_CALLS_MAX };
    budget_set_limit(budget, BUDGET_WRITES, queue);
    budget_set_limit(budget, BUDGET_READS, queue);
    budget_set_limit(budget, BUDGET_LEASE_RPCS, (struct budget_limit){ .max = queue_max });
    /* The other half is for membership changes, which only root may request. */
    budget_set_limit(budget, BUDGET_MEMBER_RPCS, (struct budget_limit){ .max = NODE_RPCS_MAX / 2 });
    budget_set_limit(budget, BUDGET_LONG_READS, (struct budget_limit){ .max = o->jobs_max });
    budget_set_limit(budget, BUDGET_LONG_READ_WAITS,
                     (struct budget_limit){ .max = o->read_waits_max });
    budget_set_limit(budget, BUDGET_WATCHES, (struct budget_limit){ .max = o->watches_max });
    budget_set_limit(budget, BUDGET_WATCH_KEY_BYTES,
                     (struct budget_limit){ .max = HUB_KEYS_BYTES_MAX });
    budget_set_limit(
        budget, BUDGET_AUDIT_BYTES,
        (struct budget_limit){ .max = AUDIT_LATE_BYTES, .anonymous_max = AUDIT_LATE_BYTES / 64 });
}

/* How many more requests may wait before half of the capacity is taken; 0 when it is taken. Logins
 * and probes do not count, or a flood of them would hold back authenticated clients. */
static uint64_t capacity_left(const struct services *s, const struct budget *budget,
                              enum budget_resource queue)
{
    struct node_waiting waiting = node_waiting(s->options.node);
    uint64_t queued = queue == BUDGET_WRITES ? waiting.writes : waiting.reads;
    uint64_t limit = budget->pools[BUDGET_POOL_ANONYMOUS].used[queue] + waiting.max / 2;
    limit += queue == BUDGET_READS ? (uint64_t)s->probes_waiting : 0;
    return queued < limit ? limit - queued : 0;
}

/* Resumes held connections a few at a time: all at once they would fill the remaining room. */
static void take_more(struct services *s, struct grpc_server *grpc)
{
    enum { REQUESTS_EACH = 32 }; /* small requests that one receive buffer may hold */
    uint64_t writes = capacity_left(s, grpc_server_budget(grpc), BUDGET_WRITES);
    uint64_t reads = capacity_left(s, grpc_server_budget(grpc), BUDGET_READS);
    uint64_t left = writes < reads ? writes : reads;
    if (left > 0)
        grpc_server_take_more(grpc, 1 + left / REQUESTS_EACH);
}

/* A connection is charged to a name, so every login from before the last check is taken to be its
 * own. One that has a newer token is charged to the user again with its next call. */
static enum budget_tier login_tier(void *services, struct slice user)
{
    struct services *s = services;
    uint64_t checked_revision = s->auth_epoch > 0 ? s->auth_epoch / 2 : UINT64_MAX; /* auth_epoch */
    return caller_login_tier(s, user, checked_revision);
}

/* Running jobs, idle streams and idle connections reach no permission check on their own. */
static void enforce_auth_changes(struct services *s, struct grpc_server *grpc)
{
    bool is_known = node_auth_is_known(s->options.node);
    uint64_t epoch = is_known ? auth_epoch(services_auth(s)) : s->auth_epoch;
    if (epoch != s->auth_epoch || (s->tier_epoch != 0 && caller_tier_epoch(s) == 0)) {
        streams_check_later(s);
        long_reads_end_revoked(s);
    }
    if (caller_tier_epoch(s) != s->tier_epoch)
        grpc_server_reassign(grpc, login_tier);
    s->tier_epoch = caller_tier_epoch(s);
    s->auth_epoch = epoch;
}

void services_turn_end(struct services *s, struct grpc_server *grpc)
{
    if (node_auth_is_known(s->options.node))
        sessions_see_keys(&s->sessions, services_auth(s));
    enforce_auth_changes(s, grpc);
    streams_check(s);
    take_more(s, grpc);
    long_reads_turn_end(s, grpc_server_drains(grpc));
    cold_on_turn(&s->cold, node_page_waits(s->options.node));
    short_reads_turn_end(&s->short_reads);
    watches_turn_end(&s->watches, s);
    service_health_turn_end(s);
}

bool service_wait_begin(struct api_call *call, enum budget_resource queue)
{
    struct budget_account *account = api_call_account(call);
    service_queue_release(call);
    slow_wait_begin(call);
    call->queue = queue;
    call->is_queued = budget_take(account, queue, 1);
    if (capacity_left(call->services, account->budget, queue) == 0 &&
        budget_is_heavy(account, queue))
        api_call_hold(call);
    return call->is_queued;
}

void service_wait_end(struct api_call *call)
{
    service_queue_release(call);
    slow_wait_end(call);
}

void service_queue_release(struct api_call *call)
{
    if (call->is_queued)
        budget_release(api_call_account(call), call->queue, 1);
    call->is_queued = false;
}

void service_submit(struct api_call *call, struct request *request)
{
    if (service_wait_begin(call, BUDGET_WRITES)) {
        node_submit(call->services->options.node, request);
        return;
    }
    request->reply.error = ETCD_E_TOO_MANY_REQUESTS;
    request->done(request);
}

static enum etcd_error authorise_again(void *call)
{
    return caller_check_again(call);
}

void service_read(struct api_call *call, struct read *read)
{
    read->authorise = authorise_again;
    read->caller = call;
    if (service_wait_begin(call, BUDGET_READS))
        node_read(call->services->options.node, read);
    else
        read->done(read, ETCD_E_TOO_MANY_REQUESTS);
}

void service_read_later(struct api_call *call, struct read *read)
{
    if (service_wait_begin(call, BUDGET_READS))
        node_read_later(call->services->options.node, read);
    else
        read->done(read, ETCD_E_TOO_MANY_REQUESTS);
}

const struct auth_status *services_auth(const struct services *s)
{
    return users_auth(machine_users(node_machine(s->options.node)));
}

bool services_have_leader(const struct services *s)
{
    return node_status(s->options.node).raft.leader != 0;
}

bool service_answers_alone(const struct api_call *call)
{
    return grpc_call_is_control(call->grpc) && !services_have_leader(call->services);
}

void service_fill_header(const struct services *s, Etcdserverpb__ResponseHeader *header)
{
    struct node_status status = node_status(s->options.node);
    header->cluster_id = status.cluster_id;
    header->member_id = status.member_id;
    header->raft_term = status.raft.term;
    if (header->revision == 0)
        header->revision = node_revision(s->options.node);
}
