#include "tools/ctl/undelete/undelete.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "client/methods.h"
#include "tools/ctl/backup/prefix.h"
#include "tools/ctl/backup/target.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/kubernetes/fields.h"
#include "tools/ctl/undelete/before_delete.h"
#include "tools/ctl/undelete/selection.h"

const struct flag undelete_namespace_flag =
    FLAG("kubernetes-namespace", FLAG_TEXT, "", "restore this deleted Kubernetes namespace");
const struct flag undelete_object_flag =
    FLAG("kubernetes-object", FLAG_TEXT, "",
         "restore only this object of the namespace, and its dependents: deployments/web");
const struct flag undelete_prefix_flag =
    FLAG("kubernetes-prefix", FLAG_TEXT, "/registry", "the API server's --etcd-prefix");
const struct flag undelete_wait_flag = FLAG(
    "kubernetes-wait", FLAG_DURATION, "10s",
    "how long to check that Kubernetes does not delete the restored objects", .max = UINT32_MAX);

enum {
    KEY_BYTES = 1024, /* a group, a resource, a namespace and a name take at most 640 */
    /* The garbage collector remembers the UIDs of deleted owners. If it sees an object before that
     * object's owner, it checks the owner's own owner against that memory, and deletes the owner.
     * Its watches are independent, and nothing tells us how far they have got, so the pause only
     * makes this unlikely, and objects_confirm checks the outcome. */
    RANK_PAUSE_MS = 500,
    CONFIRM_PAUSE_MS = 1000, /* between passes, each of which reads every restored object */
};

/* ---- flags ---- */

struct keys {
    char root[KEY_BYTES];
    char namespace[KEY_BYTES];
    char subject[KEY_BYTES];
};

static bool keys_make(const struct ctl *ctl, struct keys *ret_keys, struct ctl_error *ret_error)
{
    const char *name = ctl_flag_text(&ctl->args, &undelete_namespace_flag);
    const char *object = ctl_flag_text(&ctl->args, &undelete_object_flag);
    const char *slash = strrchr(object, '/');
    struct buffer root = buffer_text(ret_keys->root, KEY_BYTES);
    struct buffer namespace = buffer_text(ret_keys->namespace, KEY_BYTES);
    struct buffer subject = buffer_text(ret_keys->subject, KEY_BYTES);
    buffer_add_text(&root, ctl_flag_text(&ctl->args, &undelete_prefix_flag));
    if (root.size == 0 || root.data[root.size - 1] != '/')
        buffer_add_text(&root, "/");
    buffer_add_format(&namespace, "%snamespaces/%s", ret_keys->root, name);
    if (slash != NULL)
        buffer_add_format(&subject, "%s%.*s/%s%s", ret_keys->root, (int)(slash - object), object,
                          name, slash);
    else
        buffer_add_text(&subject, ret_keys->namespace);
    if (name[0] == '\0' || strchr(name, '/') != NULL || namespace.has_overflowed)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--kubernetes-namespace needs the name of a namespace");
    if (ctl_flag_is_given(&ctl->args, &undelete_object_flag) &&
        (slash == NULL || subject.has_overflowed))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "invalid --kubernetes-object: use RESOURCE/NAME, such as deployments/web, "
                        "services/specs/web or example.com/widgets/blue");
    return true;
}

bool undelete_is_requested(const struct ctl *ctl)
{
    return ctl_flag_is_given(&ctl->args, &undelete_namespace_flag) ||
           ctl_flag_is_given(&ctl->args, &undelete_object_flag) ||
           ctl_flag_is_given(&ctl->args, &undelete_prefix_flag) ||
           ctl_flag_is_given(&ctl->args, &undelete_wait_flag);
}

bool undelete_flags_check(const struct ctl *ctl, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &ctl->args;
    struct keys keys;
    if (!keys_make(ctl, &keys, ret_error))
        return false;
    if (ctl_flag_is_given(args, &restore_prefix_flag) ||
        ctl_flag_bool(args, &restore_overwrite_flag) ||
        ctl_flag_bool(args, &restore_detach_leases_flag))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--kubernetes-namespace cannot be combined with --prefix, --overwrite or "
                        "--detach-leases");
    return true;
}

/* ---- the recovery target ---- */

