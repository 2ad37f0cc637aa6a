/* Watches: :write [[key value] ...], and :watch [[revision key value] ...], which is one message to
 * a watcher, identified by its process. Written values are unique. nil is a delete, and always
 * accompanies a put. Every watcher must see every write exactly once, in revision order, and within
 * a single message. `:skip revision` means that the watcher resumes at that revision and sees no
 * earlier events, because they were compacted or because it chose a later start. */
#include <inttypes.h>

#include "tests/check/scan.h"

enum { WATCHERS_MAX = 64 };

struct pair {
    int64_t key, value; /* 0: a delete */
};

struct write {
    struct write *next;
    struct pair *pairs;
    uint32_t count;
    bool is_done, has_failed;
    int64_t revision; /* from its response, or from the first watcher to see it */
    uint64_t seen_by; /* a bit for each watcher */
    size_t line;
};

struct value {
    struct write *write;
};

struct skip {
    struct skip *next;
    int64_t after, until; /* revisions between them may be missing */
};

struct watcher {
    uint64_t process;
    int64_t newest; /* the last revision that it saw */
    struct skip *skips;
};

struct state {
    struct write *writes;
    struct watcher watchers[WATCHERS_MAX];
    uint32_t watcher_count;
};

static struct watcher *watcher_of(struct check_scan *w, struct state *s, uint64_t process)
{
    for (uint32_t i = 0; i < s->watcher_count; i++) {
        if (s->watchers[i].process == process)
            return &s->watchers[i];
    }
    if (s->watcher_count == WATCHERS_MAX) {
        scan_malformed(w, "too many watchers");
        return NULL;
    }
    s->watchers[s->watcher_count].process = process;
    return &s->watchers[s->watcher_count++];
}

/* ---- writes ---- */

/* Parses [... key value]. A delete has the value nil, which is returned as 0. */
static bool event_numbers(struct check_scan *w, const struct edn *row, uint32_t count, int64_t *ret)
{
    const struct edn *value = edn_child(row, count - 1);
    if (!value || value->kind != EDN_NIL)
        return scan_numbers(w, row, count, ret);
    for (uint32_t i = 0; i + 1 < count; i++)
        ret[i] = edn_child(row, i)->integer;
    ret[count - 1] = 0;
    return true;
}

static bool write_begin(struct check_scan *w, struct state *s, const struct check_event *e)
{
    struct write *write = scan_alloc(w, sizeof *write);
    struct pair *to = scan_alloc(w, (e->value->count + 1) * sizeof *to);
    if (!write || !to)
        return false;
    *write =
        (struct write){ .next = s->writes, .pairs = to, .count = e->value->count, .line = e->line };
    s->writes = write;
    for (const struct edn *pair = e->value->first; pair; pair = pair->next) {
        int64_t at[2];
        bool is_new;
        if (!event_numbers(w, pair, 2, at))
            return false;
        *to++ = (struct pair){ at[0], at[1] };
        if (at[1] == 0)
            continue;
        struct value *value = scan_record(w, (uint64_t)at[1], sizeof *value, &is_new);
        if (!value)
            return false;
        if (!is_new)
            return scan_malformed(w, "written value is not unique");
        value->write = write;
    }
    return true;
}

static bool write_end(struct check_scan *w, const struct check_event *e)
{
    int64_t at[2];
    if (!scan_numbers(w, edn_child(e->value, 0), 2, at))
        return false;
    struct value *value = map_get(&w->records, (uint64_t)at[1]);
    if (!value)
        return scan_malformed(w, "completion does not match its invocation");
    struct write *write = value->write;
    write->is_done = e->end == CHECK_OK;
    write->has_failed = e->end == CHECK_FAIL;
    if (write->has_failed && write->seen_by != 0)
        return scan_violation(w, "failed write seen", "value %" PRId64, at[1]);
    if (write->is_done && write->seen_by != 0 && write->revision != e->revision)
        return scan_violation(w, "event at another revision",
                              "event has revision %" PRId64 ", but its write has %" PRId64,
                              write->revision, e->revision);
    if (write->is_done)
        write->revision = e->revision;
    return true;
}

/* ---- messages ---- */

/* Returns whether one of these events, which are already validated, matches the pair. */
static bool has_pair(const struct edn *event, uint32_t count, const struct pair *pair)
{
    for (; count > 0; count--, event = event->next) {
        if (edn_child(event, 1)->integer == pair->key &&
            edn_child(event, 2)->integer == pair->value)
            return true;
    }
    return false;
}

