#include "server/auth/verifier.h"

#include <openssl/crypto.h>
#include <stdlib.h>

#include "base/assert.h"

enum { USER_BUCKETS = 4096 };

/* Correct and wrong credentials are cached separately, so that guesses cannot evict correct
 * ones. */
struct verifier_tables {
    struct login_limit limit;
    struct fingerprint_cache correct;
    struct fingerprint_cache wrong;
    struct fingerprint_cache abandoned;     /* cancelled while queued; correct or not */
    struct fingerprint_cache known_sources; /* of successful logins */
    uint64_t new_sources_ms[USER_BUCKETS];  /* a leaky bucket per user, as its drain time */
};

/* The known sources of one user, or all unknown sources. Like a source, a group exists only while
 * it has waiting attempts. */
struct verifier_group {
    struct verifier_queue *queue;
    uint64_t hash;
    struct list link;    /* in queue->groups */
    struct list sources; /* in round-robin order */
    uint64_t attempt_count;
};

struct verifier_source {
    struct verifier_group *group;
    uint64_t hash;
    struct list link;     /* in group->sources */
    struct list attempts; /* oldest first */
    uint64_t attempt_count;
};

static void dispatch(struct verifier *v);

/* ---- rate limits ---- */

/* Returns how many of the attempt's rate limit keys apply. */
static size_t key_count_of(const struct verifier_attempt *a)
{
    _Static_assert(LOGIN_SCOPE_USER == LOGIN_SCOPE_COUNT - 1, "the optional scope is the last");
    return a->is_known ? LOGIN_SCOPE_USER : LOGIN_SCOPE_COUNT;
}

/* Counts the running checks that will be charged to the key if their passwords are wrong. */
static uint32_t pending_charges(const struct verifier_queue *q, struct login_key key)
{
    uint32_t count = 0;
    for (const struct verifier_slot *s = q->slots; s < q->slots + VERIFIER_SLOTS; s++)
        count += s->verifier && key.scope < s->key_count && s->keys[key.scope].hash == key.hash;
    return count;
}

static bool limits_allow(const struct verifier *v, const struct verifier_attempt *a)
{
    for (size_t i = 0; i < key_count_of(a); i++) {
        struct login_key key = a->keys[i];
        uint32_t pending = pending_charges(&v->known, key) + pending_charges(&v->unknown, key);
        if (login_limit_remaining(&v->tables->limit, key, v->limit_clock_ms) <= pending)
            return false;
    }
    return true;
}

/* ---- results ---- */

static void attempt_finish(struct verifier *v, struct verifier_attempt *a,
                           enum verifier_result result)
{
    a->result = result;
    a->is_finished = true;
    list_push_back(&v->finished, &a->link);
}

/* Callbacks may submit and cancel attempts, so they never run while a queue is being traversed. */
static void finished_deliver(struct verifier *v)
{
    struct list *link;
    while ((link = list_pop_front(&v->finished))) {
        struct verifier_attempt *a = LIST_ENTRY(link, struct verifier_attempt, link);
        a->is_finished = false;
        a->done(a, a->result);
    }
}

/* ---- checking a password ---- */

static struct verifier_slot *slot_find_free(struct verifier_queue *q)
{
    for (size_t i = 0; i < VERIFIER_SLOTS; i++) {
        if (!q->slots[i].verifier)
            return &q->slots[i];
    }
    return NULL;
}

static void slot_run(struct io_job *job)
{
    struct verifier_slot *slot = LIST_ENTRY(job, struct verifier_slot, job);
    slot->matches = password_matches(slot->password, slice_of_text(slot->hash));
}

static void known_source_add(struct verifier *v, struct login_key user, struct fingerprint origin)
{
    uint64_t now_ms = io_now_ms(v->options.io);
    uint64_t *drained_ms = &v->tables->new_sources_ms[user.hash % USER_BUCKETS];
    bool is_full = *drained_ms >=
                   now_ms + (uint64_t)VERIFIER_NEW_SOURCES_BURST * VERIFIER_NEW_SOURCE_INTERVAL_MS;
    if (is_full && !fingerprint_cache_has(&v->tables->known_sources, origin))
        return;
    if (fingerprint_cache_add(&v->tables->known_sources, origin))
        *drained_ms =
            (*drained_ms > now_ms ? *drained_ms : now_ms) + VERIFIER_NEW_SOURCE_INTERVAL_MS;
}

