/* holdfastpb.Operations/Standby: the status and promotion of a standby
 * (server/standby/standby.h). */
#include "server/standby/standby.h"

#include "backup/format/keys.h"
#include "operations.pb-c.h"
#include "server/api/caller.h"
#include "server/node/min_point.h"
#include "server/services/handlers.h"
#include "server/standby/role_manager.h"

struct recipient_texts {
    char texts[CONTAINER_RECIPIENTS_MAX][AGE_RECIPIENT_TEXT_BYTES];
    char *items[CONTAINER_RECIPIENTS_MAX];
};

/* Returns the count. A key that libcrypto fails on is omitted, which only delays a rotation. */
static size_t recipients_format(const struct backup_keys *keys, struct recipient_texts *ret_texts)
{
    size_t count = 0;
    for (size_t i = 0; keys != NULL && i < keys->identity_count; i++) {
        struct age_recipient recipient;
        if (!age_identity_recipient(&keys->identities[i], &recipient))
            continue;
        ret_texts->items[count] = ret_texts->texts[count];
        age_recipient_format(&recipient, ret_texts->texts[count++]);
    }
    return count;
}

static Holdfastpb__Liveness liveness_encode(struct standby_liveness from)
{
    Holdfastpb__Liveness to = HOLDFASTPB__LIVENESS__INIT;
    to.read_age_ms = from.read_age_ms;
    to.alive_age_ms = from.alive_age_ms;
    to.timeout_ms = from.timeout_ms;
    to.is_silent = from.is_silent;
    to.has_lease = from.has_lease;
    to.is_fenced = from.is_fenced;
    to.error = (char *)(uintptr_t)from.error;
    return to;
}

void service_operations_standby(struct api_call *call, const ProtobufCMessage *request)
{
    const Holdfastpb__StandbyRequest *r = (const Holdfastpb__StandbyRequest *)request;
    struct api *api = call->api;
    Holdfastpb__StandbyResponse response = HOLDFASTPB__STANDBY_RESPONSE__INIT;
    Etcdserverpb__ResponseHeader header = api_header(api);
    response.header = &header;
    response.awaits_group = node_status(api->options.node).new_cluster_due;
    response.has_auth = api_auth(api)->is_enabled;
    struct recipient_texts recipients;
    response.n_backup_recipients = recipients_format(api->options.backup_keys, &recipients);
    response.backup_recipients = recipients.items;
    Holdfastpb__Readiness readiness;
    Holdfastpb__Liveness liveness;
    if (api->options.standby) {
        const struct raft_pos fence = { .term = r->fence_term, .index = r->fence_index };
        if (r->promotes)
            standby_promote(api->options.standby,
                            &(struct standby_promotion){ .fence = fence,
                                                         .keeps_revisions = r->keeps_revisions,
                                                         .without_archive = r->without_archive,
                                                         .requires_silence = r->requires_silence,
                                                         .requires_lease = r->requires_lease,
                                                         .instead_of = r->instead_of,
                                                         .caller = caller_identity(call) });
        if (r->renews)
            standby_renew(api->options.standby);
        if (r->is_dry_run)
            standby_check_promotion(api->options.standby, r->instead_of);
        if (r->polls_group)
            standby_poll_group(api->options.standby);
        if (r->observes) {
            liveness = liveness_encode(standby_observe(api->options.standby));
            response.liveness = &liveness;
        }
        struct standby_status status = standby_status(api->options.standby);
        response.is_standby = true;
        response.is_promoted = status.is_promoted;
        response.has_caught_up = status.quiet_ms != UINT64_MAX;
        response.lag_ms = response.has_caught_up ? status.quiet_ms : 0;
        response.archive_silent_ms = status.silent_ms;
        response.wall_ms = status.wall_ms;
        response.timeline_in_doubt = status.timeline_in_doubt;
        response.lacks_key = status.lacks_key;
        response.lease_wait_ms = status.lease_wait_ms;
        /* packing does not modify the strings */
        response.archive_error = (char *)(uintptr_t)status.last_error;
        response.member = (char *)(uintptr_t)status.member;
        response.members_error = (char *)(uintptr_t)status.members_error;
        response.refusal = (char *)(uintptr_t)status.refusal;
        response.is_polling_group = status.is_polling_group;
        response.streaming_standby = (char *)(uintptr_t)status.streaming_standby;
        response.is_checking = status.is_checking;
        response.check_error = (char *)(uintptr_t)status.check_error;
        response.check_heartbeat = status.check_heartbeat.number;
        response.check_heartbeat_timeout_ms = status.check_heartbeat.timeout_ms;
        readiness = readiness_encode(&status.readiness);
        response.readiness = &readiness;
        response.readiness_error = (char *)(uintptr_t)status.readiness_error;
        response.requires_auth = node_requires_auth(api->options.node);
        response.lacks_auth = response.requires_auth && !response.has_auth;
        response.is_below_min_point = !node_min_point_is_reached(api->options.node);
        response.has_fence = standby_has_fence(api->options.standby, fence);
    } else if (api->options.role_manager) {
        response.why_member = (char *)(uintptr_t)role_manager_why_member(api->options.role_manager);
    }
    api_call_reply(call, &response.base);
}
