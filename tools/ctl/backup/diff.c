/* diff: lists the keys that differ between two points in time in the archive. */
#include <inttypes.h>

#include "base/arena.h"
#include "tools/ctl/backup/change.h"
#include "tools/ctl/backup/target.h"
#include "tools/ctl/backup/time_note.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/kubernetes/value.h"

enum { ARENA_BYTES_MAX = 256 << 20 };

/* The live keys at one of the two recovery targets. */
struct side {
    struct kv_view *view;
    struct kv_cursor *cursor;
    struct arena arena;
    struct kv_record record; /* the next key */
    bool found;
};

struct diff {
    struct output *output;
    FILE *out;
    struct slice prefix;
    bool shows_values;
    bool shows_secrets;
    struct side before;
    struct side after;
    uint64_t added;
    uint64_t removed;
    uint64_t changed;
};

static bool side_next(const struct diff *d, struct side *side)
{
    if (kv_cursor_next(side->cursor, &side->record, &side->found) != KV_OK)
        return false;
    struct slice key = side->record.key;
    side->found = side->found && slice_has_prefix(key, d->prefix);
    return true;
}

static bool side_open(const struct diff *d, struct side *side, struct replay *replay,
                      int64_t revision)
{
    const struct kv_range range = { .start = d->prefix, .end_is_open = true, .revision = revision };
    arena_init(&side->arena, ARENA_BYTES_MAX);
    side->view = replay_view(replay);
    return side->view != NULL &&
           kv_cursor_open(side->view, &range, &side->arena, &side->cursor) == KV_OK &&
           side_next(d, side);
}

static void side_close(struct side *side)
{
    kv_cursor_close(side->cursor);
    kv_view_close(side->view);
    arena_done(&side->arena);
}

/* Leaves the key's JSON object open for its values. */
static void key_print(struct diff *d, const char *sign, const char *change, struct slice key,
                      uint64_t *count)
{
    output_line(d->output, "%s ", sign);
    if (!d->output->is_json)
        text_print_safe(d->out, key);
    output_line(d->output, "\n");
    output_object(d->output, NULL);
    output_bytes(d->output, "key", key);
    output_text(d->output, "change", change);
    (*count)++;
}

static void raw_print(FILE *out, const char *sign, struct slice value)
{
    fprintf(out, "    %s ", sign);
    text_print_safe(out, value);
    fputc('\n', out);
}

static void values_output(struct diff *d, int order, const struct kv_record *before,
                          const struct kv_record *after)
{
    if (!d->shows_secrets && ((order <= 0 && value_is_secret(before->key, before->value)) ||
                              (order >= 0 && value_is_secret(after->key, after->value)))) {
        output_bool(d->output, "value_hidden", true);
        return;
    }
    if (order <= 0)
        output_bytes(d->output, "before", before->value);
    if (order >= 0)
        output_bytes(d->output, "after", after->value);
}

/* `order` says which sides have the key, as in walk. */
static bool values_print(struct diff *d, int order)
{
    struct kv_record before = order <= 0 ? d->before.record : (struct kv_record){ 0 };
    struct kv_record after = order >= 0 ? d->after.record : (struct kv_record){ 0 };
    struct arena arena;
    arena_init(&arena, ARENA_BYTES_MAX);
    bool ok = (order > 0 || kv_cursor_value(d->before.cursor, &arena, &before) == KV_OK) &&
              (order < 0 || kv_cursor_value(d->after.cursor, &arena, &after) == KV_OK);
    if (ok && d->output->is_json) {
        values_output(d, order, &before, &after);
    } else if (ok && !value_print_object(d->out, order < 0 ? before.key : after.key, before.value,
                                         after.value, d->shows_secrets)) {
        if (order <= 0)
            raw_print(d->out, "-", before.value);
        if (order >= 0)
            raw_print(d->out, "+", after.value);
    }
    arena_done(&arena);
    return ok;
}

/* Merges both sides in key order. */
static bool walk(struct diff *d)
{
    while (d->before.found || d->after.found) {
        int order = !d->before.found  ? 1
                    : !d->after.found ? -1
                                      : slice_compare(d->before.record.key, d->after.record.key);
        bool differs = order != 0 || d->before.record.mod.main != d->after.record.mod.main;
        if (order < 0)
            key_print(d, "-", "removed", d->before.record.key, &d->removed);
        else if (order > 0)
            key_print(d, "+", "added", d->after.record.key, &d->added);
        else if (differs)
            key_print(d, "~", "changed", d->after.record.key, &d->changed);
        if (differs && d->shows_values && !values_print(d, order))
            return false;
        if (differs)
            output_close(d->output);
        if ((order <= 0 && !side_next(d, &d->before)) || (order >= 0 && !side_next(d, &d->after)))
            return false;
    }
    return true;
}