bool undelete_target(struct source *s, struct recovery_target *ret_target,
                     struct ctl_error *ret_error)
{
    struct keys keys;
    return keys_make(s->ctl, &keys, ret_error) && prefix_await_archive(s, ret_error) &&
           before_delete(s, slice_of_text(keys.subject), ret_target, ret_error);
}

/* ---- the plan ---- */

struct undelete {
    struct ctl *ctl;
    struct selection selection;
    struct revert_writer writer;
    struct candidate **selected;
    size_t count;
    size_t written;
};

static const char *const reasons[VERDICT_COUNT] = {
    [VERDICT_EXISTS] = "already present",
    [VERDICT_REPLACED] = "created again since",
    [VERDICT_TERMINATING] = "already being deleted",
    [VERDICT_LIVE_TERMINATING] = "still being deleted",
    [VERDICT_EXPIRES] = "temporary",
    [VERDICT_CONTROLLED] = "left to a controller",
    [VERDICT_NO_DEFINITION] = "without a CustomResourceDefinition",
    [VERDICT_NO_OWNER] = "without an owner",
    [VERDICT_VOLUME_REPLACED] = "bound to a replaced volume",
    [VERDICT_OTHER_NAMESPACE] = "to be restored separately",
    [VERDICT_ADDRESS_TAKEN] = "with an address that is in use",
};

static int resource_compare(const void *a, const void *b)
{
    const struct candidate *x = *(struct candidate *const *)a, *y = *(struct candidate *const *)b;
    int order = slice_compare(x->place.resource, y->place.resource);
    return order != 0 ? order : slice_compare(x->key, y->key);
}

/* Prints one row for selected[from, to), which have the same resource. */
static void row_print(const struct undelete *u, size_t from, size_t to)
{
    FILE *out = u->ctl->out;
    size_t counts[VERDICT_COUNT] = { 0 };
    const char *separator = " (skipped: ";
    for (size_t i = from; i < to; i++)
        counts[u->selected[i]->verdict]++;
    fprintf(out, "%-9s %4zu  ", from == 0 ? "Plan" : "", counts[VERDICT_RESTORE]);
    text_print_safe(out, u->selected[from]->place.resource);
    for (size_t verdict = VERDICT_RESTORE + 1; verdict < VERDICT_COUNT; verdict++) {
        if (counts[verdict] == 0)
            continue;
        fprintf(out, "%s%zu %s", separator, counts[verdict], reasons[verdict]);
        separator = ", ";
    }
    fputs(counts[VERDICT_RESTORE] < to - from ? ")\n" : "\n", out);
}

static void volume_warn(FILE *out, const struct candidate *volume)
{
    const struct candidate *claim = volume->claim;
    const char *problem = NULL;
    if (volume->verdict != VERDICT_RESTORE &&
        (claim == NULL ||
         (claim->verdict != VERDICT_RESTORE && claim->verdict != VERDICT_VOLUME_REPLACED)))
        return;
    if (volume->verdict == VERDICT_REPLACED)
        problem = "was created again and may be another disk, so its claim is skipped";
    else if (volume->verdict == VERDICT_TERMINATING)
        problem = "was already being deleted and is gone, so the restored claim will be Lost";
    else if (volume->verdict == VERDICT_NO_OWNER)
        problem = "is gone with its owner, so the restored claim will be Lost";
    else if (volume->is_live_rebound)
        problem = "now belongs to another claim, so the restored claim will be Lost";
    else if (volume->is_live_terminating)
        problem = "is being deleted";
    else if (slice_is_text(volume->object.reclaim_policy, "Delete"))
        problem = "had the reclaim policy Delete, so its data may be gone";
    else if (volume->verdict == VERDICT_RESTORE)
        problem = "was deleted too: check that its storage still exists";
    if (problem == NULL)
        return;
    fputs("Warning: volume ", out);
    text_print_safe(out, volume->place.name);
    fprintf(out, " %s\n", problem);
}

static void address_warn(FILE *out, const struct candidate *service)
{
    fputs("Warning: service ", out);
    text_print_safe(out, service->place.name);
    fputs(" is skipped, because its cluster IP or node port ", out);
    text_print_safe(out, service->taken_address);
    fputs(" now belongs to ", out);
    text_print_safe(out, service->taken_by);
    fputs("; create it again with another one\n", out);
}

