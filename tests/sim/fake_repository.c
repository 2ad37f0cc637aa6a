#include "tests/sim/fake_repository.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/format/demotion_record.h"
#include "backup/format/marker.h"
#include "backup/format/tail.h"
#include "backup/repository/kind.h"
#include "backup/restore/merge.h"
#include "backup/restore/redo.h"
#include "base/assert.h"
#include "base/number.h"
#include "server/archiver/internal.h"
#include "tests/sim/aged_listing.h"
#include "tests/sim/host.h"
#include "tests/support/object_name.h"

enum {
    PERIOD_US = 3000000,  /* outages last for whole periods of this length */
    OUTAGE_ONE_IN = 5,    /* one period in this many is an outage */
    FAIL_ONE_IN = 20,     /* one call in this many fails before it takes effect */
    LOSE_ONE_IN = 30,     /* and one in this many afterwards */
    ROLL_BACK_ONE_IN = 3, /* one repository in this many is rolled back */
    REPAIR_MS = 15000,    /* time for the archiver to replace the lost objects */
    MERGE_US = 5000000,   /* between attempts to bundle segments */
    MERGED_SEGMENTS = 4,
    PAGE_LATENCY_FACTOR = 5,
    MARKER_US = 5,             /* to pass one */
    THROTTLE_US_MAX = 1000000, /* that a throttled call spends on its retries */
    THROTTLE_FAIL_ONE_IN = 4,  /* such calls use them up */
    SLOW_US = 12000000,        /* for a put, with FAKE_REPOSITORY_SLOW */
};

struct object {
    uint64_t number;  /* sequence number of the put */
    uint64_t gone_at; /* put_count when it was removed */
    const struct sim_host *writer;
    char name[REPOSITORY_NAME_BYTES_MAX];
    uint8_t *bytes;
    size_t size;
};

struct trap {
    enum fake_repository_fault fault;
    const char *part;
    uint64_t hits; /* number of puts that hit it */
    const struct sim_host *victim;
};

struct fake_repository {
    struct fake_repository_traits traits;
    uint64_t job_count;
    struct trap trap;
    struct fake_repository *second; /* NULL: not used yet */
    bool is_second;
    uint64_t delay_us; /* for the running job */
    uint64_t races;
    struct sim *sim;
    struct prng rng;
    uint64_t outage_seed; /* seed for the outage periods */
    bool is_healthy;
    bool has_lost_record; /* in a rollback */
    uint64_t put_count;
    uint64_t repaired_us;   /* earliest time at which a rollback counts as repaired */
    uint64_t merge_us;      /* when segments are next bundled */
    struct object *objects; /* sorted by name */
    size_t count;
    size_t capacity;
    bool has_segment_removal;
    struct object *gone; /* removed since the last rollback */
    size_t gone_count;
    size_t gone_capacity;
    struct object *late; /* puts that have timed out, and are not stored yet */
    size_t late_count;
    size_t late_capacity;
};

struct handle {
    struct repository repository;
    struct fake_repository *fake_repository;
    const struct sim_host *host; /* the user of this handle; NULL: a tool */
    bool may_remove;
    const char *reader; /* NULL: A1 does not apply */
    uint64_t job;       /* job_count at its last request */
    uint64_t requests;  /* in that job */
    uint64_t throttled_ms; /* of pauses, until the store stops rejecting half of a tool's calls */
};

struct handle_put {
    struct repository_put put;
    bool was_absent; /* when it began */
    uint8_t *bytes;
    size_t size;
};

static struct fake_repository *fake_repository_of(struct repository *r)
{
    return ((struct handle *)r)->fake_repository;
}

/* ---- costs ---- */

static void request_charge(struct repository *r, const char *name, uint64_t latency_factor)
{
    struct handle *h = (struct handle *)r;
    struct fake_repository *v = h->fake_repository;
    if (h->host && sim_host_is_up(h->host))
        v->delay_us += latency_factor * v->traits.request_us;
    h->requests = h->job == v->job_count ? h->requests + 1 : 1;
    h->job = v->job_count;
    if (h->reader && v->traits.requests_max > 0 && h->requests > v->traits.requests_max)
        sim_fail(v->sim, "A1: %s makes %llu requests in one job, the last for %s", h->reader,
                 (unsigned long long)h->requests, name);
}

