/* The target of a migration: its fencing token (state/keyspace/migration.h), its health and its
 * compactions. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/random.h>

#include "maintenance.pb-c.h"
#include "proto/etcd_error.h"
#include "tools/ctl/migrate/migrate.h"

/* A fuller member would soon refuse writes, and would not clear its NOSPACE alarm. */
enum { USED_PERCENT_MAX = 90 };

const struct flag migrate_reopen_flag =
    FLAG("reopen", FLAG_INT, "0", "migrate into a cluster that has had the cutover with this ID");

const struct client_method migrate_replay_method = {
    .path = "/holdfastpb.Operations/Replay",
    .response = &holdfastpb__replay_response__descriptor,
};

/* ---- the fencing token ---- */

bool migrate_state_get(struct migration *m, struct client *client, struct arena *arena,
                       Holdfastpb__ReplayResponse **ret_state, struct ctl_error *ret_error)
{
    struct client_error why;
    Holdfastpb__ReplayRequest request = HOLDFASTPB__REPLAY_REQUEST__INIT;
    *ret_state = migrate_call(m, client, &migrate_replay_method, &request.base, arena, &why);
    return *ret_state || why.code == GRPC_UNIMPLEMENTED || migrate_call_failed(&why, ret_error);
}

/* etcd keeps no state for a migration, so its cluster ID has to identify it. */
static bool etcd_cluster_id_get(struct migration *m, uint64_t *ret_id, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__StatusRequest request = ETCDSERVERPB__STATUS_REQUEST__INIT;
    const Etcdserverpb__StatusResponse *response =
        migrate_ask(m, m->target, &client_maintenance_status, &request.base, &arena, ret_error);
    if (!response)
        return false;
    const Etcdserverpb__ResponseHeader *header = response->header;
    *ret_id = header != NULL ? header->cluster_id : 0;
    return true;
}

bool migrate_id_choose(struct migration *m, const Holdfastpb__ReplayResponse *state,
                       struct ctl_error *ret_error)
{
    const uint64_t upper_half = (uint64_t)INT32_MAX << 32;
    uint64_t bits = 0;
    if (getrandom(&bits, sizeof bits, 0) != (ssize_t)sizeof bits)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot get random bytes: %s", strerror(errno));
    uint64_t target =
        state != NULL && state->migration_id != 0 ? (uint64_t)state->migration_id : bits;
    if (state == NULL && !etcd_cluster_id_get(m, &target, ret_error))
        return false;
    m->id = (int64_t)((target & upper_half) | (uint32_t)bits | 1);
    return true;
}

bool migrate_target_change(struct migration *m, Holdfastpb__Replay *step,
                           const struct client_method *etcd_method,
                           const ProtobufCMessage *etcd_request, struct client_error *ret_why)
{
    CTL_ARENA(arena);
    Holdfastpb__ReplayRequest request = HOLDFASTPB__REPLAY_REQUEST__INIT;
    if (m->target_is_etcd)
        return migrate_call(m, m->target, etcd_method, etcd_request, &arena, ret_why);
    step->migration_id = m->id;
    request.changes = &step;
    request.n_changes = 1;
    return migrate_call(m, m->target, &migrate_replay_method, &request.base, &arena, ret_why);
}

bool migrate_target_claim(struct migration *m, const Holdfastpb__ReplayResponse *seen,
                          struct ctl_error *ret_error)
{
    struct client_error why;
    Holdfastpb__MigrationBegin begin = HOLDFASTPB__MIGRATION_BEGIN__INIT;
    Holdfastpb__Replay step = HOLDFASTPB__REPLAY__INIT;
    begin.previous_id = seen->migration_id;
    begin.reopens = seen->cutover_revision != 0 &&
                    seen->migration_id == ctl_flag_int(&m->ctl->args, &migrate_reopen_flag);
    step.step_case = HOLDFASTPB__REPLAY__STEP_BEGIN;
    step.begin = &begin;
    m->holds_token = migrate_target_change(m, &step, NULL, NULL, &why);
    return m->holds_token || migrate_call_failed(&why, ret_error);
}

bool migrate_is_superseded(struct migration *m)
{
    CTL_ARENA(arena);
    struct client_error why;
    Holdfastpb__ReplayRequest request = HOLDFASTPB__REPLAY_REQUEST__INIT;
    if (!m->holds_token || m->is_superseded)
        return m->is_superseded;
    const Holdfastpb__ReplayResponse *r =
        client_ask(m->target, &migrate_replay_method, &request.base, &arena, &why);
    /* An ID of 0 means that the target was recreated. */
    m->is_superseded = r && r->migration_id != m->id && r->migration_id != 0;
    return m->is_superseded;
}

/* ---- alarms and quota ---- */

static bool alarms_check(struct migration *m, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__AlarmRequest request = ETCDSERVERPB__ALARM_REQUEST__INIT;
    const Etcdserverpb__AlarmResponse *r =
        migrate_ask(m, m->target, &client_maintenance_alarm, &request.base, &arena, ret_error);
    if (!r)
        return false;
    bool ok = r->n_alarms == 0;
    if (!ok) {
        const ProtobufCEnumValue *type = protobuf_c_enum_descriptor_get_value(
            &etcdserverpb__alarm_type__descriptor, (int)r->alarms[0]->alarm);
        ctl_fail(ret_error, CTL_EXIT_ERROR,
                 "the target has a %s alarm and would refuse writes; remove the cause, run "
                 "`holdfastctl alarm disarm` on the target, and run migrate again",
                 type != NULL ? type->name : "new kind of");
    }
    return ok;
}

struct usage {
    uint64_t used_bytes;
    uint64_t quota_bytes; /* 0: none, or etcd before 3.6, which does not report it */
    uint64_t cluster_id;
    int64_t migration_id; /* 0 for etcd */
};

