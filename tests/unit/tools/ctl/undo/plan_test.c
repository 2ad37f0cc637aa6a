/* The planner and the executor against a model, in which a job's transactions are interleaved with
 * good writes. The model knows who made each write, whereas a plan sees only the history. Values
 * are unique, so each one identifies its write. */
#include "tools/ctl/undo/plan.h"

#include <criterion/criterion.h>

#include "base/prng.h"
#include "tools/ctl/undo/execute.h"

enum { KEYS = 24, PREFIX_KEYS = 16, WRITES_MAX = 2048, SEEDS = 3000 };
enum author { APP, JOB, UNDO };

struct cell {
    int64_t value; /* 0: the key does not exist */
    int64_t lease;
};

struct write {
    enum author author;
    bool is_range;
    bool is_selected;
    bool changes[KEYS];
    bool stands[KEYS];
    struct cell before[KEYS], after[KEYS];
};

static struct model {
    uint64_t seed;
    struct prng prng;
    struct write writes[WRITES_MAX]; /* by revision */
    int64_t revision;
    struct cell cells[KEYS];
    int64_t mod_revisions[KEYS];
    struct undo_scope scope;
    struct undo_options options;
    size_t ops_max;
    bool has_archive;
    bool has_marks;
    bool is_disturbed;          /* undo is interrupted, and the application writes meanwhile */
    bool is_undo_selected;      /* undo runs as the job's user, without --until */
    int64_t planned_revision;   /* 0: undo is not writing */
    size_t seen[UNDO_VERDICTS]; /* over all seeds */
} m;

