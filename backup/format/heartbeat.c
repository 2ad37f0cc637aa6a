#include "backup/format/heartbeat.h"

#include <stdlib.h>

#include "backup/format/object.h"
#include "backup/format/series.h"
#include "base/checksum.h"
#include "base/number.h"

#define DIR "heartbeats"

enum { LIST_ATTEMPTS = 2, FIND_ATTEMPTS = 3, PRUNE_BATCH = 1024 };

/* A slow reader must still find the one that it has listed. A store may also look for a further
 * name to tell whether a page is the last, and must not have to pass every delete marker for that.
 */
enum { HEARTBEATS_KEPT = 16 };

uint64_t heartbeat_address(const char *peer_url)
{
    return checksum(slice_of_text(peer_url), 0);
}

bool heartbeat_has_member_at(const struct heartbeat *heartbeat, const char *peer_url)
{
    for (size_t i = 0; i < heartbeat->address_count; i++)
        if (heartbeat->addresses[i] == heartbeat_address(peer_url))
            return true;
    return false;
}

static bool on_name(void *owner, const struct repository_entry *entry)
{
    uint64_t *newest = owner;
    uint64_t number;
    if (path_parse_numbered(entry->name, DIR, &number))
        *newest = number;
    return *newest == 0;
}

/* A listing is not atomic. If the leader writes the next heartbeat and a pruner removes the
 * previous one meanwhile, it may show neither. */
static bool newest_find(struct repository *r, const struct timeline_id *timeline,
                        uint64_t *ret_number, struct error *error)
{
    *ret_number = 0;
    for (int i = 0; i < LIST_ATTEMPTS && *ret_number == 0; i++)
        if (repository_list_first(r, path_dir(timeline, DIR).text, 1, on_name, ret_number) !=
            REPOSITORY_OK)
            return repository_explain(r, error);
    return true;
}

static bool heartbeat_unpack(struct repository *r, const struct timeline_id *timeline,
                             struct slice bytes, struct heartbeat *heartbeat, struct error *error)
{
    Holdfastpb__ArchiveObject *head;
    enum container_err err = object_header(repository_keys(r), bytes,
                                           HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_HEARTBEAT, &head);
    if (err == CONTAINER_OK) {
        const Holdfastpb__ArchiveHeartbeat *m = head->heartbeat;
        heartbeat->timeout_ms = m->timeout_ms;
        heartbeat->is_lease = m->is_lease;
        heartbeat->is_secondary = m->is_secondary;
        for (size_t i = 0; i < m->n_addresses && i < RAFT_MEMBERS_MAX; i++)
            heartbeat->addresses[heartbeat->address_count++] = m->addresses[i];
        if (m->cluster_id != timeline->cluster_id || strcmp(m->timeline, timeline->name) != 0 ||
            m->number != heartbeat->number)
            err = CONTAINER_E_DAMAGED;
        object_header_free(head);
    }
    if (err == CONTAINER_OK)
        return true;
    container_explain(path_numbered(timeline, DIR, heartbeat->number).text, err, error);
    return error_append(error, "; remove it if the cluster did not write it");
}

/* A pruner may remove the heartbeat before or during the read. The error for the latter depends
 * on the storage: NFS reports a stale handle, and a command may print too few bytes. */
bool heartbeat_find(struct repository *r, const struct timeline_id *timeline,
                    struct heartbeat *ret_heartbeat, struct error *error)
{
    uint8_t bytes[CONTAINER_PREFIX_BYTES];
    struct repository_got got;
    enum repository_err err = REPOSITORY_E_ABSENT;
    *ret_heartbeat = (struct heartbeat){ .number = 0 };
    for (int i = 0; i < FIND_ATTEMPTS && err != REPOSITORY_OK; i++) {
        if (!newest_find(r, timeline, &ret_heartbeat->number, error))
            return false;
        if (ret_heartbeat->number == 0)
            return true;
        err = repository_get(r, path_numbered(timeline, DIR, ret_heartbeat->number).text, 0, bytes,
                             sizeof bytes, &got);
    }
    if (err != REPOSITORY_OK)
        return repository_explain(r, error);
    return heartbeat_unpack(r, timeline, slice_of(bytes, got.size), ret_heartbeat, error);
}