static void slot_record(struct verifier *v, const struct verifier_slot *slot)
{
    if (slot->matches) {
        fingerprint_cache_add(&v->tables->correct, slot->credential);
        known_source_add(v, slot->keys[LOGIN_SCOPE_USER], slot->origin);
    } else if (fingerprint_cache_add(&v->tables->wrong, slot->credential)) {
        v->guesses++;
        for (size_t i = 0; i < slot->key_count; i++)
            login_limit_charge(&v->tables->limit, slot->keys[i], io_now_ms(v->options.io));
    }
}

static void slot_done(struct io_job *job)
{
    struct verifier_slot *slot = LIST_ENTRY(job, struct verifier_slot, job);
    struct verifier *v = slot->verifier;
    slot_record(v, slot);
    if (slot->attempt) {
        slot->attempt->runs_in = NULL;
        attempt_finish(v, slot->attempt, slot->matches ? VERIFIER_CORRECT : VERIFIER_WRONG);
    }
    OPENSSL_cleanse(slot->password, sizeof slot->password);
    slot->verifier = NULL;
    dispatch(v);
    v->jobs_running--;
}

static void slot_start(struct verifier *v, struct verifier_slot *slot, struct verifier_attempt *a)
{
    *slot = (struct verifier_slot){
        .job = { .run = slot_run, .done = slot_done, .pool = IO_POOL_PASSWORD },
        .verifier = v,
        .attempt = a,
        .key_count = key_count_of(a),
        .credential = a->credential,
        .origin = a->origin,
    };
    list_init(&slot->job.link);
    memcpy(slot->keys, a->keys, sizeof slot->keys);
    memcpy(slot->hash, a->hash, sizeof slot->hash);
    ASSERT(a->password.size < sizeof slot->password);
    slice_copy(slot->password, a->password);
    a->runs_in = slot;
    v->jobs_running++;
    io_offload(v->options.io, &slot->job);
}

/* The only place where the password decides what happens. Returns whether the slot was taken. */
static bool attempt_admit(struct verifier *v, struct verifier_attempt *a,
                          struct verifier_slot *slot)
{
    if (fingerprint_cache_has(&v->tables->correct, a->credential)) {
        known_source_add(v, a->keys[LOGIN_SCOPE_USER], a->origin);
        attempt_finish(v, a, VERIFIER_CORRECT);
        return false;
    }
    if (fingerprint_cache_has(&v->tables->wrong, a->credential)) {
        attempt_finish(v, a, VERIFIER_WRONG);
        return false;
    }
    slot_start(v, slot, a);
    return true;
}

/* ---- queues ---- */

/* Returns NULL if out of memory. */
static struct verifier_group *group_get(struct verifier_queue *q, const struct verifier_attempt *a)
{
    uint64_t hash = a->is_known ? a->keys[LOGIN_SCOPE_USER].hash : 0;
    struct verifier_group *group = map_get(&q->groups_by_hash, hash);
    if (group)
        return group;
    group = malloc(sizeof *group);
    if (!group || !map_put(&q->groups_by_hash, hash, group)) {
        free(group);
        return NULL;
    }
    *group = (struct verifier_group){ .queue = q, .hash = hash };
    list_init(&group->sources);
    list_push_back(&q->groups, &group->link);
    return group;
}

static void group_free_if_empty(struct verifier_group *group)
{
    if (!list_is_empty(&group->sources))
        return;
    map_remove(&group->queue->groups_by_hash, group->hash);
    list_remove(&group->link);
    free(group);
}