/* Returns how many names those pages have asked for. */
static uint64_t pages_charge(struct repository *r, const char *prefix, uint64_t names)
{
    uint64_t asked = 0;
    for (size_t page = 0; page == 0 || asked < names; page++) {
        request_charge(r, prefix, PAGE_LATENCY_FACTOR);
        asked += repository_page_names(r, page);
    }
    return asked;
}

void fake_repository_meter(struct repository *r, const char *reader)
{
    ((struct handle *)r)->reader = reader;
}

void fake_repository_traits_set(struct fake_repository *v, struct fake_repository_traits traits)
{
    v->traits = traits;
}

void fake_repository_traits_draw(struct fake_repository *v)
{
    static const uint64_t ages_days[] = { 0, 1, 2 * 365, 5 * 365 };
    static const uint32_t latencies_us[] = { 0, 1000, 5000 };
    if (!v)
        return;
    struct prng rng = sim_rng(v->sim, SIM_RNG_FAKE_REPOSITORY, 2, 0);
    struct fake_repository_traits *t = &v->traits;
    uint64_t days = ages_days[prng_below(&rng, sizeof ages_days / sizeof ages_days[0])];
    t->age_s = days * 24 * 3600;
    t->request_us = latencies_us[prng_below(&rng, sizeof latencies_us / sizeof latencies_us[0])];
    t->bundle_fanout = prng_below(&rng, 4) > 0 ? MERGED_SEGMENTS : MERGE_FANOUT;
    t->members_may_remove = prng_below(&rng, 2) == 0;
    t->has_markers = prng_below(&rng, 3) > 0;
    sim_trace_line(
        v->sim, "repository: %u days old, %u us per request, fanout %zu, removal %d, markers %d",
        (unsigned)days, t->request_us, t->bundle_fanout, t->members_may_remove, t->has_markers);
}

bool fake_repository_has_segment_removal(const struct fake_repository *v)
{
    return v->has_segment_removal;
}

size_t fake_repository_bundle_fanout(const struct fake_repository *v)
{
    return v ? v->traits.bundle_fanout : 0;
}

/* ---- faults ---- */

static bool is_down(const struct fake_repository *v)
{
    struct prng period = prng_seeded(v->outage_seed + v->sim->now_us / PERIOD_US);
    return prng_below(&period, OUTAGE_ONE_IN) == 0;
}

/* A back end retries for a while before it gives up, so throttling is mostly latency. */
static bool throttles(struct fake_repository *v, const struct sim_host *host)
{
    if (!host || !host->is_throttled || !sim_host_is_up(host))
        return false;
    v->delay_us =
        min_u64(v->delay_us + prng_below(&v->rng, THROTTLE_US_MAX), FAKE_REPOSITORY_DELAY_US_MAX);
    return prng_below(&v->rng, THROTTLE_FAIL_ONE_IN) == 0;
}

static bool fails(struct fake_repository *v, const struct sim_host *host, uint64_t in)
{
    if (throttles(v, host))
        return true;
    if (host && host->repository_call_us > 0 && sim_host_is_up(host))
        v->delay_us = min_u64(v->delay_us + host->repository_call_us, FAKE_REPOSITORY_DELAY_US_MAX);
    if (host && v->trap.hits > 0 &&
        (v->trap.fault == FAKE_REPOSITORY_DOWN ||
         (host == v->trap.victim && !sim_host_is_up(host))))
        return true;
    return (host && (v->is_second ? host->is_cut_off_from_second : host->is_cut_off)) ||
           (!v->is_healthy && (is_down(v) || prng_below(&v->rng, in) == 0));
}

static bool call_fails(struct repository *r, uint64_t in)
{
    const struct handle *h = (const struct handle *)r;
    return (h->throttled_ms > 0 && prng_below(&h->fake_repository->rng, 2) == 0) ||
           fails(h->fake_repository, h->host, in);
}

static enum repository_err unavailable(struct repository *r)
{
    return repository_fail(r, REPOSITORY_E_UNAVAILABLE, "repository is unreachable");
}

/* Returns the fault that applies to this put. */
static enum fake_repository_fault trap_check(struct fake_repository *v, const struct sim_host *host,
                                             const char *name)
{
    struct trap *t = &v->trap;
    if (!host || t->fault == FAKE_REPOSITORY_HEALTHY || t->victim ||
        ((t->hits == 0 || t->fault == FAKE_REPOSITORY_FILTERED) &&
         !strstr(path_without_key(name).text, t->part)))
        return FAKE_REPOSITORY_HEALTHY;
    t->hits++;
    if (t->fault == FAKE_REPOSITORY_SLOW)
        v->delay_us += SLOW_US;
    if (t->fault == FAKE_REPOSITORY_KILL_BEFORE || t->fault == FAKE_REPOSITORY_KILL_AFTER) {
        t->victim = host;
        sim_proc_kill(host->proc);
        sim_host_on_death(host->proc->host);
    }
    return t->fault;
}

