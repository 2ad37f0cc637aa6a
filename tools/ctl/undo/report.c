#include "tools/ctl/undo/report.h"

#include <inttypes.h>

#include "base/number.h"
#include "tools/ctl/cli/output.h"
#include "tools/ctl/cli/text.h"

enum { LINES_SHOWN = 20, KEYS_PER_LINE = 3 };

static const struct {
    const char *reason;
    const char *remedy;
} verdicts[UNDO_VERDICTS] = {
    [UNDO_CHANGED_SINCE] = { "changed since",
                             "If the later writes are mistakes too, select them as well." },
    [UNDO_LEASED] = { "had a lease",
                      "--with-leased reverts these; a key that has lost its lease never expires." },
    [UNDO_TOO_LARGE] = { "too large for one transaction",
                         "--split reverts these key by key, which is not atomic." },
    [UNDO_ONLY_CREATES] = { "only created keys", "--with-created deletes these keys." },
    [UNDO_REJECTED] = { "rejected by the server", NULL },
};

/* ---- counting ---- */

struct undo_tally undo_tally(const struct undo_plan *p)
{
    enum { UNCOUNTED, SAME, RESTORED, PENDING, LEFT, KINDS };
    static const int kinds[UNDO_VERDICTS] = {
        [UNDO_PENDING] = PENDING,    [UNDO_REVERTED] = RESTORED, [UNDO_DONE] = SAME,
        [UNDO_CHANGED_SINCE] = LEFT, [UNDO_LEASED] = LEFT,       [UNDO_TOO_LARGE] = LEFT,
        [UNDO_REJECTED] = LEFT,
    };
    const struct undo_revision *counted[UNDO_VERDICTS] = { 0 };
    struct undo_tally tally = { 0 };
    size_t keys[KINDS] = { [UNCOUNTED] = p->keys.count };
    for (size_t i = 0; i < p->change_count; i++)
        p->changes[i].key->tally = UNCOUNTED;
    for (size_t n = 0; n < p->unit_count; n++) {
        const struct undo_unit *u = &p->units[n];
        tally.revisions[u->verdict] += counted[u->verdict] != u->revision;
        counted[u->verdict] = u->revision;
        for (size_t i = 0; i < u->count; i++) {
            struct undo_key *key = u->changes[i].key;
            if (key->tally >= kinds[u->verdict])
                continue;
            keys[key->tally]--;
            key->tally = kinds[u->verdict];
            keys[key->tally]++;
        }
    }
    tally.same = keys[SAME];
    tally.restored = keys[RESTORED];
    tally.pending = keys[PENDING];
    tally.left = keys[LEFT];
    tally.total = p->keys.count - keys[UNCOUNTED];
    return tally;
}

static bool is_outside(const struct undo_plan *p, struct slice key)
{
    for (size_t i = 0; i < p->options.scope_count; i++)
        if (slice_has_prefix(key, p->options.scopes[i].prefix))
            return false;
    return true;
}

/* ---- the plan ---- */

void undo_report_scopes(const struct ctl *ctl, const struct undo_plan *p)
{
    int64_t first = INT64_MAX, last = 0;
    bool has_kubernetes = false;
    for (size_t i = 0; i < p->options.scope_count; i++) {
        const struct undo_scope *s = &p->options.scopes[i];
        fputs("Changes   under \"", ctl->out);
        text_print_safe(ctl->out, s->prefix);
        fputs(s->user.size > 0 ? "\" by " : "\" by any user", ctl->out);
        text_print_safe(ctl->out, s->user);
        fprintf(ctl->out, ", --since %" PRId64 " --until %" PRId64 "\n", s->first_revision,
                s->last_revision);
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

void undo_report_pending(const struct ctl *ctl, const struct undo_plan *p, bool is_full)
{
    size_t outside = 0, created = 0;
    struct slice example = { 0 };
    units_print(ctl->out, p, UNDO_PENDING, is_full);
    for (size_t n = 0; n < p->unit_count; n++) {
        for (size_t i = 0; p->units[n].verdict == UNDO_PENDING && i < p->units[n].count; i++) {
            const struct undo_change *c = &p->units[n].changes[i];
            created += !c->before.exists;
            if (is_outside(p, c->key->name) && outside++ == 0)
                example = c->key->name;
        }
    }
    if (created > 0)
        fprintf(ctl->out, "          This deletes %zu keys that these revisions created.\n",
                created);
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

/* ---- the result ---- */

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
    output_uint(o, "keys_pending", tally.pending);
    output_uint(o, "keys_restored", tally.restored);
    output_uint(o, "keys_same", tally.same);
    output_uint(o, "keys_left", tally.left);
    output_line(o, "%s %zu of %zu keys\n", is_dry ? "Would restore" : "Restored ",
                is_dry ? tally.pending : tally.restored, tally.total);
    if (tally.same > 0)
        output_line(o, "          %zu had been restored already\n", tally.same);
}
