/* Catches up on the changes that the source made before `migrate` started.
 *
 * etcd sends a lagging watch 1,000 revisions at a time. For each batch it reads everything that the
 * watch still lacks, and blocks writes while it does. With a backlog of around 100,000 revisions,
 * that slows the source for minutes. This code therefore opens several watches, 1,000 revisions
 * apart, so that one read serves them all. */
#include <stdlib.h>

#include "tools/ctl/cli/watcher.h"
#include "tools/ctl/migrate/migrate.h"

enum {
    SECTION = 1000, /* revisions */
    SECTIONS_MIN = 4,
    SECTIONS_MAX = 16,     /* etcd matches every change against every watch, so more is slower */
    BYTES_MAX = 128 << 20, /* a round ends early once it has buffered this much */
};

/* The responses of one watch. */
struct section {
    int64_t last; /* last revision of the section */
    Etcdserverpb__WatchResponse **responses;
    size_t count;
    bool is_complete;
};

struct round {
    struct section sections[SECTIONS_MAX];
    size_t count;
    size_t missing; /* incomplete sections */
    size_t bytes;
};

static size_t bytes_of(const Etcdserverpb__WatchResponse *r)
{
    size_t bytes = 0;
    for (size_t i = 0; i < r->n_events; i++)
        bytes += sizeof(Mvccpb__Event) + r->events[i]->kv->key.len + r->events[i]->kv->value.len;
    return bytes;
}

/* Takes ownership of the response, and stores or frees it. */
static bool response_store(struct round *round, Etcdserverpb__WatchResponse *r,
                           struct ctl_error *ret_error)
{
    bool is_ours = r->watch_id >= 1 && (size_t)r->watch_id <= round->count && r->n_events > 0;
    struct section *s = is_ours ? &round->sections[r->watch_id - 1] : NULL;
    if (s == NULL || s->is_complete) {
        protobuf_c_message_free_unpacked(&r->base, NULL);
        return true;
    }
    void *grown = realloc(s->responses, (s->count + 1) * sizeof(void *));
    if (grown == NULL) {
        protobuf_c_message_free_unpacked(&r->base, NULL);
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    }
    s->responses = grown;
    s->responses[s->count++] = r;
    round->bytes += bytes_of(r);
    s->is_complete = r->events[r->n_events - 1]->kv->mod_revision >= s->last;
    round->missing -= s->is_complete;
    return true;
}

/* A round cannot end before its first section has made progress, or the next round would repeat
 * it. */
static bool round_is_full(const struct round *round)
{
    return round->missing == 0 || (round->bytes >= BYTES_MAX && round->sections[0].count > 0);
}

static bool round_read(struct migration *m, struct round *round, struct client_watcher *watcher,
                       struct ctl_error *ret_error)
{
    while (!round_is_full(round)) {
        struct client_error why;
        Etcdserverpb__WatchResponse *r = NULL;
        if (!client_watcher_next(watcher, UINT64_MAX, m->timer, &r, &why)) {
            if (migrate_should_retry(m, &why))
                continue;
            return ctl_error_of_call(&why, ret_error);
        }
        if (r != NULL && r->canceled) {
            migrate_watch_canceled(r, ret_error);
            protobuf_c_message_free_unpacked(&r->base, NULL);
            return false;
        }
        if ((r != NULL && !response_store(round, r, ret_error)) || !migrate_tick(m, ret_error))
            return false;
    }
    return true;
}

/* Applies the changes up to the first gap. The watches are already closed, so the source has
 * stopped reading for them. */
static bool round_apply(struct migration *m, const struct round *round, struct ctl_error *ret_error)
{
    for (size_t i = 0; i < round->count; i++) {
        const struct section *s = &round->sections[i];
        for (size_t k = 0; k < s->count; k++) {
            if (!migrate_changes_add(m, s->responses[k], ret_error) || !migrate_tick(m, ret_error))
                return false;
        }
        if (!s->is_complete)
            break;
    }
    return migrate_changes_send(m, ret_error);
}

static void round_done(struct round *round)
{
    for (size_t i = 0; i < round->count; i++) {
        struct section *s = &round->sections[i];
        for (size_t k = 0; k < s->count; k++)
            protobuf_c_message_free_unpacked(&s->responses[k]->base, NULL);
        free(s->responses);
    }
}

static bool round_run(struct migration *m, struct round *round,
                      const Etcdserverpb__WatchCreateRequest *all, struct ctl_error *ret_error)
{
    struct client_watcher *watcher = NULL;
    bool ok = ctl_watcher_open(&m->source_ctl, &watcher, ret_error);
    for (size_t i = 0; i < round->count && ok; i++) {
        Etcdserverpb__WatchCreateRequest request = *all;
        request.start_revision = m->revision + 1 + (int64_t)i * SECTION;
        round->sections[i].last = request.start_revision + SECTION - 1;
        ok = client_watcher_add(watcher, (int64_t)i + 1, &request);
    }
    ok = ok && round_read(m, round, watcher, ret_error);
    client_watcher_close(watcher);
    return ok && round_apply(m, round, ret_error);
}

bool migrate_backlog_replay(struct migration *m, const Etcdserverpb__WatchCreateRequest *all,
                            struct ctl_error *ret_error)
{
    size_t sections = SECTIONS_MIN;
    while (m->source_revision - m->revision >= 2 * SECTION) {
        size_t behind = (size_t)(m->source_revision - m->revision) / SECTION;
        struct round round = { .count = behind < sections ? behind : sections };
        round.missing = round.count;
        bool ok = round_run(m, &round, all, ret_error);
        sections = round.count * (BYTES_MAX / (round.bytes + 1));
        sections = sections < 1 ? 1 : sections > SECTIONS_MAX ? SECTIONS_MAX : sections;
        round_done(&round);
        if (!ok)
            return false;
    }
    return true;
}