static void pod_warn(FILE *out, const struct candidate *pod)
{
    if (pod->verdict != VERDICT_RESTORE || !pod->object.is_running || !pod->object.never_restarts)
        return;
    fputs("Warning: pod ", out);
    text_print_safe(out, pod->place.name);
    fputs(" was running with restartPolicy Never, so it will come back as Failed; create it again "
          "to rerun it\n",
          out);
}

static void on_subject_field(void *owner, struct slice path, struct slice text,
                             enum field_type type)
{
    if (type == FIELD_BLANK || !slice_is_text(path, "metadata.creationTimestamp"))
        return;
    fputs("Created   ", owner);
    text_print_safe(owner, text);
    fputc('\n', owner);
}

static void plan_print(struct undelete *u)
{
    IGNORE(fields_visit(u->selection.subject->value, on_subject_field, u->ctl->out),
           "it may be encrypted");
    qsort(u->selected, u->count, sizeof(struct candidate *), resource_compare);
    for (size_t from = 0, to = 1; from < u->count; to++) {
        if (to < u->count &&
            slice_equal(u->selected[to]->place.resource, u->selected[from]->place.resource))
            continue;
        row_print(u, from, to);
        from = to;
    }
    fflush(u->ctl->out);
    for (size_t i = 0; i < u->count; i++) {
        if (slice_is_text(u->selected[i]->place.resource, "persistentvolumes"))
            volume_warn(u->ctl->errors, u->selected[i]);
        else if (slice_is_text(u->selected[i]->place.resource, "pods"))
            pod_warn(u->ctl->errors, u->selected[i]);
        else if (u->selected[i]->verdict == VERDICT_ADDRESS_TAKEN)
            address_warn(u->ctl->errors, u->selected[i]);
    }
    if (u->selection.has_unreadable_service)
        fputs(
            "Warning: some Services in the cluster are encrypted or in an unknown format, and may "
            "have the cluster IP or node port of a restored one\n",
            u->ctl->errors);
}

/* The object of --kubernetes-object must be there afterwards. */
static bool object_check(const struct undelete *u, struct ctl_error *ret_error)
{
    const struct selection *s = &u->selection;
    const struct candidate *c = s->subject;
    if (c == s->namespace || c->verdict == VERDICT_RESTORE)
        return true;
    if (c->verdict == VERDICT_ADDRESS_TAKEN)
        address_warn(u->ctl->errors, c);
    if (c->verdict != VERDICT_EXISTS)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the object cannot be restored (%s); nothing was changed",
                        reasons[c->verdict]);
    return c->is_live_identical ||
           (!c->is_live_unreadable && c->object.format == OBJECT_READABLE) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "an object of this name exists, and encryption hides whether it is the same "
                    "one; nothing was changed");
}

/* ---- writing ---- */

static int rank_compare(const void *a, const void *b)
{
    const struct candidate *x = *(struct candidate *const *)a, *y = *(struct candidate *const *)b;
    return x->rank != y->rank ? (x->rank < y->rank ? -1 : 1) : slice_compare(x->key, y->key);
}

/* Puts the batch if its keys are still missing, and the namespace is as it was when planned. */
static bool batch_put(struct undelete *u, struct candidate *const *batch, size_t count,
                      bool *ret_is_put, struct ctl_error *ret_error)
{
    const struct candidate *namespace = u->selection.namespace;
    const struct revert_item guard = { .key = namespace->key,
                                       .live_revision = namespace->live_revision };
    /* What the namespace itself owns is written after it, when it has a new revision. */
    bool is_guarded = namespace->live_revision != 0 || batch[0]->rank <= namespace->rank;
    struct revert_item items[REVERT_BATCH_KEYS];
    for (size_t i = 0; i < count; i++)
        items[i] = (struct revert_item){ .key = batch[i]->key,
                                         .value = batch[i]->value,
                                         .is_wanted = true };
    bool ok = revert_write_together(&u->writer, items, count, is_guarded ? &guard : NULL,
                                    ret_is_put, ret_error);
    for (size_t i = 0; i < count; i++)
        batch[i]->put_revision = items[i].put_revision;
    return ok;
}

/* Removes the candidates that are not to be restored from those that have not been written. */
static void skipped_remove(struct undelete *u)
{
    size_t kept = u->written;
    for (size_t i = u->written; i < u->count; i++)
        if (u->selected[i]->verdict == VERDICT_RESTORE)
            u->selected[kept++] = u->selected[i];
    u->count = kept;
}