#define CHECK(condition)                                                             \
    do {                                                                             \
        if (!(condition))                                                            \
            cr_assert_fail("seed %llu: %s", (unsigned long long)m.seed, #condition); \
    } while (0)

static bool chance(uint64_t percent)
{
    return prng_below(&m.prng, 100) < percent;
}

static struct slice name_of(size_t k)
{
    static uint8_t names[KEYS][2];
    names[k][0] = k < PREFIX_KEYS ? 'p' : 'q';
    names[k][1] = (uint8_t)k;
    return slice_of(names[k], 2);
}

static struct slice bytes_of(const struct cell *c)
{
    return slice_of((const uint8_t *)&c->value, c->value != 0 ? sizeof c->value : 0);
}

/* ---- the model ---- */

/* Returns the revision of the key's newest write that undo has neither made nor reverted. */
static int64_t top_of(size_t k)
{
    int64_t r = m.revision;
    while (r > 0 && !m.writes[r].stands[k])
        r--;
    return r;
}

static size_t count_of(const struct write *w)
{
    size_t count = 0;
    for (size_t k = 0; k < KEYS; k++)
        count += w->changes[k];
    return count;
}

static bool only_creates(const struct write *w)
{
    for (size_t k = 0; k < KEYS; k++)
        if (w->changes[k] && w->before[k].value != 0)
            return false;
    return true;
}

static bool looks_like_range(const struct write *w)
{
    bool has_begun = false, has_ended = false;
    for (size_t k = 0; k < KEYS; k++) {
        if (w->changes[k] && (w->after[k].value != 0 || has_ended))
            return false;
        has_begun |= w->changes[k];
        has_ended |= has_begun && w->after[k].value != 0;
    }
    return true;
}

static bool may_split(const struct write *w)
{
    bool is_large = count_of(w) > m.ops_max;
    return (is_large && m.options.splits) ||
           (m.has_archive ? w->is_range : looks_like_range(w) && (is_large || m.options.splits));
}

static bool key_is_revertible(int64_t r, size_t k)
{
    const struct write *w = &m.writes[r];
    return w->is_selected && top_of(k) == r && (m.options.with_created || !only_creates(w));
}

static struct write write_begin(enum author author)
{
    struct write w = { .author = author };
    memcpy(w.before, m.cells, sizeof m.cells);
    memcpy(w.after, m.cells, sizeof m.cells);
    return w;
}

static void write_commit(struct write *w)
{
    CHECK(++m.revision < WRITES_MAX);
    for (size_t k = 0; k < KEYS; k++) {
        if (!w->changes[k])
            continue;
        w->stands[k] = w->author != UNDO;
        w->is_selected |=
            w->author == JOB && k < PREFIX_KEYS && (w->before[k].value != 0 || only_creates(w));
        m.mod_revisions[k] = w->after[k].value != 0 ? m.revision : 0;
    }
    memcpy(m.cells, w->after, sizeof m.cells);
    m.writes[m.revision] = *w;
}

/* Leaves out the two writes that plan.h and the manual say cannot be told apart: one that is an
 * exact revert, and a deletion that hides a creation from undo's compares. */
static void write_random(enum author author)
{
    struct write w = write_begin(author);
    size_t from = prng_below(&m.prng, KEYS), count = 1 + prng_below(&m.prng, chance(70) ? 3 : 10);
    bool may_be_revert = true;
    w.is_range = chance(15);
    for (size_t i = 0; i < count; i++) {
        size_t k = w.is_range ? from + i : prng_below(&m.prng, KEYS);
        bool deletes = w.is_range || chance(35);
        if (k >= KEYS || w.changes[k] || (deletes && m.cells[k].value == 0) ||
            (deletes && m.planned_revision != 0 && m.mod_revisions[k] > m.planned_revision))
            continue;
        const struct write *top = &m.writes[top_of(k)];
        may_be_revert &= deletes && top->is_selected && top->before[k].value == 0;
        w.changes[k] = true;
        w.after[k] = deletes ? (struct cell){ 0 }
                             : (struct cell){ (m.revision + 1) * KEYS + (int64_t)k, chance(4) };
    }
    if (!may_be_revert)
        write_commit(&w);
}

/* ---- the cluster, as undo sees it ---- */

static bool range_check(void *owner, struct slice first, struct slice last, int64_t revision,
                        bool *ret_is_empty)
{
    (void)owner;
    *ret_is_empty = true;
    for (size_t k = first.data[1]; k <= last.data[1]; k++)
        *ret_is_empty &= m.writes[revision].after[k].value == 0;
    return true;
}

/* A transaction of undo may only put back what standing writes of the job replaced, entirely. */
static void revert_check(const struct write *w)
{
    int64_t tops[KEYS];
    for (size_t k = 0; k < KEYS; k++)
        tops[k] = w->changes[k] ? top_of(k) : 0;
    for (size_t k = 0; k < KEYS; k++) {
        const struct write *top = &m.writes[tops[k]];
        if (!w->changes[k])
            continue;
        CHECK(key_is_revertible(tops[k], k));
        CHECK(w->after[k].value == top->before[k].value);
        CHECK(w->after[k].lease == top->before[k].lease);
        for (size_t other = 0; other < KEYS; other++)
            CHECK(!top->changes[other] || tops[other] == tops[k] || may_split(top));
    }
    for (size_t k = 0; k < KEYS; k++)
        m.writes[tops[k]].stands[k] = false;
}

static enum undo_write units_write(void *owner, const struct undo_unit *units, size_t count,
                                   int64_t *ret_revision)
{
    (void)owner;
    if (m.is_disturbed && chance(30))
        write_random(APP);
    struct write w = write_begin(UNDO);
    for (const struct undo_unit *u = units; u < units + count; u++) {
        for (size_t i = 0; u->verdict == UNDO_PENDING && i < u->count; i++) {
            const struct undo_change *c = &u->changes[i];
            size_t k = c->key->name.data[1];
            if (c->key->live_revision != m.mod_revisions[k])
                return UNDO_WRITE_CONFLICT;
            CHECK(!w.changes[k]);
            w.changes[k] = true;
            w.after[k] = (struct cell){ .lease = c->lease != NULL ? c->lease->id : 0 };
            if (c->before.exists)
                memcpy(&w.after[k].value, c->previous.data, c->previous.size);
        }
    }
    CHECK(count_of(&w) > 0 && count_of(&w) <= m.ops_max);
    if (m.is_disturbed && chance(10))
        return UNDO_WRITE_FAILED;
    revert_check(&w);
    write_commit(&w);
    *ret_revision = m.revision;
    return m.is_disturbed && chance(10) ? UNDO_WRITE_FAILED : UNDO_WRITE_OK;
}

static void plan_refresh(struct undo_plan *p)
{
    for (int64_t r = p->known_revision + 1; r <= m.revision; r++) {
        const struct write *w = &m.writes[r];
        bool is_job = w->author == JOB || (w->author == UNDO && m.is_undo_selected);
        for (size_t k = 0; k < KEYS; k++) {
            const struct undo_event event = {
                .key = name_of(k),
                .revision = r,
                .user = slice_of_text(is_job ? "job" : "app"),
                .shape = !m.has_archive ? UNDO_UNCHECKED
                         : w->is_range  ? UNDO_RANGE_DELETION
                                        : UNDO_TRANSACTION,
                .is_repair = w->author == UNDO && m.has_marks,
                .version = w->after[k].value == 0 ? 0 : 1 + (w->before[k].value != 0),
                .value = bytes_of(&w->after[k]),
                .lease = w->after[k].lease,
                .has_previous = w->before[k].value != 0,
                .previous = bytes_of(&w->before[k]),
                .previous_lease = w->before[k].lease,
            };
            CHECK(!w->changes[k] || undo_plan_add(p, &event) == UNDO_OK);
        }
    }
    CHECK(undo_plan_advance(p, m.revision) == UNDO_OK);
    CHECK(undo_plan_make(p, range_check, NULL) == UNDO_OK);
}

/* Returns whether the command would exit 0. */
static bool undo_run(void)
{
    struct undo_plan p;
    undo_plan_init(&p, &m.options);
    p.limits = (struct undo_limits){ m.ops_max, SIZE_MAX };
    plan_refresh(&p);
    if (m.is_disturbed)
        write_random(APP);
    plan_refresh(&p);
    m.planned_revision = m.revision;
    bool ok = undo_execute(&p, units_write, NULL) && undo_plan_losses_left(&p) == 0;
    m.planned_revision = 0;
    for (size_t n = 0; n < p.unit_count; n++)
        m.seen[p.units[n].verdict]++;
    undo_plan_done(&p);
    return ok;
}

/* ---- the properties ---- */

static void check_nothing_is_revertible(void)
{
    for (int64_t r = 1; r <= m.revision; r++) {
        const struct write *w = &m.writes[r];
        size_t count = 0;
        for (size_t k = 0; w->is_selected && k < KEYS; k++)
            count += w->stands[k] && key_is_revertible(r, k);
        CHECK(count == 0 || (!may_split(w) && (count < count_of(w) || count > m.ops_max)));
    }
}

/* A key that the job created, and that is gone again, has lost nothing. */
static size_t losses_count(bool excuses_vanished)
{
    size_t count = 0;
    for (size_t k = 0; k < KEYS; k++) {
        bool is_excused = false;
        for (int64_t r = 1; r <= m.revision; r++) {
            const struct write *w = &m.writes[r];
            if (!w->stands[k])
                continue;
            is_excused = excuses_vanished && w->is_selected && m.cells[k].value == 0 &&
                         (is_excused || w->before[k].value == 0);
            count += w->is_selected && w->before[k].value != 0 && !is_excused;
        }
    }
    return count;
}

/* Whether a key that undo has brought back was deleted again. Other values never recur. */
static bool has_repeated_loss(void)
{
    for (size_t k = 0; k < KEYS; k++)
        for (int64_t r = 1; r < top_of(k) && m.writes[top_of(k)].after[k].value == 0; r++)
            if (m.writes[r].is_selected && m.writes[r].changes[k] && !m.writes[r].stands[k] &&
                m.writes[r].after[k].value == 0)
                return true;
    return false;
}

static void model_begin(uint64_t seed)
{
    m.seed = seed;
    m.prng = prng_seeded(seed);
    m.revision = 0;
    memset(m.cells, 0, sizeof m.cells);
    memset(m.mod_revisions, 0, sizeof m.mod_revisions);
    m.scope = (struct undo_scope){ slice_of_text("p"), 1, INT64_MAX, slice_of_text("job") };
    m.options =
        (struct undo_options){ .scopes = &m.scope, .scope_count = 1, .seed = hash_seed_fixed(1) };
    m.has_marks = chance(50);
    m.options.with_created = chance(50);
    m.options.splits = chance(50);
    m.ops_max = chance(50) ? 4 : KEYS;
    m.has_archive = chance(50);
    m.is_undo_selected = chance(50);
}

Test(undo_plan, matches_a_model_of_transactions_among_good_writes)
{
    size_t successes = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        model_begin(seed);
        for (int i = 0; i < 25; i++)
            write_random(APP);
        uint64_t good_percent = prng_below(&m.prng, 4) * 10;
        for (uint64_t i = 1 + prng_below(&m.prng, 25); i > 0; i--)
            write_random(chance(good_percent) ? APP : JOB);
        m.is_disturbed = true;
        for (uint64_t i = prng_below(&m.prng, 4); i > 0; i--)
            undo_run();
        m.is_disturbed = false;
        bool ok = undo_run();
        check_nothing_is_revertible();
        CHECK(ok ? losses_count(true) == 0 : losses_count(false) > 0 || has_repeated_loss());
        int64_t revision = m.revision;
        CHECK(undo_run() == ok && m.revision == revision);
        successes += ok;
    }
    cr_assert(successes > SEEDS / 20 && successes < SEEDS - SEEDS / 20);
    for (enum undo_verdict v = 0; v < UNDO_REJECTED; v++)
        cr_assert(v == UNDO_SHORT_LIVED || m.seen[v] > SEEDS / 20, "verdict %d is hardly tested",
                  v);
}

