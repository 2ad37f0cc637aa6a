/* What a standby reports about itself. */
#include "backup/format/container.h"
#include "server/standby/internal.h"
#include "state/members/epoch.h"

/* Errors reach the standby as text, through several layers. */
static bool is_about_keys(const char *why)
{
    return strstr(why, container_strerror(CONTAINER_E_NO_KEY)) ||
           strstr(why, container_strerror(CONTAINER_E_SIGNER)) || strstr(why, "--backup-keys") ||
           strstr(why, "the key file");
}

struct standby_status standby_status(const struct standby *s)
{
    uint64_t now_ms = io_now_ms(s->config->io);
    uint64_t caught_up_ms =
        s->at_end_ms > s->log_receiver.caught_up_ms ? s->at_end_ms : s->log_receiver.caught_up_ms;
    /* The end of the archive proves nothing while a member is known to have more. */
    if (caught_up_ms > probe_behind_since_ms(&s->probe))
        caught_up_ms = probe_behind_since_ms(&s->probe);
    return (struct standby_status){
        .index = node_machine_state(s->config->node)->applied.index,
        .wall_ms = s->wall_ms > s->log_receiver.wall_ms ? s->wall_ms : s->log_receiver.wall_ms,
        .quiet_ms = caught_up_ms == 0 ? UINT64_MAX : now_ms - caught_up_ms,
        .behind_ms = now_ms - (caught_up_ms == 0 ? s->opened_ms : caught_up_ms),
        .silent_ms = silence_duration_ms(&s->silence, now_ms),
        .member = log_receiver_follows(&s->log_receiver) && s->log_receiver.failures == 0
                      ? s->log_receiver.url
                      : "",
        .members_error = s->log_receiver.last_error.message,
        .is_promoted = standby_is_promoting(s) && s->state != STANDBY_INCONSISTENT,
        .last_error = s->job.last_error.message,
        .lacks_key = is_about_keys(s->job.last_error.message),
        .lease_wait_ms =
            s->promotion.lease_end_ms > now_ms ? s->promotion.lease_end_ms - now_ms : 0,
        .refusal = standby_is_promoting(s) && s->state == STANDBY_INCONSISTENT
                       ? HASH_MISMATCH_TEXT
                       : s->promotion.refusal.message,
        .is_checking =
            s->dry_run.is_requested || s->dry_run.is_running || s->group_check.is_checking,
        .check_error = error_is_set(&s->dry_run.check_error) ? s->dry_run.check_error.message
                                                             : s->group_check.result.message,
        .check_heartbeat = s->dry_run.heartbeat,
    };
}

bool standby_has_fence(const struct standby *s, struct raft_pos fence)
{
    struct raft_pos applied = node_machine_state(s->config->node)->applied;
    return fence.index > 0 && applied.index >= fence.index &&
           epoch_of(applied.term) == epoch_of(fence.term) && standby_is_fenced(s);
}
