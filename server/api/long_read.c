#include "server/api/long_read.h"

#include "server/api/api.h"
#include "server/api/caller.h"
#include "server/api/job.h"

static struct long_read *read_of(struct list *link)
{
    return LIST_ENTRY(link, struct long_read, link);
}

static bool permit_take(struct long_read *read)
{
    struct api_call *call = read->call;
    if (read->needs_oversize && atomic_load(&call->api->oversize_is_taken))
        return false;
    return !api_call_is_congested(call) &&
           budget_take(api_call_account(call), BUDGET_LONG_READS, 1);
}

/* Passes the read's permit to a job. If no job is started, releases the permit and returns
 * false. */
static bool start(struct long_read *read, bool must_authorise)
{
    struct budget_account *account = api_call_account(read->call); /* it outlives the call */
    enum etcd_error error = must_authorise ? long_read_authorise(read) : ETCD_OK;
    struct api_job *job = error == ETCD_OK ? read->prepare(read) : NULL;
    if (job) {
        job->long_read = read;
        api_job_start(job);
        return true;
    }
    budget_release(account, BUDGET_LONG_READS, 1);
    if (error != ETCD_OK)
        api_call_abort(read->call, error);
    return false;
}

void long_read_begin(struct long_read *read)
{
    struct api *api = read->call->api;
    /* A permit that was freed in this turn goes to the waiting reads first. */
    if (!(api->has_job_ended && api->read_wait_count > 0) && permit_take(read)) {
        start(read, !read->is_applied);
        return;
    }
    if (!budget_take(api_call_account(read->call), BUDGET_LONG_READ_WAITS, 1)) {
        long_read_refuse(read);
        return;
    }
    read->is_waiting = true;
    api->read_wait_count++;
    list_init(&read->link);
    list_push_back(&api->read_waits, &read->link);
    slow_thread_wait_begin(read->call);
}

void long_read_refuse(struct long_read *read)
{
    read->call->api->jobs_refused++;
    api_call_abort(read->call, read->is_applied ? ETCD_E_TIMEOUT : ETCD_E_TOO_MANY_REQUESTS);
}

void long_read_cancel(struct long_read *read)
{
    struct api_call *call = read->call;
    if (!read->is_waiting)
        return;
    read->is_waiting = false;
    list_remove(&read->link);
    slow_thread_wait_end(call);
    budget_release(api_call_account(call), BUDGET_LONG_READ_WAITS, 1);
    call->api->read_wait_count--;
}

/* ---- revocation ---- */

enum etcd_error long_read_authorise(const struct long_read *read)
{
    enum etcd_error error = caller_check_again(read->call);
    return error != ETCD_OK && read->is_applied ? ETCD_E_TIMEOUT : error;
}

static void abort_if_revoked(struct long_read *read)
{
    enum etcd_error error = long_read_authorise(read);
    if (error != ETCD_OK)
        api_call_abort(read->call, error);
}

void long_reads_end_revoked(struct api *api)
{
    for (struct list *at = api->jobs.next; at != &api->jobs; at = at->next) {
        struct long_read *read = LIST_ENTRY(at, struct api_job, link)->long_read;
        if (read)
            abort_if_revoked(read);
    }
    /* Checking the keys of thousands of waiting reads in one turn would stall the loop, and each is
     * checked when it starts anyway. Aborting one call may end others in the list. */
    struct list left;
    struct list *link;
    list_init(&left);
    list_move_all(&left, &api->read_waits);
    while ((link = list_pop_front(&left))) {
        list_push_back(&api->read_waits, link);
        if (caller_login_revoked(read_of(link)->call))
            abort_if_revoked(read_of(link));
    }
}

/* ---- round-robin scheduling ---- */

/* Moves the principal's reads to the back of the queue, with those of the served account last. */
static void waits_rotate(struct api *api, const struct budget_account *served)
{
    struct list of_principal, of_account;
    list_init(&of_principal);
    list_init(&of_account);
    for (struct list *at = api->read_waits.next; at != &api->read_waits;) {
        struct list *link = at;
        at = at->next;
        const struct budget_account *account = api_call_account(read_of(link)->call);
        if (account->principal != served->principal)
            continue;
        list_move_back(account == served ? &of_account : &of_principal, link);
    }
    list_splice_back(&api->read_waits, &of_principal);
    list_splice_back(&api->read_waits, &of_account);
}

/* A read that is rejected as it starts releases its permit and does not rotate the queue. */
static void waits_advance(struct api *api)
{
    struct list *at = api->read_waits.next;
    while (at != &api->read_waits && api->jobs_running < api->options.jobs_max) {
        struct long_read *read = read_of(at);
        at = at->next;
        if (!permit_take(read))
            continue;
        const struct budget_account *account = api_call_account(read->call);
        long_read_cancel(read);
        if (start(read, true)) {
            waits_rotate(api, account);
            at = api->read_waits.next;
        }
    }
}

void long_reads_turn_end(struct api *api, uint64_t decongestions)
{
    bool may_advance = decongestions != api->decongestions || api->has_job_ended;
    api->decongestions = decongestions;
    api->has_job_ended = false;
    if (may_advance)
        waits_advance(api);
}