/* ---- what the model leaves out ----
 *
 * A history is a list of revisions. Each begins with its author, J or A, R for a repair by J,
 * or E for the end of a lease. Each change is a key and its new value, or - for a deletion. Keys
 * start with the value 0, except that n is absent, and that three start with the value X: l has a
 * lease that is alive, e has one that has ended, and k is a lock. A value that is a letter has that
 * lease. */

static const struct row {
    const char *history;
    /* Done, Changed since, Short-lived, Only creates; oldest first. A pending unit is a P, or else
     * lists what it does to each key: put (+), delete (-) or skip (.). */
    const char *verdicts;
} rows[] = {
    { "Ja1b1 Aa0b0", "D" },
    { "Ja1b1 Aa0", "C" },
    { "Ja1 Ja2 Aa1", "PD" },
    { "Ja1 Ja1", "PP" },
    { "Ja1 Aa1", "C" },
    { "Ja- Aa5 Aa-", "C" },
    { "Jn1 Jn-", "OS" },
    { "Ja- Ja1", "CO" },
    /* A write that does more than revert is a good one, and stays. */
    { "Ja1 Ja2 Aa1b7", "CD" },
    { "Ja1b1 Ja0c1 Aa9", "CC" },
    /* The loss was reverted, and has happened again. */
    { "Ja-b- Aa0b0 Aa-b-", "C" },
    { "Ja1 Aa0 Aa1", "C" },
    { "Ja1 Aa0 Aa2", "D" },
    /* The keys were repaired one by one. */
    { "Ja1b1 Ja2 Aa0 Ab0", "DD" },
    { "Ja1 Aa5 Ja6 Aa0", "DC" },
    { "Ja1 Aa5 Ja0", "CP" },
    /* A new key returns only if it was deleted with an older one. */
    { "An1 Ja-n-", "P" },
    { "An1 Ja1n-", "S" },
    { "An1 Jk-n-", ".+" },
    /* A marked repair is never selected, even if its accident is not. */
    { "Aa1 Ra0", "" },
    { "Aa1 Jb1 Ra0b0", "D" },
    /* Leases and locks. */
    { "Ja-e-k-l-", "+..+" },
    { "Ja-e-k-l- Ra0lX", "D" },
    { "Ja-e- Ra0eX Ae-", "D" },
    { "Ja-e-k- Ae1kX", "+.." },
    { "Jl- Al0", "C" },
    { "Je1", "-" },
    { "Ja1e1 Ra0e-", "D" },
    { "Ja1eY Ae-", "+." },
    { "Je1 Ja-e-", "-P" },
    { "Je1 Ja-e- Ra0e1 Re-", "DD" },
    { "Jk1", "P" },
    { "Jk1 Jk-", "DD" },
    { "Ak- Ja1kX", "+." },
    /* A key has expired because it was put on a lease, or was deleted before that. */
    { "JaX Ea-", "P" },
    { "JaX Ea- Ra0", "D" },
    { "JaX Aa-", "C" },
    { "Ja1 AaX Ea-", "C" },
    { "JeY Ee-", "D" },
};

