#include "server/archiver/archives.h"

#include <stdlib.h>

#include "backup/format/keys.h"
#include "base/assert.h"
#include "base/number.h"
#include "proto/pb_value.h"
#include "server/archiver/handover.h"
#include "server/archiver/internal.h"
#include "server/archiver/inventory.h"
#include "server/cluster/leader_rpc.h"

const char *const archives_slots[ARCHIVES_MAX] = { ARCHIVE_SLOT, ARCHIVE_SLOT "-2",
                                                   ARCHIVE_SLOT "-3", ARCHIVE_SLOT "-4" };

struct archives {
    struct archive *items[ARCHIVES_MAX];
    size_t count;
    struct handover *handover;
    struct node *node;
    const struct backup_keys *keys;
    struct inventory inventory; /* of the first repository */
};

static void archives_turn_end(void *self)
{
    struct archives *all = self;
    for (size_t i = 0; i < all->count; i++)
        archive_turn_end(all->items[i]);
    handover_turn_end(all->handover);
}

static void archives_check_invariants(const void *self)
{
    const struct archives *all = self;
    for (size_t i = 0; i < all->count; i++)
        archive_check_invariants(all->items[i]);
}

static void archives_stop_jobs(void *self)
{
    struct archives *all = self;
    node_set_backup_handler(all->node, NULL, NULL);
    handover_stop(all->handover);
    inventory_stop(&all->inventory);
}

static void archives_drain(void *self)
{
    struct archives *all = self;
    for (size_t i = 0; i < all->count; i++)
        archive_drain(all->items[i]);
}

static bool archives_are_drained(const void *self)
{
    const struct archives *all = self;
    for (size_t i = 0; i < all->count; i++)
        if (!archive_is_drained(all->items[i]))
            return false;
    return true;
}

void archives_stop(struct archives *all)
{
    for (size_t i = 0; all && i < all->count; i++)
        archive_stop(all->items[i]);
}

static void archives_end_drain(void *self)
{
    archives_stop(self);
}

const struct component_ops archives_drain_component = {
    .drain = archives_drain,
    .is_idle = archives_are_drained,
    .free = archives_end_drain,
};

static bool archives_are_idle(const void *self)
{
    const struct archives *all = self;
    for (size_t i = 0; i < all->count; i++)
        if (!archive_is_idle(all->items[i]))
            return false;
    return handover_is_idle(all->handover) && !all->inventory.job.is_running;
}

static void archives_free(void *self)
{
    struct archives *all = self;
    handover_free(all->handover);
    inventory_done(&all->inventory);
    for (size_t i = 0; i < all->count; i++)
        archive_free(all->items[i]);
    free(all);
}

const struct component_ops archives_component = {
    .may_hang = true,
    .turn_end = archives_turn_end,
    .check_invariants = archives_check_invariants,
    .stop = archives_stop_jobs,
    .is_idle = archives_are_idle,
    .free = archives_free,
};

/* Waiting for an entry that does not exist yet rules out a base backup that is already running, or
 * that has another leader's keys. A deposed leader cannot commit that entry. */
static void on_backup_request(void *owner, const Holdfastpb__BaseBackupRequest *request,
                              Holdfastpb__BaseBackupResponse *response)
{
    struct archives *all = owner;
    const struct node_status status = node_status(all->node);
    bool is_repeated = request->term == status.raft.term && request->index <= status.last_index;
    response->term = status.raft.term;
    response->index = is_repeated ? request->index : status.last_index + 1;
    response->repositories = (uint32_t)all->count;
    response->is_complete = true;
    for (size_t i = 0; i < all->count; i++) {
        if (archive_request_base(all->items[i], response->index))
            continue;
        response->is_complete = false;
        if (response->error[0] == '\0') /* packing only reads it */
            response->error = (char *)(uintptr_t)archive_status(all->items[i]).last_error;
    }
    if (all->keys)
        response->recipients = pb_of_slice(slice_of(
            all->keys->recipients, all->keys->recipient_count * sizeof *all->keys->recipients));
}