static bool compare(struct diff *d, struct replay *replay, int64_t from, int64_t to,
                    struct ctl_error *ret_error)
{
    output_int(d->output, "from_revision", from);
    output_int(d->output, "to_revision", to);
    output_list(d->output, "keys");
    bool ok =
        side_open(d, &d->before, replay, from) && side_open(d, &d->after, replay, to) && walk(d);
    side_close(&d->before);
    side_close(&d->after);
    if (!ok)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
    output_line(d->output,
                "%" PRIu64 " added, %" PRIu64 " removed, %" PRIu64
                " changed, from revision %" PRId64 " to %" PRId64 "\n",
                d->added, d->removed, d->changed, from, to);
    return true;
}

static bool targets_read(struct source *s, struct recovery_target *ret_from,
                         struct recovery_target *ret_to, struct ctl_error *ret_error)
{
    if (!target_parse(s, ctl_argument(s->ctl, 0), ret_from, ret_error) ||
        !target_parse(s, ctl_argument(s->ctl, 1), ret_to, ret_error))
        return false;
    for (size_t i = 0; i < 2; i++) {
        const struct recovery_target *target = i == 0 ? ret_from : ret_to;
        if (target->kind == RECOVERY_TARGET_TIME)
            time_note_print(s->ctl, ctl_argument(s->ctl, i), target->wall_ms);
    }
    bool is_swapped = ret_from->kind == RECOVERY_TARGET_LATEST ||
                      (ret_to->revision > 0 && ret_from->revision > ret_to->revision) ||
                      (ret_from->kind == ret_to->kind && ret_from->wall_ms > ret_to->wall_ms);
    return !is_swapped ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "specify the earlier recovery target first");
}

static bool run(struct source *s, struct output *o, struct ctl_error *ret_error)
{
    const struct ctl *ctl = s->ctl;
    struct recovery_target from;
    struct recovery_target to;
    struct plan plan;
    struct plan last;
    struct replay *replay;
    struct diff d = { .output = o,
                      .out = ctl->out,
                      .prefix = ctl->args.arguments[2],
                      .shows_values = ctl_flag_bool(&ctl->args, &change_values_flag),
                      .shows_secrets = ctl_flag_bool(&ctl->args, &change_secrets_flag) };
    if (!targets_read(s, &from, &to, ret_error))
        return false;
    if (!recovery_target_load(&from, &s->catalog) || !recovery_target_load(&to, &s->catalog) ||
        !plan_make(&s->catalog, &from, &plan, &s->error) ||
        !plan_make(&s->catalog, &to, &last, &s->error))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    source_plan_warn(s, &plan);
    error_clear(&s->catalog.damaged); /* warn only once */
    source_plan_warn(s, &last);
    if (!source_replay(s, &plan, NULL, NULL, &replay, ret_error))
        return false;
    replay_keep_history(replay);
    int64_t revision = replay_state(replay)->revision;
    bool ok = source_replay_continue(s, replay, &to, NULL, NULL, ret_error) &&
              compare(&d, replay, revision, replay_state(replay)->revision, ret_error);
    replay_close(replay);
    return ok;
}

static enum ctl_exit diff_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct source s = { 0 };
    struct output o = output_begin(ctl);
    bool ok = ctl->args.argument_count == 2 || ctl->args.argument_count == 3 ||
              ctl_fail(&error, CTL_EXIT_BAD_ARGS,
                       "diff takes two recovery targets (a time, a revision, a restore point or "
                       "\"latest\") and an "
                       "optional prefix");
    ok = ok && source_open(&s, ctl, &error) && run(&s, &o, &error);
    source_close(&s);
    return output_end(&o, ok ? NULL : &error);
}

const struct ctl_command ctl_diff_command = {
    .name = "diff",
    .arguments = "<from> <to> [prefix] --repository <URL>",
    .summary = "Lists the keys that differ between two points in time in the archive",
    .details = "<from> and <to> are each a time, a revision, a restore point or \"latest\".",
    .examples = "holdfastctl diff \"1h ago\" latest app/ --repository file:///srv/backup",
    .has_json = true,
    .run = diff_run,
    .flags = CTL_COMMAND_FLAGS(SOURCE_REWIND_FLAGS, &change_values_flag, &change_secrets_flag),
};