/* Checks the events of one revision, and advances *at past them. */
static bool revision_check(struct check_scan *w, struct state *s, struct watcher *watcher,
                           const struct edn **at)
{
    const struct edn *first = *at;
    struct write *write = NULL;
    int64_t revision = 0, event[3];
    uint32_t count = 0;
    for (; *at; *at = (*at)->next) {
        if (!event_numbers(w, *at, 3, event))
            return false;
        if (count > 0 && event[0] != revision)
            break;
        const struct value *value = map_get(&w->records, (uint64_t)event[2]);
        count++;
        revision = event[0];
        if (revision <= watcher->newest)
            return scan_violation(w, "duplicate or out-of-order event",
                                  "revision %" PRId64 ", after the watcher had seen %" PRId64,
                                  revision, watcher->newest);
        if (event[2] == 0)
            continue;
        if (!value || (write && value->write != write))
            return scan_violation(w, "event never written",
                                  "value %" PRId64 " of key %" PRId64 " at revision %" PRId64,
                                  event[2], event[1], revision);
        write = value->write;
    }
    uint64_t bit = UINT64_C(1) << (watcher - s->watchers);
    if (!write)
        return scan_violation(w, "revision torn", "delete without its put at revision %" PRId64,
                              revision);
    if (write->has_failed)
        return scan_violation(w, "failed write seen", "revision %" PRId64, revision);
    if (count != write->count)
        return scan_violation(w, "revision torn",
                              "%" PRIu32 " of %" PRIu32 " events of revision %" PRId64, count,
                              write->count, revision);
    for (uint32_t i = 0; i < count; i++) {
        if (!has_pair(first, count, &write->pairs[i]))
            return scan_violation(w, "event never written",
                                  "revision %" PRId64 " lacks the write to key %" PRId64, revision,
                                  write->pairs[i].key);
    }
    if (write->revision != 0 && write->revision != revision)
        return scan_violation(w, "event at another revision",
                              "event has revision %" PRId64 ", but its write has %" PRId64,
                              revision, write->revision);
    write->revision = revision;
    write->seen_by |= bit;
    watcher->newest = revision;
    return true;
}

static bool skip_check(struct check_scan *w, struct watcher *watcher, const struct check_event *e)
{
    struct skip *skip = scan_alloc(w, sizeof *skip);
    if (!skip || e->value->kind != EDN_INTEGER)
        return skip && scan_malformed(w, ":skip requires a revision");
    *skip = (struct skip){ watcher->skips, watcher->newest, e->value->integer };
    watcher->skips = skip;
    if (watcher->newest < skip->until - 1)
        watcher->newest = skip->until - 1;
    return true;
}

static bool step(struct check_scan *w, const struct check_event *e)
{
    struct state *s = w->state ? w->state : scan_alloc(w, sizeof *s);
    w->state = s;
    if (!s)
        return false;
    if (edn_is_keyword(e->f, "write"))
        return e->end == CHECK_OPEN ? write_begin(w, s, e) : write_end(w, e);
    bool is_skip = edn_is_keyword(e->f, "skip");
    if (!is_skip && !edn_is_keyword(e->f, "watch"))
        return scan_malformed(w, "unsupported :f for this model");
    struct watcher *watcher = watcher_of(w, s, e->process);
    if (!watcher)
        return false;
    if (e->end != CHECK_OK)
        return true;
    if (is_skip)
        return skip_check(w, watcher, e);
    const struct edn *at = e->value->first;
    while (at) {
        if (!revision_check(w, s, watcher, &at))
            return false;
    }
    return true;
}

static bool is_skipped(const struct watcher *watcher, int64_t revision)
{
    for (const struct skip *s = watcher->skips; s; s = s->next) {
        if (revision > s->after && revision < s->until)
            return true;
    }
    return false;
}

static bool finish(struct check_scan *w)
{
    const struct state *s = w->state;
    for (const struct write *write = s ? s->writes : NULL; write; write = write->next) {
        if (!write->is_done && write->seen_by == 0)
            continue;
        for (uint32_t i = 0; i < s->watcher_count; i++) {
            bool is_seen = (write->seen_by >> i & 1) != 0;
            if (!is_seen && !is_skipped(&s->watchers[i], write->revision))
                return scan_violation(w, "event lost",
                                      "process %" PRIu64 " never saw revision %" PRId64
                                      ", written at line %zu",
                                      s->watchers[i].process, write->revision, write->line);
        }
    }
    return true;
}

const struct check_scan_model check_scan_watch = {
    .name = "watch",
    .step = step,
    .finish = finish,
};