struct archives *archives_open(const struct archive_options *options, const char *const *urls,
                               size_t count)
{
    struct archives *all = calloc(1, sizeof *all);
    ASSERT(count > 0 && count <= ARCHIVES_MAX);
    if (!all)
        return NULL;
    all->node = options->node;
    all->keys = options->keys;
    inventory_init(&all->inventory, &(struct repository_job_options){ .io = options->io,
                                                                      .url = urls[0],
                                                                      .keys = options->keys,
                                                                      .open = options->open });
    for (; all->count < count; all->count++) {
        struct archive_options own = *options;
        own.url = urls[all->count];
        own.position = (uint32_t)all->count;
        own.first = all->items[0];
        own.slot = archives_slots[all->count];
        all->items[all->count] = archive_open(&own);
        if (!all->items[all->count])
            break;
    }
    if (all->count == count)
        all->handover = handover_open(all->items, count);
    if (all->handover) {
        node_set_backup_handler(all->node, on_backup_request, all);
        return all;
    }
    for (size_t i = 0; i < all->count; i++) {
        archive_stop(all->items[i]);
        archive_free(all->items[i]);
    }
    free(all);
    return NULL;
}

static void counters_add(struct archive_counters *to, const struct archive_counters *from)
{
    to->segments += from->segments;
    to->segment_bytes += from->segment_bytes;
    to->bases += from->bases;
    to->base_bytes += from->base_bytes;
    to->bases_abandoned += from->bases_abandoned;
    to->conflicts += from->conflicts;
    to->gaps += from->gaps;
    to->failures += from->failures;
}

struct archive_status archives_status(const struct archives *all)
{
    struct archive_status worst = archive_status(all->items[0]);
    struct archive_counters counters = worst.counters;
    const char *fence_error = worst.fence_error;
    uint64_t failing_fence_checks = worst.failing_fence_checks;
    uint64_t unpruned_s = worst.unpruned_s;
    uint64_t failed_ms = worst.failed_verification_age_ms;
    uint64_t damage_ms = worst.damage_age_ms;
    uint64_t restore_ms = worst.restore_ms, drill_age_ms = worst.drill_age_ms;
    for (size_t i = 1; i < all->count; i++) {
        struct archive_status status = archive_status(all->items[i]);
        counters_add(&counters, &status.counters);
        failing_fence_checks += status.failing_fence_checks;
        if (status.unpruned_s > unpruned_s)
            unpruned_s = status.unpruned_s;
        failed_ms = max_u64(failed_ms, status.failed_verification_age_ms);
        damage_ms = max_u64(damage_ms, status.damage_age_ms);
        restore_ms = max_u64(restore_ms, status.restore_ms);
        drill_age_ms = max_u64(drill_age_ms, status.drill_age_ms);
        if (fence_error[0] == '\0')
            fence_error = status.fence_error;
        if (status.behind_ms > worst.behind_ms ||
            (status.behind_ms == worst.behind_ms && worst.last_error[0] == '\0'))
            worst = status;
    }
    worst.counters = counters;
    worst.counters.handovers = handover_count(all->handover);
    worst.fence_error = fence_error;
    worst.failing_fence_checks = failing_fence_checks;
    worst.unpruned_s = unpruned_s;
    worst.failed_verification_age_ms = failed_ms;
    worst.damage_age_ms = damage_ms;
    worst.restore_ms = restore_ms;
    worst.drill_age_ms = drill_age_ms;
    return worst;
}

const char *archives_public_url(const struct archives *all)
{
    const char *url = all->items[0]->options.url;
    return strchr(url, '@') || strncmp(url, "exec:", strlen("exec:")) == 0 ? "" : url;
}

bool archives_are_local(const struct archives *all)
{
    for (size_t i = 0; i < all->count; i++)
        if (!all->items[i]->chain.job.is_local)
            return false;
    return true;
}

const struct inventory *archives_inventory(struct archives *all)
{
    inventory_refresh(&all->inventory,
                      replication_slot_find(node_repl_slots(all->node), ARCHIVE_SLOT));
    return &all->inventory;
}
