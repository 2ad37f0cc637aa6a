/* The cutover: stops every change to the source, copies the rest, and closes the target to
 * `migrate`.
 *
 * The fence is an alarm, so it is ordered with all writes by the source's log and survives
 * restarts. A linearizable read after it therefore returns the last revision that the source can
 * ever acknowledge. Each run raises the alarm under its own ID, so that a run that aborts cannot
 * lift the fence of one that succeeds.
 *
 * Two runs may cut over to different targets at once. Each raises its alarm before it looks for the
 * other's, so at least one of them sees the conflict and aborts. */
#include <inttypes.h>
#include <string.h>

#include "base/buffer.h"
#include "maintenance.pb-c.h"
#include "proto/etcd_error.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/cluster/source.h"
#include "tools/ctl/migrate/migrate.h"

const struct flag migrate_max_pause_flag =
    FLAG("max-pause", FLAG_DURATION, "30s", "abort a cutover that has stopped writes for this long",
         .max = UINT32_MAX);
const struct flag migrate_force_flag =
    FLAG("force", FLAG_BOOL, "false",
         "accept a source whose own migration never cut over; ignored with --data-dir");

/* ---- messages and commands for the operator ---- */

/* Messages name a cluster by product and endpoints, because "old" and "new" would read the same to
 * an operator who has swapped them. A very long list is truncated. */
struct label {
    char text[256];
};

static struct label label_of(const struct ctl_args *args, bool is_etcd)
{
    struct label label;
    struct buffer text = buffer_text(label.text, sizeof label.text);
    buffer_add_text(&text, is_etcd ? "etcd at" : "Holdfast at");
    for (size_t i = 0; i < args->endpoint_count; i++)
        buffer_add_format(&text, "%c%.*s", i == 0 ? ' ' : ',', (int)args->endpoints[i].size,
                          (const char *)args->endpoints[i].data);
    return label;
}

static struct label source_label(const struct migration *m)
{
    return label_of(&m->source_ctl.args, m->cutover.source_is_etcd);
}

static struct label target_label(const struct migration *m)
{
    return label_of(&m->ctl->args, m->target_is_etcd);
}

/* Prints the flags that reach a cluster, except for the password. */
static void connection_print(FILE *out, const struct ctl_args *args, bool as_source)
{
    const struct flag *const flags[] = { &ctl_cacert_flag, &ctl_cert_flag, &ctl_key_flag,
                                         &ctl_user_flag };
    fputs(as_source ? " --from" : " --endpoints", out);
    for (size_t i = 0; i < args->endpoint_count; i++) {
        fputc(i == 0 ? ' ' : ',', out);
        text_print_shell(out, args->endpoints[i]);
    }
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        struct slice value = ctl_flag_slice(args, flags[i]);
        if (value.size == 0)
            continue;
        const uint8_t *colon =
            flags[i] == &ctl_user_flag ? memchr(value.data, ':', value.size) : NULL;
        fprintf(out, " --%s%s ", as_source ? "from-" : "", flags[i]->name);
        text_print_shell(
            out, slice_of(value.data, colon != NULL ? (size_t)(colon - value.data) : value.size));
    }
}

static void disarm_print(const struct migration *m, FILE *out)
{
    fputs("    holdfastctl", out);
    connection_print(out, &m->source_ctl.args, false);
    fputs(" alarm disarm\n", out);
    fflush(out);
}

static void completion_print(const struct migration *m)
{
    FILE *out = m->ctl->out;
    uint64_t pause_ms = clock_now_ms() - m->cutover.stopped_ms;
    output_uint(m->ctl->result, "pause_ms", pause_ms);
    fprintf(out,
            "Cutover complete at revision %" PRId64 ", %" PRIu64 " ms after writes stopped.\n"
            "Point all clients at %s now.\n"
            "Then stop %s, whose %s alarm rejects all writes.\n"
            "To roll back, keeping everything written since the cutover:\n",
            m->revision, pause_ms, target_label(m).text, source_label(m).text,
            m->cutover.source_is_etcd ? "CORRUPT" : "READONLY");
    disarm_print(m, out);
    fputs("    holdfastctl", out);
    connection_print(out, &m->source_ctl.args, false);
    fputs(" migrate", out);
    connection_print(out, &m->ctl->args, true);
    if (m->cutover.source_reopen_id != 0)
        fprintf(out, " --reopen %" PRId64, m->cutover.source_reopen_id);
    fputs(" --take-over\n", out);
}

/* ---- the fence on the source ---- */

static bool alarm_set(struct migration *m, Etcdserverpb__AlarmType type, bool is_on,
                      struct client_error *ret_why)
{
    CTL_ARENA(arena);
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    request.memberid = (uint64_t)m->id;
    request.alarm = type;
    request.action = is_on ? ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE
                           : ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE;
    return migrate_call(m, m->source, &client_maintenance_alarm, &request.base, &arena, ret_why);
}

