/* Finds the entries that a pruner must keep reachable: those of the restore points, and the fork.
 */
#include <stdlib.h>

#include "backup/restore/prune_internal.h"
#include "base/checksum.h"
#include "base/number.h"

/* Finds the last entry needed to reach a revision from a base backup. Segments that were uploaded
 * long after their entries do not record a revision; the whole log up to the next base backup is
 * then kept. */
static bool index_find(struct prune *p, size_t base, int64_t revision, uint64_t *ret_index)
{
    const struct catalog *c = p->catalog;
    if (!catalog_extend_log(p->catalog, base))
        return catalog_failed(p);
    size_t begin = 0, end = c->segment_count;
    *ret_index = base + 1 < c->base_count ? c->bases[base + 1].pos.index - 1 : UINT64_MAX;
    while (begin < end) {
        size_t middle = begin + (end - begin) / 2;
        struct segment segment;
        if (fetch_log_header(c->repository, &c->timeline.id, c->segments[middle].file, &segment,
                             p->error) != FETCH_OK)
            return false;
        if (segment.revision == 0)
            return true;
        if (segment.revision < revision) {
            begin = middle + 1;
            continue;
        }
        if (segment.last.index < *ret_index)
            *ret_index = segment.last.index;
        end = middle;
    }
    return true;
}

/* Finds the last entry that a restore point needs. One at a base backup needs no log, and one
 * before the first base backup can only be restored from an ancestor (otherwise 0). */
static bool restore_point_index_find(struct prune *p, const struct restore_point *restore_point,
                                     uint64_t *ret_index)
{
    const struct catalog *c = p->catalog;
    size_t i = c->base_count;
    *ret_index = restore_point->index;
    if (restore_point->index > 0)
        return true;
    while (i > 0 && c->bases[i - 1].revision > restore_point->revision)
        i--;
    *ret_index = i > 0 ? c->bases[i - 1].pos.index : 0;
    if (i == 0)
        return !p->has_parent || index_find(p, 0, restore_point->revision, ret_index);
    return c->bases[i - 1].revision == restore_point->revision ||
           index_find(p, i - 1, restore_point->revision, ret_index);
}

uint64_t prune_restore_points_sum(const struct restore_point *points, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++)
        sum = checksum_u64(checksum_u64(sum, points[i].index), (uint64_t)points[i].revision);
    return sum;
}

bool prune_restore_points_find(struct prune *p)
{
    struct restore_point *restore_points;
    if (restore_points_read(p->catalog->repository, &p->catalog->timeline.id, &restore_points,
                            &p->restore_point_count, p->error) != FETCH_OK)
        return false;
    p->restore_point_sum = prune_restore_points_sum(restore_points, p->restore_point_count);
    p->restore_points = calloc(p->restore_point_count + 1, sizeof *p->restore_points);
    bool ok = p->restore_points != nullptr;
    if (!ok)
        error_set(p->error, "out of memory");
    for (size_t i = 0; i < p->restore_point_count && ok; i++)
        ok = restore_point_index_find(p, &restore_points[i], &p->restore_points[i].index);
    if (ok)
        p->restore_points[p->restore_point_count].index = p->fork_index;
    for (size_t i = 0; ok && i <= p->restore_point_count; i++)
        if (p->restore_points[i].index < p->catalog->bases[0].pos.index)
            p->lead_in_index = max_u64(p->lead_in_index, p->restore_points[i].index);
    free(restore_points);
    return ok;
}
