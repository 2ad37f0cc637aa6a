#include "tools/ctl/undo/report.h"

#include <inttypes.h>

#include "base/escape.h"
#include "base/number.h"
#include "tools/ctl/backup/lock_key.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/text.h"

enum { LINES_SHOWN = 20, KEYS_PER_LINE = 3 };

static const struct {
    const char *reason;
    const char *remedy;
} verdicts[UNDO_VERDICTS] = {
    [UNDO_CHANGED_SINCE] = { "changed since",
                             "If the later writes are mistakes too, select them as well." },
    [UNDO_SHORT_LIVED] = { "short-lived",
                           "These keys were created within the selection, so they may be finished "
                           "jobs.\n          --short-lived=restore brings them back, and "
                           "--short-lived=leave does not." },
    [UNDO_TOO_LARGE] = { "too large for one transaction",
                         "--split reverts these key by key, which is not atomic." },
    [UNDO_ONLY_CREATES] = { "only created keys", "--with-created deletes these keys." },
    [UNDO_REJECTED] = { "rejected by the server", NULL },
};

/* ---- counting ---- */

static enum undo_fate fate_of(const struct undo_plan *p, const struct undo_unit *u,
                              const struct undo_change *c)
{
    enum undo_action action = undo_change_action(p, c);
    if (u->verdict == UNDO_ONLY_CREATES || (action == UNDO_SKIP && c->lease == NULL))
        return UNDO_FATE_NONE;
    if (action == UNDO_SKIP)
        return c->lease->has_ended ? UNDO_FATE_EXPIRED : UNDO_FATE_LOCK;
    if (u->verdict == UNDO_PENDING)
        return action == UNDO_PUT ? UNDO_FATE_PENDING : UNDO_FATE_PENDING_DELETION;
    if (u->verdict == UNDO_REVERTED || u->verdict == UNDO_DONE)
        return u->verdict == UNDO_DONE ? UNDO_FATE_SAME : UNDO_FATE_RESTORED;
    return undo_unit_is_unsettled(p, u) ? UNDO_FATE_LEFT : UNDO_FATE_SHORT_LIVED;
}

static bool is_pending(int fate)
{
    return fate == UNDO_FATE_PENDING || fate == UNDO_FATE_PENDING_DELETION;
}

/* Leaves each key's fates in `tally` and `pending_tally`. */
struct undo_tally undo_tally(const struct undo_plan *p)
{
    const struct undo_revision *counted[UNDO_VERDICTS] = { 0 };
    struct undo_tally tally = { 0 };
    for (size_t i = 0; i < p->change_count; i++)
        p->changes[i].key->tally = p->changes[i].key->pending_tally = UNDO_FATE_NONE;
    for (size_t n = 0; n < p->unit_count; n++) {
        const struct undo_unit *u = &p->units[n];
        tally.revisions[u->verdict] += counted[u->verdict] != u->revision;
        counted[u->verdict] = u->revision;
        for (size_t i = 0; i < u->count; i++) {
            struct undo_key *key = u->changes[i].key;
            int fate = fate_of(p, u, &u->changes[i]);
            if (fate > key->tally)
                key->tally = fate;
            /* The revert of the oldest change is the one that stays. */
            if (is_pending(fate) && key->pending_tally == UNDO_FATE_NONE)
                key->pending_tally = fate;
        }
    }
    for (size_t i = 0; i < p->change_count; i++) {
        const struct undo_key *key = p->changes[i].key;
        if (key->last != i)
            continue;
        tally.keys[key->tally] += !is_pending(key->tally);
        tally.keys[key->pending_tally] += is_pending(key->pending_tally);
        tally.pending += is_pending(key->tally);
        tally.total += key->tally >= UNDO_FATE_SAME;
    }
    return tally;
}

/* Returns the next key that has this fate in the last tally, or NULL. *at starts as 0. */
static const struct undo_key *key_next(const struct undo_plan *p, enum undo_fate fate, size_t *at)
{
    while (*at < p->change_count) {
        const struct undo_key *key = p->changes[*at].key;
        if (key->last == (*at)++ && (is_pending(fate) ? key->pending_tally : key->tally) == fate)
            return key;
    }
    return NULL;
}

static bool is_outside(const struct undo_plan *p, struct slice key)
{
    for (size_t i = 0; i < p->options.scope_count; i++)
        if (slice_has_prefix(key, p->options.scopes[i].prefix))
            return false;
    return true;
}

/* ---- the plan ---- */

static void choices_print(FILE *out, const struct undo_options *o)
{
    static const char *const short_lived[] = { [UNDO_SHORT_UNDECIDED] = "",
                                               [UNDO_SHORT_RESTORE] = " --short-lived=restore",
                                               [UNDO_SHORT_LEAVE] = " --short-lived=leave" };
    fprintf(out, "%s%s%s%s%s\n", short_lived[o->short_lived],
            o->with_created ? " --with-created" : "", o->with_repairs ? " --with-repairs" : "",
            o->detaches_leases ? " --detach-leases" : "", o->splits ? " --split" : "");
}