/* Returns NULL if the queue cannot hold another source. */
static struct verifier_source *source_get(struct verifier *v, struct verifier_group *group,
                                          const struct verifier_attempt *a)
{
    struct map *sources = &group->queue->sources_by_hash;
    uint64_t hash = a->keys[a->is_known ? LOGIN_SCOPE_PAIR : LOGIN_SCOPE_SOURCE].hash;
    struct verifier_source *source = map_get(sources, hash);
    if (source)
        return source;
    source = malloc(sizeof *source);
    if (!source || !map_put(sources, hash, source)) {
        free(source);
        return NULL;
    }
    *source = (struct verifier_source){ .group = group, .hash = hash };
    list_init(&source->attempts);
    if (login_limit_charged_recently(&v->tables->limit, a->keys[LOGIN_SCOPE_SOURCE],
                                     v->limit_clock_ms))
        list_push_back(&group->sources, &source->link);
    else
        list_push_front(&group->sources, &source->link);
    return source;
}

/* The caller must free the group if it becomes empty. */
static void source_free_if_empty(struct verifier_source *source)
{
    if (source->attempt_count > 0)
        return;
    map_remove(&source->group->queue->sources_by_hash, source->hash);
    list_remove(&source->link);
    free(source);
}

/* Applies dynamic thresholds (rpc/wire/budget.h): a source must leave as many entries free as it
 * holds, plus, if it is known, as many as its user holds. A few dozen sources could still fill the
 * queue that way, so the last quarter is reserved for those that hold none. */
static bool has_capacity(const struct verifier_source *source, bool is_known)
{
    uint64_t held = source->attempt_count + (is_known ? source->group->attempt_count : 0);
    uint64_t left = VERIFIER_WAITING_MAX - source->group->queue->waiting;
    return held == 0 ? left > 0 : left > held + 1 && left > VERIFIER_WAITING_MAX / 4;
}

/* Queues an attempt. Whether it is refused never depends on the password. */
static bool attempt_enqueue(struct verifier *v, struct verifier_queue *q,
                            struct verifier_attempt *a)
{
    struct io *io = v->options.io;
    uint64_t now_ms = io_now_ms(io);
    if (v->tick.heap_i == 0 && !io_timer_set(io, &v->tick, now_ms + VERIFIER_TICK_MS))
        return false;
    struct verifier_group *group = group_get(q, a);
    if (!group)
        return false;
    struct verifier_source *source = source_get(v, group, a);
    if (!source || !has_capacity(source, a->is_known)) {
        if (source)
            source_free_if_empty(source);
        group_free_if_empty(group);
        return false;
    }
    source->attempt_count++;
    group->attempt_count++;
    q->waiting++;
    /* Time out shortly before the client does, so that it receives the reason. */
    uint64_t wait_ms = a->deadline_ms > now_ms ? (a->deadline_ms - now_ms) / 10 * 9 : 0;
    a->expiry_ms = now_ms + (wait_ms < VERIFIER_WAIT_MS ? wait_ms : VERIFIER_WAIT_MS);
    a->waits_in = source;
    list_push_back(&source->attempts, &a->link);
    return true;
}

static void attempt_dequeue(struct verifier_attempt *a)
{
    a->waits_in->attempt_count--;
    a->waits_in->group->attempt_count--;
    a->waits_in->group->queue->waiting--;
    list_remove(&a->link);
    a->waits_in = NULL;
}

static void attempt_refuse(struct verifier *v, struct verifier_attempt *a)
{
    attempt_finish(v, a, limits_allow(v, a) ? VERIFIER_BUSY : VERIFIER_THROTTLED);
}

/* Admits a source's attempts until one of them takes the slot. Throttled attempts are skipped, so
 * that guesses against one user do not block the source's other users. */
static bool source_serve(struct verifier *v, struct verifier_source *source,
                         struct verifier_slot *slot)
{
    bool is_slot_taken = false;
    struct list *next = source->attempts.next;
    while (next != &source->attempts && !is_slot_taken) {
        struct verifier_attempt *a = LIST_ENTRY(next, struct verifier_attempt, link);
        next = next->next;
        if (limits_allow(v, a)) {
            attempt_dequeue(a);
            is_slot_taken = attempt_admit(v, a, slot);
        }
    }
    if (is_slot_taken) {
        list_move_back(&source->group->sources, &source->link);
    }
    source_free_if_empty(source);
    return is_slot_taken;
}