/* Only CORRUPT makes etcd refuse deletes and lease revocations, including those of expired leases;
 * reads and watches continue (etcd: apply/corrupt.go). In 3.4 and 3.5, the first NOSPACE alarm
 * replaces that behaviour with its own, and any client can cause one if the store is nearly full.
 * So NOSPACE is raised beforehand. */
static bool fence_raise(struct migration *m, struct client_error *ret_why)
{
    if (!m->cutover.source_is_etcd)
        return alarm_set(m, ETCDSERVERPB__ALARM_TYPE__READONLY, true, ret_why);
    return alarm_set(m, ETCDSERVERPB__ALARM_TYPE__NOSPACE, true, ret_why) &&
           alarm_set(m, ETCDSERVERPB__ALARM_TYPE__CORRUPT, true, ret_why);
}

static bool fence_lift(struct migration *m, struct client_error *ret_why)
{
    if (!m->cutover.source_is_etcd)
        return alarm_set(m, ETCDSERVERPB__ALARM_TYPE__READONLY, false, ret_why);
    return alarm_set(m, ETCDSERVERPB__ALARM_TYPE__CORRUPT, false, ret_why) &&
           alarm_set(m, ETCDSERVERPB__ALARM_TYPE__NOSPACE, false, ret_why);
}

/* The alarms on the source. NOSPACE is not a fence, since it allows deletes. */
struct source_alarms {
    size_t count;
    bool has_own_fence;
    bool has_foreign_fence; /* not raised by a run against this target */
};

static bool source_alarms_get(struct migration *m, struct source_alarms *ret_alarms,
                              struct client_error *ret_why)
{
    CTL_ARENA(arena);
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *r =
        migrate_call(m, m->source, &client_maintenance_alarm, &request.base, &arena, ret_why);
    if (!r)
        return false;
    *ret_alarms = (struct source_alarms){ .count = r->n_alarms };
    for (size_t i = 0; i < r->n_alarms; i++) {
        if (r->alarms[i]->alarm == ETCDSERVERPB__ALARM_TYPE__NOSPACE)
            continue;
        ret_alarms->has_own_fence |= r->alarms[i]->memberid == (uint64_t)m->id;
        ret_alarms->has_foreign_fence |= !migrate_has_same_target(m, r->alarms[i]->memberid);
    }
    return true;
}

bool migrate_cutover_check(struct migration *m, struct ctl_error *ret_error)
{
    struct client_error why;
    struct source_alarms alarms;
    if (!source_alarms_get(m, &alarms, &why))
        return migrate_call_failed(&why, ret_error);
    if (alarms.has_foreign_fence)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the source's writes are already stopped, so it may have been cut over to "
                        "another cluster. If so, migrate from that one. Otherwise run `holdfastctl "
                        "alarm disarm` on the source, and run migrate again");
    return m->cutover.phase != MIGRATE_STOPPED || alarms.has_own_fence ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "this command's alarm was cleared; run migrate again, and do not disarm the "
                    "source's alarms during the cutover");
}

/* Confirms that this run's fence is the only one and that the source refuses a delete, here of an
 * empty range. Then reads the source's revision. */
static bool fence_confirm(struct migration *m, int64_t *ret_revision, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct client_error why;
    Etcdserverpb__DeleteRangeRequest request = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    enum etcd_error refusal = m->cutover.source_is_etcd ? ETCD_E_CORRUPT : ETCD_E_READ_ONLY;
    request.key = request.range_end = pb_of_slice(slice_of_text("migrate"));
    if (!migrate_cutover_check(m, ret_error))
        return false;
    if (migrate_call(m, m->source, &client_kv_delete_range, &request.base, &arena, &why))
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the source still accepts deletes despite its alarm; run migrate again");
    if (strcmp(why.message, etcd_error_text(refusal)) != 0)
        return migrate_call_failed(&why, ret_error);
    return migrate_revision_get(m, m->source, ret_revision, ret_error);
}

/* ---- the phases ---- */

bool migrate_source_check(struct migration *m, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct migrate_cutover *c = &m->cutover;
    Holdfastpb__ReplayResponse *source = NULL;
    if (!migrate_state_get(m, m->source, &arena, &source, ret_error))
        return false;
    c->source_is_etcd = source == NULL;
    if (source == NULL)
        return true;
    bool is_unfinished = source->migration_id != 0 && source->cutover_revision == 0;
    c->source_reopen_id = source->cutover_revision != 0 ? source->migration_id : 0;
    return !is_unfinished || ctl_flag_bool(&m->ctl->args, &migrate_force_flag) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the source, %s, is itself the target of a migration that has not cut over, so "
                    "--endpoints and --from may be swapped: --from must be the cluster that "
                    "clients use now. If it is, because they moved without a cutover, pass --force",
                    source_label(m).text);
}

static bool prepare(struct migration *m, struct ctl_error *ret_error)
{
    m->cutover.phase = MIGRATE_CHECKED;
    return migrate_source_check(m, ret_error) && migrate_auth_check(m, ret_error) &&
           migrate_leases_tick(m, true, ret_error) && migrate_leases_verify(m, ret_error) &&
           migrate_compaction_copy(m, ret_error) && migrate_target_check(m, true, ret_error) &&
           migrate_cutover_check(m, ret_error) &&
           migrate_revision_get(m, m->source, &m->source_revision, ret_error);
}

