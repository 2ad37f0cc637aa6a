#include "server/standby/role.h"

#include "backup/restore/trust.h"
#include "base/log.h"
#include "server/node/min_point.h"

void role_job_init(struct repository_job *job, const struct role_config *config, void *owner)
{
    repository_job_init(job, &(struct repository_job_options){ .io = config->io,
                                                               .url = config->url,
                                                               .keys = config->keys,
                                                               .open = config->open,
                                                               .check = trust_check,
                                                               .owner = owner });
}

bool role_await_min_point(const struct role_config *config)
{
    if (node_min_point_is_durable(config->node))
        return true;
    io_wake_at(config->io, io_now_ms(config->io) + ROLE_POLL_MS);
    return false;
}

static const char *restart_reason(enum lifecycle_event_kind kind)
{
    if (kind == EVENT_PROMOTED)
        return "this standby was promoted; restarting to form a cluster";
    if (kind == EVENT_INVITED)
        return "this standby's group has formed a cluster; restarting as a member";
    return "this member's cluster has been superseded; restarting as a standby of its successor";
}

static void save_fail(struct role_change *change, int err)
{
    struct error error;
    error_set(&error, "cannot write %s/identity: %s", change->config->data_dir,
              record_strerror(err));
    if (err != change->logged_err)
        LOG_WARNF("cannot change this node's role; retrying", log_text("why", error.message));
    change->logged_err = err;
    change->not_before_ms = io_now_ms(change->config->io) + ROLE_RETRY_MS;
    if (change->on_failure)
        change->on_failure(change, error.message);
}

void role_change_restart(struct role_change *change)
{
    const struct role_config *config = change->config;
    if (!change->is_stopped)
        config->on_role_changed(config, restart_reason(change->role.kind));
}

static void save_done(struct record_update *update, int err)
{
    struct role_change *change = LIST_ENTRY(update, struct role_change, update);
    change->is_running = false;
    if (err < 0)
        save_fail(change, err);
    else if (change->on_saved)
        change->on_saved(change);
    else
        role_change_restart(change);
}

bool role_change_is_pending(const struct role_change *change, uint64_t now_ms)
{
    if (now_ms >= change->not_before_ms)
        return change->is_running;
    io_wake_at(change->config->io, change->not_before_ms);
    return true;
}

void role_change_begin(struct role_change *change, const struct lifecycle_event *role)
{
    if (!role_await_min_point(change->config))
        return;
    change->role = *role;
    change->is_running = true;
    change->update = (struct record_update){ .event = &change->role, .done = save_done };
    node_record_update(change->config->node, &change->update);
}

void role_change_stop(struct role_change *change)
{
    change->is_stopped = true;
}