void undo_report_scopes(const struct ctl *ctl, const struct undo_plan *p)
{
    int64_t first = INT64_MAX, last = 0;
    bool has_kubernetes = false;
    for (size_t i = 0; i < p->options.scope_count; i++) {
        const struct undo_scope *s = &p->options.scopes[i];
        fputs("Selected  holdfastctl undo --prefix=", ctl->out);
        text_print_shell(ctl->out, s->prefix);
        fprintf(ctl->out, " --since %" PRId64 " --until %" PRId64 "%s", s->first_revision,
                s->last_revision, s->user.size > 0 ? " --by=" : "");
        if (s->user.size > 0)
            text_print_shell(ctl->out, s->user);
        choices_print(ctl->out, &p->options);
        first = s->first_revision < first ? s->first_revision : first;
        last = s->last_revision > last ? s->last_revision : last;
        has_kubernetes |= slice_has_prefix(s->prefix, slice_of_text("/registry/"));
    }
    output_int(ctl->result, "first_revision", first);
    output_int(ctl->result, "last_revision", last);
    if (has_kubernetes)
        fputs("Warning: Kubernetes may delete these objects again. For a namespace or workload, "
              "use `restore --kubernetes-namespace`.\n",
              ctl->errors);
}

static void unit_print(FILE *out, const struct undo_unit *u, bool is_full)
{
    size_t shown = is_full ? u->count : min_u64(u->count, KEYS_PER_LINE);
    fprintf(out, "%-9s revision %" PRId64, u->verdict == UNDO_PENDING ? "Revert" : "Leave",
            u->changes->revision);
    if (u->verdict != UNDO_PENDING) {
        fprintf(out, " (%s", verdicts[u->verdict].reason);
        if (u->verdict == UNDO_CHANGED_SINCE && u->blocked_key != NULL) {
            fputs(": ", out);
            text_print_safe(out, u->blocked_key->name);
            fprintf(out, " at revision %" PRId64, u->blocking_revision);
        }
        fputc(')', out);
    }
    for (const struct undo_change *c = u->changes; c < u->changes + shown; c++) {
        fprintf(out, "%s %s ", c == u->changes ? ":" : ",",
                !c->before.exists ? "created"
                : c->after.exists ? "overwrote"
                                  : "deleted");
        text_print_safe(out, c->key->name);
    }
    if (u->count > shown)
        fprintf(out, ", and %zu more", u->count - shown);
    fputc('\n', out);
}

/* If there are too many, shows a sample of all of them, so that an unexpected one stands out. */
static size_t units_print(FILE *out, const struct undo_plan *p, enum undo_verdict verdict,
                          bool is_full)
{
    size_t count = 0;
    for (size_t n = 0; n < p->unit_count; n++)
        count += p->units[n].verdict == verdict;
    size_t shown = is_full ? count : min_u64(count, LINES_SHOWN);
    for (size_t n = p->unit_count, seen = 0; n-- > 0;)
        if (p->units[n].verdict == verdict && seen++ * shown % count < shown)
            unit_print(out, &p->units[n], is_full);
    if (count > shown)
        fprintf(out, "          and %zu more, which --dry-run lists\n", count - shown);
    return count;
}

static void pending_print(const struct ctl *ctl, const struct undo_plan *p, bool is_full)
{
    size_t outside = 0;
    struct slice example = { 0 };
    units_print(ctl->out, p, UNDO_PENDING, is_full);
    for (size_t n = 0; n < p->unit_count; n++) {
        for (size_t i = 0; p->units[n].verdict == UNDO_PENDING && i < p->units[n].count; i++) {
            const struct undo_change *c = &p->units[n].changes[i];
            if (!c->is_moot && is_outside(p, c->key->name) && outside++ == 0)
                example = c->key->name;
        }
    }
    if (outside > 0) {
        fprintf(ctl->out, "          This reverts %zu changes outside the prefix, such as to ",
                outside);
        text_print_safe(ctl->out, example);
        fputc('\n', ctl->out);
    }
}

void undo_report_left(const struct ctl *ctl, const struct undo_plan *p, enum undo_verdict verdict,
                      bool is_full)
{
    if (units_print(ctl->out, p, verdict, is_full) > 0 && verdicts[verdict].remedy != NULL)
        fprintf(ctl->out, "          %s\n", verdicts[verdict].remedy);
    for (size_t n = 0; n < p->unit_count; n++) {
        const struct undo_unit *u = &p->units[n];
        if (u->verdict != verdict || u->count == 1 || u->revision->shape != UNDO_CONTIGUOUS)
            continue;
        fprintf(ctl->out,
                "          Revision %" PRId64 " may be a range deletion, which only --repository "
                "can tell.\n          --split restores such revisions key by key.\n",
                u->changes->revision);
        break;
    }
}