static bool writes_stop(struct migration *m, struct ctl_error *ret_error)
{
    struct migrate_cutover *c = &m->cutover;
    struct client_error why;
    fprintf(m->ctl->out,
            "Stopping writes on %s. If this command is interrupted, run it again, or "
            "re-enable them with:\n",
            source_label(m).text);
    disarm_print(m, m->ctl->out);
    c->phase = MIGRATE_STOPPED;
    c->stopped_ms = clock_now_ms();
    c->deadline_ms = c->stopped_ms + ctl_flag_ms(&m->ctl->args, &migrate_max_pause_flag);
    if (!fence_raise(m, &why))
        return migrate_call_failed(&why, ret_error);
    return fence_confirm(m, &c->last_revision, ret_error);
}

/* The target accepts this only if it could also accept a put. */
static bool commit(struct migration *m, struct ctl_error *ret_error)
{
    struct client_error why;
    Holdfastpb__MigrationCutover cutover = HOLDFASTPB__MIGRATION_CUTOVER__INIT;
    Holdfastpb__Replay step = HOLDFASTPB__REPLAY__INIT;
    step.revision = m->cutover.last_revision;
    step.step_case = HOLDFASTPB__REPLAY__STEP_CUTOVER;
    step.cutover = &cutover;
    m->cutover.phase = MIGRATE_COMMITTING;
    if (migrate_target_change(m, &step, NULL, NULL, &why))
        return true;
    /* A repeated step succeeds if an earlier attempt did, so a refusal is conclusive. */
    if (why.code == GRPC_ABORTED || strcmp(why.message, etcd_error_text(ETCD_E_NO_SPACE)) == 0 ||
        strcmp(why.message, etcd_error_text(ETCD_E_NOT_NEXT_REVISION)) == 0)
        m->cutover.phase = MIGRATE_STOPPED;
    return migrate_call_failed(&why, ret_error);
}

static bool finish(struct migration *m, struct ctl_error *ret_error)
{
    int64_t source_revision = 0;
    int64_t target_revision = 0;
    if (!migrate_leases_tick(m, true, ret_error) || !migrate_leases_verify(m, ret_error) ||
        !migrate_compaction_copy(m, ret_error) || !migrate_target_check(m, false, ret_error) ||
        !migrate_revision_get(m, m->target, &target_revision, ret_error) ||
        !fence_confirm(m, &source_revision, ret_error))
        return false;
    if (source_revision != m->cutover.last_revision || target_revision != source_revision)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "writes stopped at revision %" PRId64 ", but the source is now at %" PRId64
                        " and the target at %" PRId64
                        "; keep clients away from the target, and run migrate again",
                        m->cutover.last_revision, source_revision, target_revision);
    if (!m->target_is_etcd && !commit(m, ret_error))
        return false;
    m->cutover.phase = MIGRATE_COMPLETE;
    completion_print(m);
    return true;
}

bool migrate_cutover_step(struct migration *m, struct ctl_error *ret_error)
{
    struct migrate_cutover *c = &m->cutover;
    if (c->phase == MIGRATE_FOLLOWING && m->compare.passes > 0 &&
        m->revision >= m->source_revision && !prepare(m, ret_error))
        return false;
    if (c->phase == MIGRATE_CHECKED && m->compare.passes > 0 && m->revision >= m->source_revision &&
        !writes_stop(m, ret_error))
        return false;
    if (c->phase != MIGRATE_STOPPED)
        return true;
    if (clock_now_ms() >= c->deadline_ms)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the cutover did not finish within --max-pause; run it again when the "
                        "clusters are less busy, or raise that limit");
    return m->revision < c->last_revision || m->compare.passes == 0 || finish(m, ret_error);
}

void migrate_cutover_abort(struct migration *m)
{
    struct migrate_cutover *c = &m->cutover;
    struct client_error why;
    struct source_alarms alarms;
    FILE *out = m->ctl->errors;
    if (c->phase == MIGRATE_COMMITTING) {
        fprintf(out,
                "It is unknown whether %s recorded the cutover, so %s still rejects writes.\n"
                "Run this command again to find out. To cancel the cutover instead, run:\n",
                target_label(m).text, source_label(m).text);
        disarm_print(m, out);
        return;
    }
    if (c->phase != MIGRATE_STOPPED)
        return;
    c->deadline_ms = clock_now_ms(); /* each call gets --command-timeout, and no more */
    if (fence_lift(m, &why) && source_alarms_get(m, &alarms, &why) && alarms.count == 0) {
        fprintf(out, "The cutover was aborted, and %s accepts writes again.\n",
                source_label(m).text);
        return;
    }
    fprintf(out,
            "The cutover was aborted, but %s may still reject writes.\n"
            "Unless another migrate command is cutting over or has done so, re-enable them with:\n",
            source_label(m).text);
    disarm_print(m, out);
}