/* Leaves out what has been created since the plan was made, together with its dependents. */
static bool conflict_resolve(struct undelete *u, size_t batch_count, struct ctl_error *ret_error)
{
    size_t planned = u->count;
    int64_t namespace_revision = u->selection.namespace->live_revision;
    if (!selection_refresh(&u->selection, u->selected + u->written, batch_count, ret_error) ||
        !object_check(u, ret_error))
        return false;
    skipped_remove(u);
    if (u->count == planned || u->selection.namespace->live_revision != namespace_revision)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "a client changed the namespace during the restore; to restore the rest, "
                        "run the command again with --revision %" PRId64,
                        u->selection.revision);
    fprintf(u->ctl->out,
            "Skipped   %zu that a controller or client created first, or their dependents\n",
            planned - u->count);
    return true;
}

/* A missing namespace is written last. Until then the API server refuses to create anything in it,
 * so controllers cannot replace the objects that are yet to come, and we can pause after every
 * rank. In a namespace that exists, only a shared transaction prevents that, so we pause only where
 * the garbage collector requires it. */
static bool objects_put(struct undelete *u, struct ctl_error *ret_error)
{
    bool is_closed = u->selection.namespace->live_revision == 0;
    bool needs_pause = is_closed;
    qsort(u->selected, u->count, sizeof(struct candidate *), rank_compare);
    while (u->written < u->count) {
        struct candidate **batch = u->selected + u->written;
        size_t count = 0, left = u->count - u->written;
        bool is_put, pauses = false;
        for (size_t bytes = 0; count < left && count < REVERT_BATCH_KEYS && !pauses; count++) {
            const struct candidate *c = batch[count];
            bytes += 2 * c->key.size + c->value.size;
            if (count > 0 && bytes > REVERT_BATCH_BYTES)
                break;
            needs_pause |= c->is_intermediate;
            pauses = needs_pause && count + 1 < left && batch[count + 1]->rank != c->rank;
        }
        if (!batch_put(u, batch, count, &is_put, ret_error) ||
            (!is_put && !conflict_resolve(u, count, ret_error)))
            return false;
        u->written += is_put ? count : 0;
        if (pauses) { /* even after a conflict, since earlier batches of this rank were written */
            clock_sleep_ms(RANK_PAUSE_MS);
            needs_pause = is_closed;
        }
    }
    return true;
}

/* Names the restored objects that have been deleted again, and fails if there are any. */
static bool deletions_check(struct undelete *u, struct ctl_error *ret_error)
{
    size_t count = 0;
    for (size_t i = 0; i < u->written; i++) {
        bool is_deleted;
        if (!selection_is_deleted(&u->selection, u->selected[i], &is_deleted, ret_error))
            return false;
        if (!is_deleted)
            continue;
        fputs("Warning: ", u->ctl->errors);
        text_print_safe(u->ctl->errors, u->selected[i]->key);
        fputs(" was deleted again\n", u->ctl->errors);
        count++;
    }
    return count == 0 ||
           ctl_fail(
               ret_error, CTL_EXIT_ERROR,
               "Kubernetes deleted %zu of the restored objects again; unless that is expected, "
               "as for an expired Job, restart kube-controller-manager, whose garbage collector "
               "remembers deleted owners, and run the command again with --revision %" PRId64,
               count, u->selection.revision);
}

/* The last pass begins after the period has ended, so it sees every deletion within it. */
static bool objects_confirm(struct undelete *u, struct ctl_error *ret_error)
{
    uint64_t wait_ms = ctl_flag_ms(&u->ctl->args, &undelete_wait_flag);
    uint64_t end_ms = clock_now_ms() + wait_ms;
    if (u->written == 0)
        return true;
    fprintf(u->ctl->out, "Checking  for %g s that Kubernetes does not delete the objects again\n",
            (double)wait_ms / 1000);
    fflush(u->ctl->out);
    for (uint64_t now_ms; (now_ms = clock_now_ms()) < end_ms;) {
        if (!deletions_check(u, ret_error))
            return false;
        clock_sleep_ms(end_ms - now_ms < CONFIRM_PAUSE_MS ? (uint32_t)(end_ms - now_ms)
                                                          : CONFIRM_PAUSE_MS);
    }
    return deletions_check(u, ret_error);
}

