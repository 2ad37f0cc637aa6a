/* A promotion's timeline record is in doubt from just before it is sent until the repository shows
 * it, or another record with its number. A request that has timed out may be executed at any later
 * time, so its absence proves nothing, and the node record keeps the doubt across restarts. */
#include "base/log.h"
#include "server/standby/internal.h"

static bool is_saved(const struct standby *s)
{
    const struct sent_record *own = &s->doubt.sent, *saved = &node_record_of(s->config->node)->sent;
    return own->number == saved->number && own->epoch == saved->epoch &&
           own->fence.index == saved->fence.index;
}

static void save_edit(struct record_update *update, struct node_record *next)
{
    next->sent = LIST_ENTRY(update, struct doubt, update)->sent;
}

static void save_done(struct record_update *update, int err)
{
    struct standby *s = LIST_ENTRY(update, struct standby, doubt.update);
    struct error error;
    s->doubt.is_saving = false;
    if (err == 0 || s->change.is_stopped)
        return;
    s->doubt.not_before_ms = io_now_ms(s->config->io) + ROLE_RETRY_MS;
    if (!s->doubt.is_send_due)
        return;
    doubt_send_cancel(s);
    error_set(&error, "cannot write %s/identity: %s", s->config->data_dir, record_strerror(err));
    succeed_fail(s, &error);
}

void doubt_send_prepare(struct standby *s, const struct timeline_record *record)
{
    s->doubt.before = s->doubt.sent;
    s->doubt.sent = (struct sent_record){ record->number, record->epoch, s->promotion.fence };
    s->doubt.is_send_due = true;
}

void doubt_send_cancel(struct standby *s)
{
    s->doubt.sent = s->doubt.before;
    s->doubt.is_send_due = false;
}

/* The old cluster is superseded by now, and would have no successor otherwise. It may have
 * acknowledged writes since the operator's command, unless a switchover had stopped them. */
static void promotion_resume(struct standby *s)
{
    const struct raft_pos fence = s->doubt.sent.fence;
    LOG_WARNF("the timeline record of an earlier promotion has been stored; completing it",
              log_number("timeline", s->doubt.head.number));
    standby_promote(s, &(struct standby_promotion){
                           .fence = fence, .keeps_revisions = fence.index != 0, .instead_of = "" });
}

void doubt_judge(struct standby *s)
{
    struct doubt *d = &s->doubt;
    if (!s->job.is_running)
        d->head = d->found;
    if (d->sent.number == 0)
        return;
    /* A standby that cannot read the repository learns the number from the log. */
    uint32_t known = node_lineage(s->config->node)->timeline;
    if (known >= d->sent.number || (!d->head.is_own && d->head.number >= d->sent.number)) {
        LOG_INFOF("another timeline record has taken the place of this standby's",
                  log_number("timeline", d->sent.number));
        d->sent = d->before = (struct sent_record){ .number = 0 };
        d->is_send_due = false;
    } else if (d->head.is_own && !standby_is_promoting(s)) {
        promotion_resume(s);
    }
}

void doubt_turn(struct standby *s, uint64_t now_ms)
{
    struct doubt *d = &s->doubt;
    d->may_send = standby_may_send(s, now_ms);
    if (d->is_send_due && !d->may_send)
        doubt_send_cancel(s);
    if (d->is_saving)
        return;
    if (!is_saved(s) && (d->is_send_due || now_ms >= d->not_before_ms)) {
        d->is_saving = true;
        d->update = (struct record_update){ .edit = save_edit, .done = save_done };
        node_record_update(s->config->node, &d->update);
    } else if (d->is_send_due && !s->job.is_running) {
        d->is_send_due = false;
        succeed_send_begin(s);
    }
}
