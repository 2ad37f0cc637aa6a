#include "tests/sim/fake_witness.h"

#include <stdio.h>
#include <stdlib.h>

#include "backup/repository/kind.h"
#include "server/cluster/change.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/host.h"

enum {
    OBJECTS_MAX = 1024,
    OBJECT_BYTES_MAX = 1024,
    LATE_MAX = 8,
    REQUEST_US = 100000,
    SLOW_US = 3000000,
    LATE_US = 8000000,
    PERIOD_US = 3000000, /* outages last for whole periods of this length */
    OUTAGE_ONE_IN = 8,
    FAULT_ONE_IN = 12, /* for each kind of fault of a request */
};

struct object {
    char name[REPOSITORY_NAME_BYTES_MAX];
    uint8_t bytes[OBJECT_BYTES_MAX];
    size_t size;
    uint64_t stored_us;
    uint64_t known_to; /* one bit per host */
    bool is_racing;    /* only those hosts see it */
};

struct late_put {
    struct fake_witness *witness;
    struct event lands;
    struct object object;
};

struct fake_witness {
    struct sim *sim;
    struct prng rng;
    bool has_faults;
    bool is_racy;
    uint64_t delay_us;     /* of the running job */
    uint64_t next_late_us; /* fake_witness_delay_next_put; 0: none */
    bool is_race_due;
    bool has_voted_twice;
    uint64_t requests;
    struct object objects[OBJECTS_MAX]; /* sorted by name */
    size_t object_count;
    struct witness_record records[OBJECTS_MAX];
    size_t record_count;
    struct late_put late[LATE_MAX];
    bool is_asking;
    struct member_change change;
    struct member_change_request request;
};

struct handle {
    struct repository repository;
    struct fake_witness *witness;
    const struct sim_host *host;
};

struct handle_put {
    struct repository_put put;
    enum repository_mode mode;
    bool was_absent; /* when it began */
    struct object object;
};

/* ---- faults ---- */

static bool happens(struct fake_witness *w)
{
    return w->has_faults && prng_below(&w->rng, FAULT_ONE_IN) == 0;
}

/* Accounts for the request's latency. Returns false if it is lost. */
static bool arrives(const struct handle *h)
{
    struct fake_witness *w = h->witness;
    struct prng period =
        sim_rng(w->sim, SIM_RNG_FAKE_WITNESS, 1 + h->host->index, w->sim->now_us / PERIOD_US);
    bool is_out = w->has_faults && prng_below(&period, OUTAGE_ONE_IN) == 0;
    w->requests++;
    w->delay_us += REQUEST_US - prng_below(&w->rng, REQUEST_US / 2);
    if (happens(w))
        w->delay_us += prng_below(&w->rng, SLOW_US);
    return sim_host_is_up(h->host) && !h->host->is_cut_off_from_witness && !is_out && !happens(w);
}

static enum repository_err unavailable(struct repository *r)
{
    return repository_fail(r, REPOSITORY_E_UNAVAILABLE, "repository is unreachable");
}

/* ---- objects ---- */

static struct object *object_find(struct fake_witness *w, const char *name)
{
    for (size_t i = 0; i < w->object_count; i++)
        if (strcmp(w->objects[i].name, name) == 0)
            return &w->objects[i];
    return NULL;
}

static bool is_record(const struct object *object)
{
    return !strstr(object->name, "probe") && !strstr(object->name, "clusters");
}

static bool repeats(const struct witness_record *record, const struct witness_record *before)
{
    const struct raft_half *a = &record->vote.half, *b = &before->vote.half;
    return record->witness == before->witness && record->number == before->number + 1 &&
           !before->is_closing && record->vote.term == before->vote.term && a->count == b->count &&
           memcmp(a->ids, b->ids, a->count * sizeof a->ids[0]) == 0;
}