enum { LIVE_LEASE = 1, ENDED_LEASE = 2 };

static int64_t lease_of(char key, char value)
{
    return value < 'A' ? 0 : key == 'e' ? ENDED_LEASE : LIVE_LEASE;
}

static void history_add(struct undo_plan *p, const char *at)
{
    char values[128];
    int64_t created[128] = { 0 };
    memset(values, '0', sizeof values);
    values['n'] = '-';
    values['e'] = values['k'] = values['l'] = 'X';
    int64_t revision = 0;
    while (*at != '\0') {
        char author = *at++;
        for (revision++; *at > ' '; at += 2) {
            char *value = &values[(size_t)*at];
            const struct undo_event event = {
                .key = *at == 'k' ? slice_of_text("k/1") : slice_of(at, 1),
                .revision = revision,
                .user = slice_of_text(author == 'A' || author == 'E' ? "A" : "J"),
                .ends_lease = author == 'E',
                .is_repair = author == 'R',
                .version = at[1] == '-' ? 0 : 1 + (*value != '-'),
                .value = slice_of(at + 1, 1),
                .lease = lease_of(*at, at[1]),
                .has_previous = true,
                .previous = slice_of(value, 1),
                .previous_lease = lease_of(*at, *value),
                .previous_created = created[(size_t)*at],
            };
            cr_assert_eq(undo_plan_add(p, &event), UNDO_OK);
            created[(size_t)*at] = event.version == 1 ? revision : created[(size_t)*at];
            *value = at[1];
        }
        at += *at == ' ';
    }
    cr_assert_eq(undo_plan_advance(p, revision), UNDO_OK);
    struct undo_lease *ended = map_get(&p->leases, ENDED_LEASE);
    if (ended != NULL)
        ended->has_ended = true;
}

