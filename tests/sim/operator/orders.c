/* An order ends with its command (server/archiver/order.h): no timeline record is sent for one that
 * was abandoned long ago, and an abandoned switchover does not leave the cluster fenced. */
#include "backup/format/object_path.h"
#include "server/archiver/order.h"
#include "tests/sim/fake_repository.h"
#include "tests/sim/operator/world.h"

enum {
    LAPSE_US = (ORDER_TTL_MS + 3000) * 1000, /* the last renewal may have been under way */
    RESUME_US = 50000,                       /* a paused job may have been about to send */
    ROLLBACK_US = LAPSE_US + 10000000,
};

static bool is_recent(const struct world_host *h, uint64_t ordered_us)
{
    uint64_t now_us = h->world->sim->now_us;
    return ordered_us == UINT64_MAX || (ordered_us != 0 && now_us < ordered_us + LAPSE_US) ||
           now_us < h->resumed_us + RESUME_US;
}

/* A promotion whose record has appeared may need another, for the entries that came in between. The
 * name in the record would not identify a host that runs with another's flags. */
static bool follows_own_record(const struct world_host *h, uint32_t number)
{
    const struct world *w = h->world;
    const struct sim_host *writer = fake_repository_writer(
        w->sim->fake_repository, path_record(w->oracle.cluster_id, number - 1).text);
    return writer ? writer == h->host : w->oracle.has_lost_records;
}

static void promotion_check(struct world_host *h, uint32_t number)
{
    if (number == 0 || is_recent(h, h->promoted_us))
        return;
    tally_add(&h->world->tally, "abandoned promotion: completed, since its record had appeared");
    if (!follows_own_record(h, number))
        sim_fail(h->world->sim, "%s sent timeline record %u for an abandoned promotion",
                 h->host->name, number);
}

/* A cluster also stores records that no operator has asked for. */
static void unfence_check(struct world_host *h, const struct node *node, uint32_t number)
{
    const struct succession *own = node && number != 0 ? node_succession(node) : NULL;
    if (own && own->fence.sent == number && own->fence.index != 0 && !own->fence.is_switchover &&
        h->flags.supersedes == 0 && !is_recent(h, h->world->unfenced_us[h->site]))
        sim_fail(h->world->sim, "%s sent timeline record %u for an abandoned `unfence`",
                 h->host->name, number);
}

static void switchover_check(struct world_host *h, const struct node *node)
{
    struct world *w = h->world;
    bool can_roll_back = node && !world_is_standby(h) && node_leads(node) &&
                         node_succession(node)->fence.is_switchover &&
                         h->healthy_us <= w->sim->now_us && !w->oracle.has_lost_records &&
                         w->unfenced_us[h->site] != UINT64_MAX;
    if (!can_roll_back)
        h->unblocked_us = w->sim->now_us;
    else if (w->sim->now_us > h->unblocked_us + ROLLBACK_US)
        sim_fail(w->sim, "%s has neither completed nor rolled back an abandoned switchover",
                 h->host->name);
}

void orders_check(struct world *w)
{
    WORLD_EACH (h, w) {
        const struct node *node = sim_host_node(h->host);
        promotion_check(h, h->host->promotion_sent);
        unfence_check(h, node, h->host->record_sent);
        h->host->promotion_sent = h->host->record_sent = 0;
        switchover_check(h, node);
    }
}