/* ---- objects ---- */

/* Returns the index of the first object whose name is >= `name`. */
static size_t object_seek(const struct fake_repository *v, const char *name)
{
    size_t low = 0, high = v->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (strcmp(v->objects[middle].name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct object *object_find(const struct fake_repository *v, const char *name)
{
    size_t i = object_seek(v, name);
    return i < v->count && strcmp(v->objects[i].name, name) == 0 ? &v->objects[i] : NULL;
}

static bool object_has_prefix(const struct fake_repository *v, size_t i, const char *prefix)
{
    return i < v->count && strncmp(v->objects[i].name, prefix, strlen(prefix)) == 0;
}

bool fake_repository_has_prefix(const struct fake_repository *v, const char *prefix)
{
    return object_has_prefix(v, object_seek(v, prefix), prefix);
}

const struct sim_host *fake_repository_writer(const struct fake_repository *v, const char *name)
{
    const struct object *object = object_find(v, name);
    return object ? object->writer : NULL;
}

static void objects_grow(struct object **objects, size_t count, size_t *capacity)
{
    if (count < *capacity)
        return;
    *capacity = *capacity == 0 ? 64 : 2 * *capacity;
    *objects = realloc(*objects, *capacity * sizeof **objects);
    ASSERT(*objects != NULL);
}

static void object_insert(struct fake_repository *v, const struct object *object)
{
    size_t i = object_seek(v, object->name);
    objects_grow(&v->objects, v->count, &v->capacity);
    memmove(&v->objects[i + 1], &v->objects[i], (v->count - i) * sizeof *v->objects);
    v->count++;
    v->objects[i] = *object;
}

static struct object object_take(struct fake_repository *v, size_t i)
{
    struct object object = v->objects[i];
    v->count--;
    memmove(&v->objects[i], &v->objects[i + 1], (v->count - i) * sizeof *v->objects);
    return object;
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
    ASSERT(name != NULL && mode == REPOSITORY_IF_ABSENT);
    request_charge(r, name, 1);
    if (call_fails(r, FAIL_ONE_IN))
        return unavailable(r);
    struct handle_put *p = calloc(1, sizeof *p);
    ASSERT(p != NULL);
    p->was_absent = !object_find(fake_repository_of(r), name);
    *ret_put = &p->put;
    return REPOSITORY_OK;
}

static enum repository_err kind_put_write(struct repository_put *put, struct slice bytes)
{
    struct handle_put *p = (struct handle_put *)put;
    p->bytes = realloc(p->bytes, p->size + bytes.size);
    ASSERT(p->bytes != NULL);
    memcpy(p->bytes + p->size, bytes.data, bytes.size);
    p->size += bytes.size;
    return REPOSITORY_OK;
}

static enum repository_err put_delay(struct handle_put *p, const struct sim_host *host)
{
    struct fake_repository *v = fake_repository_of(p->put.repository);
    objects_grow(&v->late, v->late_count, &v->late_capacity);
    struct object *object = &v->late[v->late_count++];
    *object = (struct object){ .writer = host, .bytes = p->bytes, .size = p->size };
    memcpy(object->name, p->put.name, strlen(p->put.name) + 1);
    p->bytes = NULL;
    return unavailable(p->put.repository);
}

void fake_repository_land_late_puts(struct fake_repository *v)
{
    size_t kept = 0;
    for (size_t i = 0; i < v->late_count; i++) {
        struct object *object = &v->late[i];
        if (object->writer->has_late_puts) {
            v->late[kept++] = *object;
        } else if (object_find(v, object->name)) {
            free(object->bytes);
        } else {
            object->number = v->put_count++;
            object_insert(v, object);
        }
    }
    v->late_count = kept;
}

static enum repository_err kind_put_commit(struct repository_put *put)
{
    struct handle_put *p = (struct handle_put *)put;
    struct fake_repository *v = fake_repository_of(put->repository);
    const struct sim_host *host = ((const struct handle *)put->repository)->host;
    enum fake_repository_fault fault = trap_check(v, host, put->name);
    if (host)
        sim_host_note_put(&v->sim->hosts[host->index], put->name);
    if (fault == FAKE_REPOSITORY_KILL_BEFORE || fault == FAKE_REPOSITORY_DOWN ||
        fault == FAKE_REPOSITORY_FILTERED)
        return unavailable(put->repository);
    if (fault == FAKE_REPOSITORY_FULL)
        return repository_fail(put->repository, REPOSITORY_E_FULL, "storage exhausted");
    if (host && host->is_read_only)
        return repository_fail(put->repository, REPOSITORY_E_DENIED, "%s: access denied",
                               put->name);
    if (host && host->has_late_puts)
        return put_delay(p, host);
    if (v->traits.is_racy && p->was_absent && object_find(v, put->name))
        fake_repository_remove(v, put->name);
    const struct object *existing = object_find(v, put->name);
    v->races += existing && existing->writer != host;
    if (existing || fault == FAKE_REPOSITORY_TAKEN)
        return repository_fail(put->repository, REPOSITORY_E_EXISTS, "%s exists", put->name);
    struct object object = {
        .number = v->put_count++, .writer = host, .bytes = p->bytes, .size = p->size
    };
    memcpy(object.name, put->name, strlen(put->name) + 1);
    object_insert(v, &object);
    p->bytes = NULL;
    if (fault == FAKE_REPOSITORY_NO_RESPONSE && v->trap.hits == 1)
        return unavailable(put->repository);
    return call_fails(put->repository, LOSE_ONE_IN) ? unavailable(put->repository) : REPOSITORY_OK;
}

static void kind_put_free(struct repository_put *put)
{
    free(((struct handle_put *)put)->bytes);
    free(put);
}

static enum repository_err kind_get(struct repository *r, const char *name, uint64_t offset,
                                    uint8_t *to, size_t size, struct repository_got *ret_got)
{
    struct fake_repository *v = fake_repository_of(r);
    const struct object *object = object_find(v, name);
    request_charge(r, name, 1);
    if (call_fails(r, FAIL_ONE_IN))
        return unavailable(r);
    if (!object)
        return repository_fail(r, REPOSITORY_E_ABSENT, "%s is not there", name);
    size_t left = offset < object->size ? object->size - (size_t)offset : 0;
    *ret_got = (struct repository_got){ size < left ? size : left, object->size };
    if (ret_got->size > 0)
        memcpy(to, object->bytes + offset, ret_got->size);
    return REPOSITORY_OK;
}

static enum repository_err kind_list(struct repository *r, const char *prefix, const char *after,
                                     repository_visit_fn *visit, void *owner)
{
    struct fake_repository *v = fake_repository_of(r);
    const struct handle *h = (const struct handle *)r;
    if (call_fails(r, FAIL_ONE_IN) ||
        (h->host && h->host->cannot_list_log && strstr(prefix, "/log/")))
        return unavailable(r);
    (void)after; /* repository_list skips those names */
    struct aged_listing l = {
        v->sim,         h->reader ? v->traits.age_s : 0,     h->reader, prefix, visit,
        .owner = owner, .has_markers = v->traits.has_markers
    };
    size_t i = object_seek(v, prefix);
    const size_t first = i;
    while (object_has_prefix(v, i, prefix) &&
           aged_listing_next(&l, &(struct repository_entry){ .name = v->objects[i].name,
                                                             .bytes = v->objects[i].size }))
        i++;
    if (!object_has_prefix(v, i, prefix))
        aged_listing_next(&l, NULL);
    uint64_t asked = pages_charge(r, prefix, l.count), objects = 0;
    while (l.has_markers && objects <= asked && object_has_prefix(v, first + objects, prefix))
        objects++;
    uint64_t markers = aged_listing_markers(&l, objects, asked);
    if (h->host && sim_host_is_up(h->host))
        v->delay_us += markers * MARKER_US;
    return REPOSITORY_OK;
}

/* Like a listing with a delimiter, whose cost does not depend on what the directories contain. */
static enum repository_err kind_list_dirs(struct repository *r, const char *prefix,
                                          const char *after, repository_visit_fn *visit,
                                          void *owner)
{
    struct fake_repository *v = fake_repository_of(r);
    uint64_t count = 0;
    if (call_fails(r, FAIL_ONE_IN))
        return unavailable(r);
    for (size_t i = object_seek(v, prefix); object_has_prefix(v, i, prefix); count++) {
        char dir[REPOSITORY_NAME_BYTES_MAX];
        memcpy(dir, v->objects[i++].name, sizeof dir);
        char *slash = strchr(dir + strlen(prefix), '/');
        if (!slash)
            continue;
        slash[1] = '\0';
        if (strcmp(dir, after) > 0 && !visit(owner, &(struct repository_entry){ .name = dir }))
            break;
        *slash = '/' + 1; /* sorts after the whole directory */
        i = object_seek(v, dir);
    }
    pages_charge(r, prefix, count);
    return REPOSITORY_OK;
}

static int version_compare(const void *a, const void *b)
{
    const struct object *x = *(const struct object *const *)a,
                        *y = *(const struct object *const *)b;
    int order = strcmp(x->name, y->name);
    return order != 0 ? order : x->number > y->number ? -1 : x->number < y->number;
}

/* The removed objects are the old versions. Their times are not simulated. */
static enum repository_err kind_list_versions(struct repository *r, const char *prefix,
                                              bool lists_dirs, repository_visit_fn *visit,
                                              void *owner)
{
    struct fake_repository *v = fake_repository_of(r);
    struct object_path last = { "" };
    size_t count = 0, visited = 0;
    if (call_fails(r, FAIL_ONE_IN))
        return unavailable(r);
    const struct object **all = calloc(v->count + v->gone_count + 1, sizeof *all);
    ASSERT(all != NULL);
    for (size_t i = 0; i < v->count + v->gone_count; i++) {
        all[count] = i < v->count ? &v->objects[i] : &v->gone[i - v->count];
        count += text_has_prefix(all[count]->name, prefix);
    }
    qsort(all, count, sizeof *all, version_compare);
    for (size_t i = 0; i < count; i++) {
        const char *name = all[i]->name, *slash = strchr(name + strlen(prefix), '/');
        if (lists_dirs && (!slash || strncmp(name, last.text, (size_t)(slash + 1 - name)) == 0))
            continue;
        snprintf(last.text, sizeof last.text, "%.*s",
                 lists_dirs ? (int)(slash + 1 - name) : (int)strlen(name), name);
        visited++;
        if (!visit(owner,
                   &(struct repository_entry){ last.text, all[i]->size,
                                               !lists_dirs && all[i] != object_find(v, name) }))
            break;
    }
    free(all);
    pages_charge(r, prefix, visited);
    return REPOSITORY_OK;
}

static void object_hide(struct fake_repository *v, size_t i)
{
    objects_grow(&v->gone, v->gone_count, &v->gone_capacity);
    v->gone[v->gone_count] = object_take(v, i);
    v->gone[v->gone_count++].gone_at = v->put_count;
}

static enum repository_err kind_remove(struct repository *r, const char *name)
{
    struct fake_repository *v = fake_repository_of(r);
    request_charge(r, name, 1);
    v->has_segment_removal |= strstr(name, "/log/") != NULL;
    if (!((const struct handle *)r)->may_remove)
        return repository_fail(r, REPOSITORY_E_DENIED, "%s: members may not remove files", name);
    if (call_fails(r, FAIL_ONE_IN))
        return unavailable(r);
    if (object_find(v, name))
        object_hide(v, object_seek(v, name));
    return call_fails(r, LOSE_ONE_IN) ? unavailable(r) : REPOSITORY_OK;
}

static const struct repository_kind fake_repository_kind = {
    .scheme = "inmem:",
    .syntax = "inmem:",
    .close = kind_close,
    .put_begin = kind_put_begin,
    .put_write = kind_put_write,
    .put_commit = kind_put_commit,
    .put_free = kind_put_free,
    .get = kind_get,
    .list = kind_list,
    .list_dirs = kind_list_dirs,
    .list_versions = kind_list_versions,
    .remove = kind_remove,
};

static void kind_pause(struct repository *r, uint32_t ms)
{
    struct handle *h = (struct handle *)r;
    h->throttled_ms -= min_u64(ms, h->throttled_ms);
}

void fake_repository_throttle(struct repository *r, uint64_t for_ms)
{
    static struct repository_kind patient_kind;
    patient_kind = fake_repository_kind;
    patient_kind.pause = kind_pause;
    r->kind = &patient_kind;
    ((struct handle *)r)->throttled_ms = for_ms;
}

static struct repository *handle_new(struct fake_repository *v, const struct sim_host *host)
{
    struct handle *h = calloc(1, sizeof *h);
    ASSERT(h != NULL);
    h->fake_repository = v;
    h->host = host;
    h->reader = host ? host->name : NULL;
    h->may_remove = host && v->traits.members_may_remove;
    h->repository.kind = &fake_repository_kind;
    return &h->repository;
}

static struct fake_repository *second_of(struct fake_repository *v)
{
    if (!v->second) {
        v->second = malloc(sizeof *v->second);
        ASSERT(v->second != NULL);
        *v->second =
            (struct fake_repository){ .is_second = true, .sim = v->sim, .is_healthy = true };
    }
    return v->second;
}

enum repository_err fake_repository_open(struct repository **ret_repository, const char *url,
                                         struct error *error)
{
    const struct sim_host *host = sim_proc_current()->host;
    struct fake_repository *v = host->sim->fake_repository;
    if (strcmp(url, FAKE_REPOSITORY_SECOND_URL) == 0)
        v = second_of(v);
    else
        ASSERT(strcmp(url, "inmem:") == 0);
    if (fails(v, host, FAIL_ONE_IN))
        return FAIL(error, REPOSITORY_E_UNAVAILABLE, "repository is unreachable");
    *ret_repository = handle_new(v, host);
    return REPOSITORY_OK;
}

struct repository *fake_repository_reader_open(struct fake_repository *v)
{
    return handle_new(v, NULL);
}

struct repository *fake_repository_operator_open(struct fake_repository *v)
{
    struct repository *repository = handle_new(v, NULL);
    ((struct handle *)repository)->may_remove = true;
    return repository;
}

/* ---- lifecycle ---- */

struct fake_repository *fake_repository_new(struct sim *sim)
{
    struct prng rng = sim_rng(sim, SIM_RNG_FAKE_REPOSITORY, 0, 0);
    if (prng_below(&rng, 2) == 0 && !sim->options.must_archive && sim->options.standby_count == 0)
        return NULL;
    struct fake_repository *v = calloc(1, sizeof *v);
    ASSERT(v != NULL);
    v->sim = sim;
    v->rng = rng;
    v->outage_seed = prng_next(&v->rng);
    return v;
}

void fake_repository_free(struct fake_repository *v)
{
    if (v && v->second)
        fake_repository_free(v->second);
    for (size_t i = 0; v && i < v->count; i++)
        free(v->objects[i].bytes);
    for (size_t i = 0; v && i < v->gone_count; i++)
        free(v->gone[i].bytes);
    for (size_t i = 0; v && i < v->late_count; i++)
        free(v->late[i].bytes);
    free(v ? v->late : NULL);
    free(v ? v->gone : NULL);
    free(v ? v->objects : NULL);
    free(v);
}

void fake_repository_heal(struct fake_repository *v)
{
    if (!v)
        return;
    v->is_healthy = true;
}

void fake_repository_enable_faults(struct fake_repository *v)
{
    v->is_healthy = false;
}

uint64_t fake_repository_puts(const struct fake_repository *v)
{
    return v->put_count;
}

void fake_repository_lose(struct fake_repository *v, uint64_t kept)
{
    size_t records = fake_repository_timelines(v);
    for (size_t i = v->count; i > 0; i--) {
        if (v->objects[i - 1].number >= kept)
            free(object_take(v, i - 1).bytes);
    }
    for (size_t i = 0; i < v->gone_count; i++) {
        if (v->gone[i].number < kept && v->gone[i].gone_at >= kept)
            object_insert(v, &v->gone[i]);
        else
            free(v->gone[i].bytes);
    }
    v->gone_count = 0;
    v->has_lost_record |= fake_repository_timelines(v) < records;
    /* Every version of a repository has the marker, without which it counts as not mounted. */
    if (!object_find(v, MARKER_NAME))
        object_insert(v, &(struct object){ .name = MARKER_NAME, .bytes = calloc(1, 1), .size = 1 });
    v->repaired_us = v->sim->now_us + 1000 * (ARCHIVE_SCAN_MS + REPAIR_MS);
}

void fake_repository_expire(struct fake_repository *v)
{
    for (size_t i = v->count; i-- > 0;)
        if (strstr(v->objects[i].name, "/timelines/") || !strchr(v->objects[i].name, '/'))
            free(object_take(v, i).bytes);
}

void fake_repository_hide(struct fake_repository *v)
{
    while (v->count > 0)
        object_hide(v, v->count - 1);
}

bool fake_repository_has_lost_record(const struct fake_repository *v)
{
    return v->has_lost_record;
}

void fake_repository_roll_back(struct fake_repository *v)
{
    if (v && prng_below(&v->rng, ROLL_BACK_ONE_IN) == 0)
        fake_repository_lose(v, prng_below(&v->rng, v->put_count + 1));
}

void fake_repository_forge_forks(struct fake_repository *v)
{
    for (size_t i = 0; i < v->count; i++) {
        struct object *object = &v->objects[i];
        struct timeline_record timeline;
        if (!strstr(object->name, "/timeline") ||
            timeline_unpack(NULL, slice_of(object->bytes, object->size), &timeline) !=
                CONTAINER_OK ||
            timeline.parent_hash == 0)
            continue;
        timeline.parent_hash ^= 1;
        free(object->bytes);
        ASSERT(timeline_pack(NULL, &timeline, &object->bytes, &object->size));
    }
}

/* ---- scripted faults ---- */

void fake_repository_trap(struct fake_repository *v, enum fake_repository_fault fault,
                          const char *part)
{
    v->trap = (struct trap){ .fault = fault, .part = part };
}

uint64_t fake_repository_trapped(const struct fake_repository *v)
{
    return v->trap.hits;
}

uint64_t fake_repository_races(const struct fake_repository *v)
{
    return v->races;
}

uint64_t fake_repository_delay_take(struct fake_repository *v)
{
    if (!v)
        return 0;
    uint64_t us = v->delay_us;
    v->delay_us = 0;
    v->job_count++;
    return us;
}

static int chronological_compare(const void *a, const void *b)
{
    return strcmp(path_without_key(*(const char *const *)a).text,
                  path_without_key(*(const char *const *)b).text);
}

struct object_path fake_repository_name(const struct fake_repository *v, const char *part,
                                        size_t skipped)
{
    struct object_path name = { "" };
    const char **matches = calloc(v->count + 1, sizeof *matches);
    size_t count = 0;
    ASSERT(matches != NULL);
    for (size_t i = 0; i < v->count; i++)
        if (strstr(path_without_key(v->objects[i].name).text, part))
            matches[count++] = v->objects[i].name;
    qsort(matches, count, sizeof *matches, chronological_compare);
    if (skipped < count)
        snprintf(name.text, sizeof name.text, "%s", matches[count - 1 - skipped]);
    free(matches);
    return name;
}

size_t fake_repository_objects(const struct fake_repository *v)
{
    return v->count;
}

void fake_repository_remove(struct fake_repository *v, const char *name)
{
    ASSERT(object_find(v, name));
    free(object_take(v, object_seek(v, name)).bytes);
}

void fake_repository_flip(struct fake_repository *v, const char *name, uint64_t offset)
{
    struct object *object = object_find(v, name);
    ASSERT(object);
    object->bytes[offset % object->size] ^= 1;
}

/* ---- inspection ---- */

static const struct node *leader_find(const struct sim *sim)
{
    const struct node *leader = NULL;
    for (uint32_t i = 0; i < sim->host_count; i++) {
        const struct node *node = sim_host_node(&sim->hosts[i]);
        if (node && node_leads(node) &&
            (!leader || node_status(node).raft.term > node_status(leader).raft.term))
            leader = node;
    }
    return leader;
}

static size_t count_of(const struct fake_repository *v, const char *name)
{
    size_t count = 0;
    for (size_t i = 0; i < v->count; i++) {
        const char *file = strrchr(v->objects[i].name, '/');
        count += file && strcmp(file, name) == 0;
    }
    return count;
}

size_t fake_repository_timelines(const struct fake_repository *v)
{
    size_t count = 0;
    uint32_t number;
    for (size_t i = 0; i < v->count; i++)
        count += path_parse_record(v->objects[i].name, &number);
    return count;
}

size_t fake_repository_bases(const struct fake_repository *v)
{
    return count_of(v, "/manifest");
}

static const struct replication_slot *slot_find(const struct node *leader)
{
    return leader ? replication_slot_find(node_repl_slots(leader), ARCHIVE_SLOT) : NULL;
}

uint64_t fake_repository_index(const struct sim *sim)
{
    const struct replication_slot *slot = slot_find(leader_find(sim));
    return slot ? slot->index : 0;
}

bool fake_repository_has_base(const struct sim *sim)
{
    const struct replication_slot *slot = slot_find(leader_find(sim));
    return slot && slot->base_index > 0;
}

bool fake_repository_is_caught_up(const struct sim *sim)
{
    const struct node *leader = leader_find(sim);
    if (!sim->fake_repository)
        return true;
    if (!leader || sim->now_us < sim->fake_repository->repaired_us)
        return false;
    const struct replication_slot *slot = slot_find(leader);
    return slot && slot->base_index > 0 && slot->index >= node_log_progress(leader).index;
}

/* The newest segments stay as they are. */
static bool log_merge(const struct catalog *c)
{
    if (c->segment_count <= MERGED_SEGMENTS)
        return true;
    struct merge merge = merge_begin(&c->timeline.id, 1, MERGED_SEGMENTS);
    uint64_t before = c->segments[c->segment_count - MERGED_SEGMENTS].file.first_index;
    if (!merge_run(&merge, c->repository, before, before, c->error))
        return false;
    merge.removable_index = before;
    return merge_run(&merge, c->repository, before, before, c->error);
}

/* Acts as a second writer, which removes the copies at once, until a fault interrupts it. */
void fake_repository_merge(struct fake_repository *v)
{
    struct error error;
    struct catalog catalog;
    if (!v || v->sim->now_us < v->merge_us)
        return;
    v->merge_us = v->sim->now_us + MERGE_US;
    struct repository *repository = fake_repository_operator_open(v);
    bool ok = catalog_open(&catalog, repository, "", "", &error) &&
              catalog_extend(&catalog, CATALOG_ALL) && log_merge(&catalog);
    if (!ok && v->is_healthy)
        sim_fail(v->sim, "archive: could not bundle segments: %s", error.message);
    catalog_done(&catalog);
    repository_close(repository);
}

static uint64_t timeline_end(const struct sim *sim, const char *timeline, bool with_uncommitted)
{
    struct tails tails;
    struct error error = { 0 };
    struct catalog catalog;
    bool was_healthy = sim->fake_repository->is_healthy;
    sim->fake_repository->is_healthy = true;
    struct repository *repository = handle_new(sim->fake_repository, NULL);
    bool is_open = fake_repository_catalog_open(&catalog, repository, timeline, &error);
    uint64_t end = is_open ? catalog.last.last.index : 0;
    if (with_uncommitted && tails_list(repository, &catalog.timeline.id, &tails, &error) &&
        tails.count > 0 && tails.items[0].last.index > end)
        end = tails.items[0].last.index;
    catalog_done(&catalog);
    repository_close(repository);
    sim->fake_repository->is_healthy = was_healthy;
    return end;
}

uint64_t fake_repository_end(const struct sim *sim)
{
    return timeline_end(sim, "", false);
}

uint64_t fake_repository_first_end(const struct sim *sim)
{
    struct timeline_id timeline;
    bool has_one = sim->fake_repository->count > 0 &&
                   path_parse_timeline(sim->fake_repository->objects[0].name, &timeline);
    return has_one ? timeline_end(sim, timeline.name, true) : 0;
}

uint64_t fake_repository_first_proven_end(const struct sim *sim)
{
    struct fake_repository *v = sim->fake_repository;
    struct timeline_id timeline;
    struct demotion_records records = { .count = 0 };
    struct error error;
    bool was_healthy = v->is_healthy;
    v->is_healthy = true;
    struct repository *repository = handle_new(v, NULL);
    bool ok = v->count > 0 && path_parse_timeline(v->objects[0].name, &timeline) &&
              demotion_records_read(&records, repository, &timeline, &error) &&
              demotion_records_have_quorum(&records);
    repository_close(repository);
    v->is_healthy = was_healthy;
    return ok ? demotion_records_newest(&records)->last.index : 0;
}

void fake_repository_plant_segments(const struct sim *sim)
{
    enum { PLANTED = 40 };
    struct timeline_id timeline;
    uint64_t end = fake_repository_first_end(sim);
    if (end == 0 || !path_parse_timeline(sim->fake_repository->objects[0].name, &timeline))
        return; /* the scenario has failed */
    struct repository *repository = handle_new(sim->fake_repository, NULL);
    for (uint64_t index = end + 1; index <= end + PLANTED; index++) {
        enum repository_err err = repository_put(repository, path_segment(&timeline, index).text,
                                                 REPOSITORY_IF_ABSENT, slice_of_text("junk"));
        ASSERT(err == REPOSITORY_OK);
    }
    repository_close(repository);
}