static bool usage_get(const struct migration *m, struct client *member, struct usage *ret_usage,
                      struct client_error *ret_why)
{
    CTL_ARENA(arena);
    Holdfastpb__ReplayRequest state = HOLDFASTPB__REPLAY_REQUEST__INIT;
    Etcdserverpb__StatusRequest status = ETCDSERVERPB__STATUS_REQUEST__INIT;
    if (m->target_is_etcd) {
        const Etcdserverpb__StatusResponse *r =
            client_ask(member, &client_maintenance_status, &status.base, &arena, ret_why);
        if (!r)
            return false;
        *ret_usage =
            (struct usage){ (uint64_t)r->dbsize, r->dbsizequota > 0 ? (uint64_t)r->dbsizequota : 0,
                            r->header ? r->header->cluster_id : 0, 0 };
    } else {
        const Holdfastpb__ReplayResponse *r =
            client_ask(member, &migrate_replay_method, &state.base, &arena, ret_why);
        if (!r)
            return false;
        *ret_usage = (struct usage){ r->used_bytes, r->quota_bytes,
                                     r->header ? r->header->cluster_id : 0, r->migration_id };
    }
    return true;
}

static bool usage_check(const struct client *member, struct usage usage,
                        struct ctl_error *ret_error)
{
    if (usage.quota_bytes == 0 || usage.used_bytes < usage.quota_bytes / 100 * USED_PERCENT_MAX)
        return true;
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the target member %s uses %" PRIu64
                    " bytes, at least %d%% of its quota of %" PRIu64
                    "; raise --quota-backend-bytes or compact the target, and run migrate again",
                    client_endpoint(member), usage.used_bytes, USED_PERCENT_MAX, usage.quota_bytes);
}

/* Members that were restored without --initial-cluster form a cluster each, possibly with one ID.
 */
static bool cluster_check(const struct client *member, const struct usage *usage,
                          const struct usage *first, struct ctl_error *ret_error)
{
    return (usage->cluster_id == first->cluster_id && usage->migration_id == first->migration_id) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "%s is not in the same cluster as the other --endpoints; check the "
                    "--initial-cluster of its restore",
                    client_endpoint(member));
}

/* A member that is down does not prevent a cutover: the others take the writes. */
static bool endpoint_check(struct migration *m, const struct slice *endpoint,
                           const struct usage *first, struct ctl_error *ret_error)
{
    struct client *member = NULL;
    struct client_error why;
    struct ctl_error ignored;
    struct usage usage;
    bool ok = true;
    if (ctl_client_open(m->ctl, endpoint, 1, &member, &ignored) &&
        usage_get(m, member, &usage, &why))
        ok = cluster_check(member, &usage, first, ret_error) &&
             usage_check(member, usage, ret_error);
    else
        fprintf(m->ctl->errors, "cannot check the quota of %.*s: it does not respond\n",
                (int)endpoint->size, (const char *)endpoint->data);
    client_close(member);
    return ok;
}

bool migrate_target_check(struct migration *m, bool all_endpoints, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &m->ctl->args;
    struct client_error why;
    struct usage usage;
    if (!alarms_check(m, ret_error))
        return false;
    while (!usage_get(m, m->target, &usage, &why)) {
        if (!migrate_should_retry(m, &why))
            return migrate_call_failed(&why, ret_error);
    }
    bool ok = usage_check(m->target, usage, ret_error);
    for (size_t i = 0; i < args->endpoint_count && all_endpoints && ok; i++) {
        if (!slice_equal(args->endpoints[i], slice_of_text(client_endpoint(m->target))))
            ok = endpoint_check(m, &args->endpoints[i], &usage, ret_error);
    }
    return ok;
}

/* ---- compactions ---- */

static bool source_has_revision(struct migration *m, int64_t revision, bool *ret_has,
                                struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct client_error why;
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_slice(slice_of("", 1));
    request.count_only = true;
    request.revision = revision;
    *ret_has = migrate_call(m, m->source, &client_kv_range, &request.base, &arena, &why);
    return *ret_has || strcmp(why.message, etcd_error_text(ETCD_E_COMPACTED)) == 0 ||
           migrate_call_failed(&why, ret_error);
}

/* etcd does not announce compactions, and reports its compact revision only to a watch or a hash,
 * both of which may read its whole history. This is a binary search for the oldest readable
 * revision instead. Without a new compaction, it takes a single read. */
static bool compact_revision_find(struct migration *m, int64_t *ret_revision,
                                  struct ctl_error *ret_error)
{
    int64_t low = m->compact_revision;
    int64_t high = m->revision;
    for (int64_t probe = low; low < high; probe = low + (high - low) / 2) {
        bool has;
        if (!source_has_revision(m, probe, &has, ret_error))
            return false;
        if (has)
            high = probe;
        else
            low = probe + 1;
    }
    *ret_revision = low;
    return true;
}

bool migrate_compaction_copy(struct migration *m, struct ctl_error *ret_error)
{
    struct client_error why;
    Etcdserverpb__CompactionRequest request = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    Holdfastpb__Replay step = HOLDFASTPB__REPLAY__INIT;
    if (!compact_revision_find(m, &request.revision, ret_error))
        return false;
    if (request.revision == m->compact_revision)
        return true;
    step.step_case = HOLDFASTPB__REPLAY__STEP_COMPACTION;
    step.compaction = &request;
    if (!migrate_target_change(m, &step, &client_kv_compact, &request.base, &why) &&
        strcmp(why.message, etcd_error_text(ETCD_E_COMPACTED)) != 0)
        return migrate_call_failed(&why, ret_error);
    m->compact_revision = request.revision;
    return true;
}
