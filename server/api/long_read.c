#include "server/api/long_read.h"

#include "server/api/api.h"
#include "server/api/caller.h"

static struct long_read *read_of(struct list *link)
{
    return LIST_ENTRY(link, struct long_read, link);
}

static bool slot_take(struct long_read *read)
{
    struct api_call *call = read->call;
    if (read->needs_permit && atomic_load(&call->api->job_permit_is_taken))
        return false;
    return !api_call_is_congested(call) &&
           budget_take(api_call_account(call), BUDGET_LONG_READS, 1);
}

bool long_read_try(struct long_read *read)
{
    const struct api *api = read->call->api;
    /* A slot that has become free in this turn belongs to the reads that wait. */
    return !(api->has_job_ended && api->read_wait_count > 0) && slot_take(read);
}

bool long_read_wait(struct long_read *read)
{
    struct api *api = read->call->api;
    if (!budget_take(api_call_account(read->call), BUDGET_LONG_READ_WAITS, 1))
        return false;
    read->is_waiting = true;
    api->read_wait_count++;
    list_push_back(&api->read_waits, &read->link);
    slow_queue_begin(read->call);
    return true;
}

bool long_read_begin(struct long_read *read)
{
    if (long_read_try(read)) {
        read->begin(read);
        return true;
    }
    bool is_waiting = long_read_wait(read);
    read->call->api->jobs_refused += !is_waiting;
    return is_waiting;
}

void long_read_release(struct api_call *call)
{
    budget_release(api_call_account(call), BUDGET_LONG_READS, 1);
}

void long_read_job_begin(struct long_read *read, struct io_job *job)
{
    struct api *api = read->call->api;
    api->jobs_running++;
    list_push_back(&api->reads_running, &read->link);
    io_offload(api->options.io, job);
}

void long_read_job_end(struct api *api, struct long_read *read)
{
    api->jobs_running--;
    api->has_job_ended = true;
    if (!read)
        return;
    list_remove(&read->link);
    long_read_release(read->call);
}

void long_read_cancel(struct long_read *read)
{
    struct api_call *call = read->call;
    list_remove(&read->link);
    if (!read->is_waiting)
        return;
    read->is_waiting = false;
    slow_queue_end(call);
    budget_release(api_call_account(call), BUDGET_LONG_READ_WAITS, 1);
    call->api->read_wait_count--;
}

/* ---- revocation ---- */

enum etcd_error long_read_authorise(const struct long_read *read)
{
    enum etcd_error error = caller_check_again(read->call);
    return error != ETCD_OK && read->is_applied ? ETCD_E_TIMEOUT : error;
}

/* Checking the keys of thousands of waiting reads at once would stall the loop, and each is checked
 * when it begins. Aborting one call may end others in the list. */
static void abort_revoked(struct list *reads)
{
    struct list left;
    struct list *link;
    list_init(&left);
    list_move_all(&left, reads);
    while ((link = list_pop_front(&left))) {
        struct long_read *read = read_of(link);
        list_push_back(reads, link);
        if (read->is_waiting && !caller_is_logged_out(read->call))
            continue;
        enum etcd_error error = long_read_authorise(read);
        if (error != ETCD_OK)
            api_call_abort(read->call, error);
    }
}

void long_reads_end_revoked(struct api *api)
{
    abort_revoked(&api->reads_running);
    abort_revoked(&api->read_waits);
}

/* ---- taking turns ---- */

/* Moves the reads of the account's principal to the end, and those of the account itself last. */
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
        list_remove(link);
        list_push_back(account == served ? &of_account : &of_principal, link);
    }
    list_splice_back(&api->read_waits, &of_principal);
    list_splice_back(&api->read_waits, &of_account);
}

/* A read that is refused when it begins frees its slot again, and does not use up a turn. */
static void waits_advance(struct api *api)
{
    struct list *at = api->read_waits.next;
    while (at != &api->read_waits && api->jobs_running < api->options.jobs_max) {
        struct long_read *read = read_of(at);
        at = at->next;
        if (!slot_take(read))
            continue;
        const struct budget_account *account = api_call_account(read->call);
        uint32_t running = api->jobs_running;
        long_read_cancel(read);
        read->begin(read);
        if (api->jobs_running > running) {
            waits_rotate(api, account);
            at = api->read_waits.next;
        }
    }
}

void long_reads_turn_end(struct api *api, uint64_t drains)
{
    bool may_advance = drains != api->drains || api->has_job_ended;
    api->drains = drains;
    api->has_job_ended = false;
    if (may_advance)
        waits_advance(api);
}