/* Offers the slot to each source in the group. Returns whether one took it. */
static bool group_serve(struct verifier *v, struct verifier_group *group,
                        struct verifier_slot *slot)
{
    bool is_slot_taken = false;
    for (struct list *next = group->sources.next; next != &group->sources && !is_slot_taken;) {
        struct verifier_source *source = LIST_ENTRY(next, struct verifier_source, link);
        next = next->next;
        is_slot_taken = source_serve(v, source, slot);
    }
    if (is_slot_taken) {
        list_move_back(&group->queue->groups, &group->link);
    }
    group_free_if_empty(group);
    return is_slot_taken;
}

static bool queue_offer(struct verifier *v, struct verifier_queue *q, struct verifier_slot *slot)
{
    for (struct list *next = q->groups.next; next != &q->groups;) {
        struct verifier_group *group = LIST_ENTRY(next, struct verifier_group, link);
        next = next->next;
        if (group_serve(v, group, slot))
            return true;
    }
    return false;
}

static void queue_serve(struct verifier *v, struct verifier_queue *q)
{
    struct verifier_slot *slot = slot_find_free(q);
    while (slot && queue_offer(v, q, slot))
        slot = slot_find_free(q);
}

static void source_expire(struct verifier *v, struct verifier_source *source, uint64_t now_ms)
{
    for (struct list *next = source->attempts.next; next != &source->attempts;) {
        struct verifier_attempt *a = LIST_ENTRY(next, struct verifier_attempt, link);
        next = next->next;
        if (a->expiry_ms <= now_ms) {
            attempt_dequeue(a);
            attempt_refuse(v, a);
        }
    }
    source_free_if_empty(source);
}

static void group_expire(struct verifier *v, struct verifier_group *group, uint64_t now_ms)
{
    for (struct list *next = group->sources.next; next != &group->sources;) {
        struct verifier_source *source = LIST_ENTRY(next, struct verifier_source, link);
        next = next->next;
        source_expire(v, source, now_ms);
    }
    group_free_if_empty(group);
}

static void queue_expire(struct verifier *v, struct verifier_queue *q, uint64_t now_ms)
{
    for (struct list *next = q->groups.next; next != &q->groups;) {
        struct verifier_group *group = LIST_ENTRY(next, struct verifier_group, link);
        next = next->next;
        group_expire(v, group, now_ms);
    }
}

/* While attempts are waiting, buckets drain only here. Otherwise a client that sends often enough
 * would claim each drained bucket before the next tick, and starve the queue. */
static void dispatch(struct verifier *v)
{
    v->limit_clock_ms = io_now_ms(v->options.io);
    queue_serve(v, &v->known);
    queue_serve(v, &v->unknown);
    finished_deliver(v);
}

static void on_tick(void *owner)
{
    struct verifier *v = owner;
    if (verifier_waiting(v) == 0)
        return;
    uint64_t now_ms = io_now_ms(v->options.io);
    IGNORE(io_timer_set(v->options.io, &v->tick, now_ms + VERIFIER_TICK_MS),
           "the timer just freed its heap slot; failing that, the next attempt sets it");
    queue_expire(v, &v->known, now_ms);
    queue_expire(v, &v->unknown, now_ms);
    dispatch(v);
}

/* ---- attempts ---- */

/* The stored hash is part of the credential and the origin: a new password invalidates both. */
static bool attempt_fingerprint(const struct verifier *v, struct verifier_attempt *a)
{
    struct fingerprint user, source, pair, account;
    if (!fingerprint_make(v->user_secret, a->user, &user) ||
        !fingerprint_make(v->source_secret, a->source, &source) ||
        !fingerprint_make(source, a->user, &pair) ||
        !fingerprint_make(user, slice_of_text(a->hash), &account) ||
        !fingerprint_make(account, a->source, &a->origin) ||
        !fingerprint_make(account, a->password, &a->credential))
        return false;
    a->keys[LOGIN_SCOPE_PAIR] = (struct login_key){ LOGIN_SCOPE_PAIR, pair.words[0] };
    a->keys[LOGIN_SCOPE_SOURCE] = (struct login_key){ LOGIN_SCOPE_SOURCE, source.words[0] };
    a->keys[LOGIN_SCOPE_USER] = (struct login_key){ LOGIN_SCOPE_USER, user.words[0] };
    a->is_known = fingerprint_cache_has(&v->tables->known_sources, a->origin);
    return true;
}