static bool heartbeat_create(struct repository *r, const struct timeline_id *timeline,
                             const struct heartbeat *heartbeat, struct error *error)
{
    uint8_t *bytes;
    size_t size;
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveHeartbeat m = HOLDFASTPB__ARCHIVE_HEARTBEAT__INIT;
    m.cluster_id = timeline->cluster_id;
    m.timeline = (char *)(uintptr_t)timeline->name; /* packing only reads it */
    m.number = heartbeat->number;
    m.timeout_ms = heartbeat->timeout_ms;
    m.is_lease = heartbeat->is_lease;
    m.is_secondary = heartbeat->is_secondary;
    m.addresses = (uint64_t *)(uintptr_t)heartbeat->addresses;
    m.n_addresses = heartbeat->address_count;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_HEARTBEAT;
    head.heartbeat = &m;
    if (!object_pack(repository_keys(r), &head, NULL, 0, &bytes, &size))
        return error_set(error, "out of memory");
    enum repository_err err = repository_create(
        r, path_numbered(timeline, DIR, heartbeat->number).text, slice_of(bytes, size));
    free(bytes);
    return err == REPOSITORY_OK || repository_explain(r, error);
}

bool heartbeat_put(struct repository *r, const struct timeline_id *timeline,
                   struct heartbeat *heartbeat, struct error *error)
{
    uint64_t previous = heartbeat->number;
    if (previous == 0 && !newest_find(r, timeline, &previous, error))
        return false;
    if (previous == INT64_MAX)
        return error_set(error, "%s has the highest possible number: remove it",
                         path_numbered(timeline, DIR, previous).text);
    heartbeat->number = previous + 1;
    if (!heartbeat_create(r, timeline, heartbeat, error)) {
        heartbeat->number = 0;
        return false;
    }
    if (heartbeat->number > HEARTBEATS_KEPT && repository_may_remove(r))
        IGNORE(repository_remove(
                   r, path_numbered(timeline, DIR, heartbeat->number - HEARTBEATS_KEPT).text) !=
                   REPOSITORY_OK,
               "members need no permission to remove files");
    return true;
}

struct batch {
    uint64_t numbers[PRUNE_BATCH];
    size_t count;
};

static bool on_batch_name(void *owner, const struct repository_entry *entry)
{
    struct batch *b = owner;
    b->count += path_parse_numbered(entry->name, DIR, &b->numbers[b->count]);
    return b->count < PRUNE_BATCH;
}

bool heartbeats_prune(struct repository *r, const struct timeline_id *timeline,
                      uint64_t duration_ms, uint64_t *floor, struct error *error)
{
    struct batch b = { .count = PRUNE_BATCH };
    uint64_t newest;
    if (!newest_find(r, timeline, &newest, error))
        return false;
    if (newest <= HEARTBEATS_KEPT)
        return true;
    struct series_span span = { *floor <= newest ? *floor : 0, newest - HEARTBEATS_KEPT,
                                duration_ms };
    uint64_t next_floor = span.ceiling + 1;
    while (b.count == PRUNE_BATCH && span.ceiling > 0) {
        b.count = 0;
        if (series_sweep(r, path_dir(timeline, DIR).text, span, on_batch_name, &b) != REPOSITORY_OK)
            return repository_explain(r, error);
        for (size_t i = 0; i < b.count; i++) {
            enum repository_err err =
                repository_remove(r, path_numbered(timeline, DIR, b.numbers[i]).text);
            if (err == REPOSITORY_E_LOCKED)
                next_floor = b.numbers[i];
            else if (err != REPOSITORY_OK)
                return repository_explain(r, error);
        }
        span.ceiling = max_u64(b.numbers[PRUNE_BATCH - 1], 1) - 1;
    }
    *floor = next_floor;
    return true;
}