/* W1, independently of the members: a witness votes once per term, and never after its closing. */
static void record_check(struct fake_witness *w, const struct object *object)
{
    struct witness_record record;
    struct error error;
    if (!witness_record_unpack(NULL, slice_of(object->bytes, object->size), &record, &error)) {
        sim_fail(w->sim, "witness: %s: %s", object->name, error.message);
        return;
    }
    for (size_t i = 0; i < w->record_count; i++)
        if (w->records[i].witness == record.witness && w->records[i].number == record.number)
            sim_fail(w->sim, "witness: %s was lost, and has been stored again", object->name);
    bool is_vote = !record.is_closing && record.number > 0;
    for (size_t i = 0; i < w->record_count; i++)
        is_vote &= !repeats(&record, &w->records[i]);
    for (size_t i = 0; i < w->record_count && is_vote; i++) {
        const struct witness_record *before = &w->records[i];
        if (before->witness == record.witness &&
            (before->is_closing || before->vote.term >= record.vote.term))
            sim_fail(w->sim, "witness: %s must not follow an earlier record", object->name);
    }
    ASSERT(w->record_count < OBJECTS_MAX);
    w->records[w->record_count++] = record;
}

static bool object_store(struct fake_witness *w, const struct object *object)
{
    if (object_find(w, object->name))
        return false;
    ASSERT(w->object_count < OBJECTS_MAX);
    size_t at = w->object_count++;
    for (; at > 0 && strcmp(w->objects[at - 1].name, object->name) > 0; at--)
        w->objects[at] = w->objects[at - 1];
    w->objects[at] = *object;
    w->objects[at].stored_us = w->sim->now_us;
    if (is_record(object))
        record_check(w, object);
    return true;
}

static bool is_hidden(const struct object *object, const struct sim_host *host)
{
    return object->is_racing && !(object->known_to >> host->index & 1);
}

/* Returns true if the put has overwritten its rival, as in a store that tests the condition first.
 */
static bool race_run(const struct handle *h, struct object *object)
{
    struct fake_witness *w = h->witness;
    struct object *rival = object_find(w, object->name);
    struct error error;
    if (w->is_race_due && is_record(object) && !rival) {
        w->is_race_due = false;
        object->is_racing = true;
    }
    if (!rival || !is_hidden(rival, h->host))
        return false;
    *rival = *object;
    ASSERT(w->record_count < OBJECTS_MAX);
    struct witness_record *second = &w->records[w->record_count++];
    ASSERT(witness_record_unpack(NULL, slice_of(object->bytes, object->size), second, &error));
    w->has_voted_twice = second->vote.term == second[-1].vote.term;
    return true;
}

static void on_late_put(void *owner)
{
    struct late_put *late = owner;
    IGNORE(!object_store(late->witness, &late->object), "nobody is waiting for the outcome");
}

static void put_later(struct fake_witness *w, const struct object *object, uint64_t after_us)
{
    for (struct late_put *late = w->late; late < w->late + LATE_MAX; late++) {
        if (event_is_set(&late->lands))
            continue;
        late->object = *object;
        event_set(&w->sim->events, &late->lands, w->sim->now_us + after_us);
        return;
    }
}

/* ---- repository_kind ---- */

static void kind_close(struct repository *r)
{
    free(r);
}

static enum repository_err kind_put_begin(struct repository *r, const char *name,
                                          enum repository_mode mode,
                                          struct repository_put **ret_put)
{
    struct handle_put *p = calloc(1, sizeof *p);
    ASSERT(p);
    p->mode = mode;
    p->was_absent = !object_find(((struct handle *)r)->witness, name);
    snprintf(p->object.name, sizeof p->object.name, "%s", name);
    p->object.known_to = (uint64_t)1 << ((struct handle *)r)->host->index;
    *ret_put = &p->put;
    return REPOSITORY_OK;
}

static enum repository_err kind_put_write(struct repository_put *put, struct slice bytes)
{
    struct object *object = &((struct handle_put *)put)->object;
    ASSERT(bytes.size <= OBJECT_BYTES_MAX - object->size);
    memcpy(object->bytes + object->size, bytes.data, bytes.size);
    object->size += bytes.size;
    return REPOSITORY_OK;
}