void verifier_submit(struct verifier *v, struct verifier_attempt *a)
{
    /* bcrypt ignores the rest, so variants of one long password must not count as different. */
    if (a->password.size > PASSWORD_BYTES_MAX)
        a->password.size = PASSWORD_BYTES_MAX;
    if (!attempt_fingerprint(v, a)) {
        a->done(a, VERIFIER_BUSY);
        return;
    }
    if (verifier_waiting(v) == 0)
        v->limit_clock_ms = io_now_ms(v->options.io);
    struct verifier_queue *q = a->is_known ? &v->known : &v->unknown;
    struct verifier_slot *slot = slot_find_free(q);
    if (slot && limits_allow(v, a))
        attempt_admit(v, a, slot);
    else if (!attempt_enqueue(v, q, a))
        attempt_refuse(v, a);
    finished_deliver(v);
}

/* Charges a cancelled attempt. Its password was not examined, so the client learned nothing, but a
 * client that submits and cancels many different passwords is guessing. Only known pairs are
 * charged, because clients can invent other pairs faster than the rate limit table drains. */
static void abandoned_charge(struct verifier *v, const struct verifier_attempt *a)
{
    if (a->is_known && limits_allow(v, a) &&
        fingerprint_cache_add(&v->tables->abandoned, a->credential))
        login_limit_charge(&v->tables->limit, a->keys[LOGIN_SCOPE_PAIR], v->limit_clock_ms);
}

void verifier_cancel(struct verifier *v, struct verifier_attempt *a)
{
    struct verifier_source *source = a->waits_in;
    if (source) {
        struct verifier_group *group = source->group;
        abandoned_charge(v, a);
        attempt_dequeue(a);
        source_free_if_empty(source);
        group_free_if_empty(group);
    } else if (a->runs_in) {
        a->runs_in->attempt = NULL;
        a->runs_in = NULL;
    } else if (a->is_finished) {
        list_remove(&a->link);
        a->is_finished = false;
    }
}

uint64_t verifier_waiting(const struct verifier *v)
{
    return v->known.waiting + v->unknown.waiting;
}

/* ---- open, close ---- */

static void queue_init(struct verifier_queue *q, struct io *io)
{
    list_init(&q->groups);
    map_init(&q->groups_by_hash, hash_seed_random(io), VERIFIER_WAITING_MAX);
    map_init(&q->sources_by_hash, hash_seed_random(io), VERIFIER_WAITING_MAX);
}

static void queue_done(struct verifier_queue *q)
{
    map_done(&q->groups_by_hash);
    map_done(&q->sources_by_hash);
}

static struct fingerprint secret_make(struct io *io)
{
    struct fingerprint secret;
    for (size_t i = 0; i < sizeof secret.words / sizeof secret.words[0]; i++)
        secret.words[i] = io->ops->random(io);
    return secret;
}

bool verifier_open(struct verifier *v, const struct verifier_options *options)
{
    *v = (struct verifier){ .options = *options };
    v->user_secret = secret_make(options->io);
    v->source_secret = secret_make(options->io);
    queue_init(&v->known, options->io);
    queue_init(&v->unknown, options->io);
    list_init(&v->finished);
    timer_init(&v->tick, on_tick, v);
    v->tables = calloc(1, sizeof *v->tables);
    return v->tables != NULL;
}

void verifier_close(struct verifier *v)
{
    ASSERT(v->jobs_running == 0);
    ASSERT(verifier_waiting(v) == 0);
    io_timer_cancel(v->options.io, &v->tick);
    queue_done(&v->known);
    queue_done(&v->unknown);
    free(v->tables);
}