static bool plan_run(struct undelete *u, struct ctl_error *ret_error)
{
    struct selection *s = &u->selection;
    u->selected = calloc(s->count, sizeof(struct candidate *));
    if (u->selected == NULL)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    for (size_t i = 0; i < s->count; i++)
        if (s->candidates[i].is_selected)
            u->selected[u->count++] = &s->candidates[i];
    u->writer.client = s->client;
    plan_print(u);
    size_t total = u->count;
    skipped_remove(u);
    bool is_dry = ctl_flag_bool(&u->ctl->args, &restore_dry_run_flag);
    bool ok = is_dry || (objects_put(u, ret_error) && objects_confirm(u, ret_error));
    fprintf(u->ctl->out, "%s %zu of %zu objects\n", is_dry ? "Would put" : "Restored ",
            is_dry ? u->count : u->written, total);
    output_int(u->ctl->result, "revision", s->revision);
    output_uint(u->ctl->result, "keys", total);
    output_uint(u->ctl->result, "keys_restored", is_dry ? u->count : u->written);
    return ok;
}

/* ---- refusals ---- */

/* Another cluster's last deletion says nothing about this one, so --into is probably a mistake. */
static bool cluster_check(const struct source *s, const struct plan *plan, struct client *client,
                          struct ctl_error *ret_error)
{
    struct revert_cluster live;
    uint64_t archived = s->catalog.timeline.id.cluster_id;
    char problem[128];
    if (!revert_cluster_read(client, &live, ret_error))
        return false;
    if (live.id == archived)
        return true;
    snprintf(problem, sizeof problem,
             "the archive belongs to cluster %016" PRIx64 ", but --into is cluster %016" PRIx64,
             archived, live.id);
    if (!target_is_given(s->ctl))
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%s; if that is intended, pass --revision %" PRId64, problem,
                        plan->recovery_target.revision);
    fprintf(s->ctl->errors, "Warning: %s\n", problem);
    return true;
}

/* Once the subject is back, or the namespace has been created again, whatever is missing may have
 * been deleted or left out on purpose. */
static bool repetition_check(const struct undelete *u, struct ctl_error *ret_error)
{
    const struct selection *s = &u->selection;
    bool is_back = s->subject->verdict == VERDICT_EXISTS;
    if (target_is_given(u->ctl) || (!is_back && s->namespace->verdict != VERDICT_REPLACED))
        return true;
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s, pass --revision %" PRId64,
                    is_back ? "the namespace or object has already been restored; to restore "
                              "whatever is missing now"
                            : "the namespace has been created again, with another UID; to restore "
                              "the old objects into it",
                    s->revision);
}

/* ---- the command ---- */

static bool select_at_target(struct source *s, const struct plan *plan, struct selection *selection,
                             struct ctl_error *ret_error)
{
    struct replay *replay;
    if (!prefix_replay(s, plan, &replay, ret_error))
        return false;
    struct kv_view *view = replay_view(replay);
    bool ok = view != NULL
                  ? selection_make(selection, view, replay_state(replay)->revision, ret_error)
                  : ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", s->error.message);
    kv_view_close(view);
    replay_close(replay);
    return ok;
}

bool undelete_run(struct source *s, const struct plan *plan, struct ctl_error *ret_error)
{
    struct keys keys;
    if (!keys_make(s->ctl, &keys, ret_error))
        return false;
    struct undelete u = {
        .ctl = s->ctl,
        .selection = { .root = slice_of_text(keys.root),
                       .namespace_name = ctl_flag_slice(&s->ctl->args, &undelete_namespace_flag),
                       .namespace_key = slice_of_text(keys.namespace),
                       .subject_key = slice_of_text(keys.subject) },
    };
    bool ok = prefix_connect(s->ctl, &u.selection.client, ret_error) &&
              cluster_check(s, plan, u.selection.client, ret_error) &&
              select_at_target(s, plan, &u.selection, ret_error) && object_check(&u, ret_error) &&
              repetition_check(&u, ret_error) && plan_run(&u, ret_error);
    client_close(u.selection.client);
    selection_done(&u.selection);
    free(u.selected);
    return ok;
}