static enum repository_err kind_put_commit(struct repository_put *put)
{
    const struct handle *h = (struct handle *)put->repository;
    struct fake_witness *w = h->witness;
    struct handle_put *p = (struct handle_put *)put;
    struct object *object = &p->object;
    if (!arrives(h))
        return unavailable(put->repository);
    if (race_run(h, object))
        return REPOSITORY_OK;
    if (is_record(object) && (w->next_late_us > 0 || happens(w))) {
        put_later(w, object, w->next_late_us > 0 ? w->next_late_us : prng_below(&w->rng, LATE_US));
        w->next_late_us = 0;
        return unavailable(put->repository);
    }
    bool is_stored = object_store(w, object);
    if (p->mode == REPOSITORY_REPLACE || (w->is_racy && p->was_absent)) {
        *object_find(w, object->name) = *object;
        return happens(w) ? unavailable(put->repository) : REPOSITORY_OK;
    }
    if (happens(w)) /* the response is lost */
        return unavailable(put->repository);
    if (is_stored && !happens(w)) /* otherwise the client has repeated it */
        return REPOSITORY_OK;
    return repository_fail(put->repository, REPOSITORY_E_EXISTS, "%s exists", put->name);
}

static void kind_put_free(struct repository_put *put)
{
    free(put);
}

static enum repository_err kind_get(struct repository *r, const char *name, uint64_t offset,
                                    uint8_t *to, size_t size, struct repository_got *ret_got)
{
    const struct handle *h = (struct handle *)r;
    struct object *object = object_find(h->witness, name);
    if (!arrives(h))
        return unavailable(r);
    if (!object || is_hidden(object, h->host))
        return repository_fail(r, REPOSITORY_E_ABSENT, "%s is not there", name);
    size_t left = offset < object->size ? object->size - (size_t)offset : 0;
    *ret_got = (struct repository_got){ size < left ? size : left, object->size };
    if (ret_got->size > 0)
        memcpy(to, object->bytes + offset, ret_got->size);
    object->known_to |= (uint64_t)1 << h->host->index;
    return REPOSITORY_OK;
}

/* A job's requests all take effect at once, so two candidates would never race. Instead, a listing
 * omits the newest records as if it had been served earlier. */
static enum repository_err kind_list(struct repository *r, const char *prefix, const char *after,
                                     repository_visit_fn *visit, void *owner)
{
    const struct handle *h = (struct handle *)r;
    struct fake_witness *w = h->witness;
    if (!arrives(h))
        return unavailable(r);
    uint64_t age_min_us = w->has_faults ? prng_below(&w->rng, SLOW_US) : 0;
    for (const struct object *o = w->objects; o < w->objects + w->object_count; o++) {
        bool is_missed =
            !(o->known_to >> h->host->index & 1) && w->sim->now_us - o->stored_us < age_min_us;
        if (is_missed || is_hidden(o, h->host) || strncmp(o->name, prefix, strlen(prefix)) != 0 ||
            strcmp(o->name, after) <= 0)
            continue;
        if (!visit(owner, &(struct repository_entry){ o->name, .bytes = o->size }))
            break;
    }
    return REPOSITORY_OK;
}

static enum repository_err kind_remove(struct repository *r, const char *name)
{
    return repository_fail(r, REPOSITORY_E_DENIED, "%s: members may not remove files", name);
}

static const struct repository_kind fake_witness_kind = {
    .scheme = FAKE_WITNESS_URL,
    .syntax = FAKE_WITNESS_URL,
    .close = kind_close,
    .put_begin = kind_put_begin,
    .put_write = kind_put_write,
    .put_commit = kind_put_commit,
    .put_free = kind_put_free,
    .get = kind_get,
    .list = kind_list,
    .remove = kind_remove,
};

enum repository_err fake_witness_open_any(struct repository **ret_repository, const char *url,
                                          struct error *error)
{
    if (strcmp(url, FAKE_WITNESS_URL) != 0)
        return fake_repository_open(ret_repository, url, error);
    struct handle *h = calloc(1, sizeof *h);
    ASSERT(h);
    h->host = sim_proc_current()->host;
    h->witness = h->host->sim->fake_witness;
    h->repository.kind = &fake_witness_kind;
    *ret_repository = &h->repository;
    return REPOSITORY_OK;
}