/* Prints a line such as "restore 100 keys: a, b, c, ...". Returns whether there are any. */
static bool keys_print(FILE *out, const struct undo_plan *p, const struct undo_tally *tally,
                       enum undo_fate fate, size_t shown)
{
    static const char *const words[UNDO_FATES][2] = {
        [UNDO_FATE_PENDING] = { "restore", "" },
        [UNDO_FATE_PENDING_DELETION] = { "delete", " that would not exist otherwise" },
        [UNDO_FATE_LEFT] = { "leave", " for the reasons above" },
        [UNDO_FATE_SHORT_LIVED] = { "leave", " of the short-lived revisions" },
        [UNDO_FATE_EXPIRED] = { "leave", " whose lease has ended" },
        [UNDO_FATE_LOCK] = { "leave", " of locks or elections" },
    };
    size_t count = tally->keys[fate], at = 0;
    if (count == 0 && fate != UNDO_FATE_PENDING)
        return false;
    fprintf(out, "%-9s %s %zu key%s%s", fate == UNDO_FATE_PENDING ? "Plan" : "", words[fate][0],
            count, count == 1 ? "" : "s", words[fate][1]);
    for (size_t i = 0; i < min_u64(count, shown); i++) {
        fputs(i == 0 ? ": " : ", ", out);
        text_print_safe(out, key_next(p, fate, &at)->name);
    }
    fputs(count > shown ? ", ...\n" : "\n", out);
    return count > 0;
}

void undo_report_plan(const struct ctl *ctl, const struct undo_plan *p, bool is_full)
{
    const struct undo_tally tally = undo_tally(p);
    FILE *out = ctl->out;
    pending_print(ctl, p, is_full);
    for (enum undo_verdict left = UNDO_CHANGED_SINCE; left < UNDO_VERDICTS; left++)
        undo_report_left(ctl, p, left, is_full);
    if (p->repairs_skipped > 0)
        fprintf(out, "Skip      %zu revisions of earlier repairs, which --with-repairs selects\n",
                p->repairs_skipped);
    for (enum undo_fate fate = UNDO_FATE_PENDING; fate < UNDO_FATES; fate++)
        keys_print(out, p, &tally, fate, KEYS_PER_LINE);
    keys_print(out, p, &tally, UNDO_FATE_SHORT_LIVED, KEYS_PER_LINE);
    keys_print(out, p, &tally, UNDO_FATE_EXPIRED, is_full ? SIZE_MAX : KEYS_PER_LINE);
    if (keys_print(out, p, &tally, UNDO_FATE_LOCK, SIZE_MAX))
        fputs("          " LOCK_KEY_WARNING "\n", out);
}

/* ---- the result ---- */

static void keys_output(struct output *o, const char *name, const struct undo_plan *p,
                        enum undo_fate fate)
{
    size_t at = 0;
    output_list(o, name);
    for (const struct undo_key *key; (key = key_next(p, fate, &at)) != NULL;)
        output_bytes(o, NULL, key->name);
    output_close(o);
}

static void scopes_output(struct output *o, const struct undo_plan *p)
{
    output_list(o, "selections");
    for (size_t i = 0; i < p->options.scope_count; i++) {
        const struct undo_scope *s = &p->options.scopes[i];
        output_object(o, NULL);
        output_bytes(o, "prefix", s->prefix);
        output_int(o, "first_revision", s->first_revision);
        output_int(o, "last_revision", s->last_revision);
        output_text(o, "user", s->user.size > 0 ? TERMINAL_BYTES(s->user) : NULL);
        output_close(o);
    }
    output_close(o);
}

void undo_report_result(const struct ctl *ctl, const struct undo_plan *p, bool is_dry)
{
    const struct undo_tally tally = undo_tally(p);
    struct output *o = ctl->result;
    output_list(o, "left_alone");
    for (size_t n = p->unit_count; n-- > 0;) {
        const struct undo_unit *u = &p->units[n];
        if (verdicts[u->verdict].reason == NULL)
            continue;
        output_object(o, NULL);
        output_int(o, "revision", u->changes->revision);
        output_text(o, "reason", verdicts[u->verdict].reason);
        output_list(o, "keys");
        for (size_t i = 0; i < u->count; i++)
            output_bytes(o, NULL, u->changes[i].key->name);
        output_close(o);
        output_close(o);
    }
    output_close(o);
    scopes_output(o, p);
    keys_output(o, "to_restore", p, UNDO_FATE_PENDING);
    keys_output(o, "to_delete", p, UNDO_FATE_PENDING_DELETION);
    keys_output(o, "locks", p, UNDO_FATE_LOCK);
    output_uint(o, "keys_pending", tally.pending);
    output_uint(o, "keys_restored", tally.keys[UNDO_FATE_RESTORED]);
    output_uint(o, "keys_same", tally.keys[UNDO_FATE_SAME]);
    output_uint(o, "keys_left", tally.keys[UNDO_FATE_LEFT]);
    output_uint(o, "keys_expired", tally.keys[UNDO_FATE_EXPIRED]);
    output_line(o, "%s %zu of %zu keys\n", is_dry ? "Would restore" : "Restored ",
                is_dry ? tally.pending : tally.keys[UNDO_FATE_RESTORED], tally.total);
    if (tally.keys[UNDO_FATE_SAME] > 0)
        output_line(o, "          %zu had been restored already\n", tally.keys[UNDO_FATE_SAME]);
}