static char *verdict_print(char *to, const struct undo_plan *p, const struct undo_unit *u)
{
    size_t puts = 0;
    for (size_t i = 0; i < u->count; i++)
        puts += (to[i] = ".+-"[undo_change_action(p, &u->changes[i])]) == '+';
    if (u->verdict == UNDO_PENDING && puts < u->count)
        return to + u->count;
    *to = "PRDCSTOX"[u->verdict];
    return to + 1;
}

Test(undo_plan, decides_small_histories)
{
    struct undo_scope scope = { { 0 }, 1, INT64_MAX, slice_of_text("J") };
    const struct undo_options options = { .scopes = &scope,
                                          .scope_count = 1,
                                          .seed = hash_seed_fixed(1) };
    for (const struct row *row = rows; row < rows + sizeof rows / sizeof *rows; row++) {
        struct undo_plan p;
        char verdicts[16], *end = verdicts;
        undo_plan_init(&p, &options);
        p.limits = (struct undo_limits){ SIZE_MAX, SIZE_MAX };
        history_add(&p, row->history);
        cr_assert_eq(undo_plan_make(&p, NULL, NULL), UNDO_OK);
        for (size_t n = 0; n < p.unit_count; n++)
            end = verdict_print(end, &p, &p.units[n]);
        *end = '\0';
        cr_expect_str_eq(verdicts, row->verdicts, "%s: %s", row->history, verdicts);
        undo_plan_done(&p);
    }
}

static enum undo_write write_count(void *owner, const struct undo_unit *units, size_t count,
                                   int64_t *ret_revision)
{
    (void)units, (void)count;
    *ret_revision = ++*(int64_t *)owner;
    return UNDO_WRITE_OK;
}

Test(undo_plan, small_revisions_share_transactions)
{
    enum { REVISIONS = 100000 };
    struct undo_scope scope = { .first_revision = 1, .last_revision = REVISIONS };
    const struct undo_options options = { .scopes = &scope,
                                          .scope_count = 1,
                                          .seed = hash_seed_fixed(1) };
    struct undo_plan p;
    int64_t transactions = 0;
    undo_plan_init(&p, &options);
    p.limits = (struct undo_limits){ SIZE_MAX, SIZE_MAX };
    for (int64_t i = 0; i < 2 * REVISIONS; i++) {
        const struct undo_event event = { .key = slice_of(&i, sizeof i),
                                          .revision = 1 + i / 2,
                                          .has_previous = true };
        CHECK(undo_plan_add(&p, &event) == UNDO_OK);
    }
    cr_assert_eq(undo_plan_advance(&p, REVISIONS), UNDO_OK);
    cr_assert_eq(undo_plan_make(&p, NULL, NULL), UNDO_OK);
    cr_assert(undo_execute(&p, write_count, &transactions));
    cr_assert_eq(transactions, 2 * REVISIONS / UNDO_BATCH_KEYS + 1);
    undo_plan_done(&p);
}