/* ---- control ---- */

struct fake_witness *fake_witness_new(struct sim *sim)
{
    struct fake_witness *w = calloc(1, sizeof *w);
    ASSERT(w);
    w->sim = sim;
    w->rng = sim_rng(sim, SIM_RNG_FAKE_WITNESS, 0, 0);
    for (struct late_put *late = w->late; late < w->late + LATE_MAX; late++) {
        late->witness = w;
        event_init(&late->lands, on_late_put, late);
    }
    return w;
}

void fake_witness_free(struct fake_witness *w)
{
    for (size_t i = 0; w && i < LATE_MAX; i++)
        event_cancel(&w->sim->events, &w->late[i].lands);
    free(w);
}

uint64_t fake_witness_delay_take(struct fake_witness *w)
{
    if (!w)
        return 0;
    uint64_t delay_us = w->delay_us;
    w->delay_us = 0;
    return delay_us;
}

void fake_witness_set_faults(struct fake_witness *w, bool are_enabled)
{
    if (w)
        w->has_faults = are_enabled;
}

void fake_witness_set_racy(struct fake_witness *w, bool is_racy)
{
    w->is_racy = is_racy;
}

void fake_witness_delay_next_put(struct fake_witness *w, uint64_t by_ms)
{
    w->next_late_us = 1000 * by_ms;
}

void fake_witness_race(struct fake_witness *w)
{
    w->is_race_due = true;
}

bool fake_witness_has_voted_twice(const struct fake_witness *w)
{
    return w && w->has_voted_twice;
}

void fake_witness_wipe(struct fake_witness *w, const char *prefix)
{
    size_t kept = 0;
    for (size_t i = 0; i < w->object_count; i++)
        if (strncmp(w->objects[i].name, prefix, strlen(prefix)) != 0)
            w->objects[kept++] = w->objects[i];
    w->object_count = kept;
}

const struct witness_record *fake_witness_record(const struct fake_witness *w, size_t i)
{
    return w && i < w->record_count ? &w->records[i] : NULL;
}

uint64_t fake_witness_requests(const struct fake_witness *w)
{
    return w->requests;
}

/* ---- the cluster ---- */

static struct sim_host *leader_of(const struct fake_witness *w)
{
    struct sim_host *leader = NULL;
    uint64_t term = 0;
    for (uint32_t i = 0; i < w->sim->options.node_count; i++) {
        struct sim_host *h = &w->sim->hosts[i];
        const struct node_debug_state *node = sim_host_is_up(h) ? sim_host_inspect(h) : NULL;
        if (node && node->status.role == RAFT_LEADER && node->status.term > term) {
            leader = h;
            term = node->status.term;
        }
    }
    return leader;
}

static void on_changed(struct member_change_request *request, enum etcd_error error)
{
    IGNORE(error != ETCD_OK, "fake_witness_want tries again");
    LIST_ENTRY(request, struct fake_witness, request)->is_asking = false;
}

void fake_witness_want(struct fake_witness *w)
{
    struct sim_host *leader = w && !w->is_asking ? leader_of(w) : NULL;
    if (!leader || sim_host_inspect(leader)->membership->wants_witness)
        return;
    w->is_asking = true;
    w->change = (struct member_change){ .type = MEMBER_WANT_WITNESS, .id = 1 };
    w->request = (struct member_change_request){ .changes = &w->change,
                                                 .change_count = 1,
                                                 .done = on_changed };
    struct sim_proc *before = sim_proc_enter(leader->proc);
    node_change_members(sim_host_node(leader), &w->request);
    sim_proc_enter(before);
    sim_proc_wake(leader->proc, w->sim->now_us);
}

bool fake_witness_is_idle(const struct fake_witness *w)
{
    if (!w)
        return true;
    const struct sim_host *leader = leader_of(w);
    const struct node_debug_state *node = leader ? sim_host_inspect(leader) : NULL;
    return node && !membership_needs_witness(node->membership) &&
           !raft_witness_is_in_use(node->raft);
}
