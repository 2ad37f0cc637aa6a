#include "server/archiver/inventory.h"

#include <stdlib.h>

#include "backup/format/catalog.h"
#include "base/number.h"

enum { LOG_FILES_MAX = 1 << 18 }; /* only large segments are not bundled */

/* ---- the recovery window ---- */

/* Whether the next log file, if there is one, continues this one. False if that is unknown. */
static bool is_continued(const struct catalog *c, size_t file)
{
    struct segment head;
    return file + 1 == c->segment_count ||
           (fetch_log_header(c->repository, &c->timeline.id, c->segments[file].file, &head,
                             c->error) == FETCH_OK &&
            head.last.index + 1 >= c->segments[file + 1].file.first_index);
}

/* Whether the log leads from one base backup to the next. After pruning or an outage, the log
 * resumes at a base backup, so only the files at both ends are read. Finding a file that was lost
 * in between takes every header, and is left to `backup status`. */
static bool log_connects(const struct catalog *c, const struct base *older,
                         const struct base *newer)
{
    size_t from = catalog_find(c, older->pos.index + 1);
    size_t to = catalog_find(c, newer->pos.index + 1);
    return from < c->segment_count &&
           c->last.last.index + newer->slot_entries >= newer->pos.index && is_continued(c, from) &&
           (from == to || is_continued(c, to - 1));
}

/* ---- the job ---- */

static bool bases_list(struct repository_job *job, struct inventory_listing *l)
{
    struct catalog c;
    struct catalog_horizon horizon = CATALOG_NEWEST;
    horizon.spare = INVENTORY_BASES_MAX; /* one more shows whether any are omitted */
    bool ok =
        catalog_open_timeline(&c, job->repository, &l->timeline,
                              (struct catalog_window){ UINT64_MAX, LOG_FILES_MAX }, &job->error) &&
        catalog_extend(&c, horizon);
    l->base_count = (size_t)min_u64(c.base_count, INVENTORY_BASES_MAX);
    l->bases_omitted = c.base_count - l->base_count;
    for (size_t i = 0; i < l->base_count; i++)
        l->bases[i] = c.bases[c.base_count - 1 - i];
    for (size_t i = 0; ok && i < l->base_count; i++) {
        if (i > 0 && !log_connects(&c, &l->bases[i], &l->bases[i - 1]))
            break;
        l->since_ms = l->bases[i].wall_ms;
    }
    catalog_done(&c);
    return ok;
}

static int compare_newest_first(const void *a, const void *b)
{
    const struct restore_point *x = a, *y = b;
    int order = NUMBER_ORDER(y->created_ms, x->created_ms);
    return order != 0 ? order : strcmp(x->name, y->name);
}

static bool restore_points_list(struct repository_job *job, struct inventory_listing *l)
{
    struct restore_point *all;
    size_t count;
    if (restore_points_read(job->repository, &l->timeline, &all, &count, &job->error) != FETCH_OK)
        return false;
    qsort(all, count, sizeof *all, compare_newest_first);
    l->restore_point_count = (size_t)min_u64(count, INVENTORY_ITEMS_MAX);
    l->restore_points_omitted = count - l->restore_point_count;
    memcpy(l->restore_points, all, l->restore_point_count * sizeof *all);
    free(all);
    return true;
}

static bool list_run(struct repository_job *job)
{
    struct inventory *inventory = LIST_ENTRY(job, struct inventory, job);
    return bases_list(job, inventory->next) && restore_points_list(job, inventory->next);
}

static void on_listed(struct repository_job *job, bool ok)
{
    struct inventory *inventory = LIST_ENTRY(job, struct inventory, job);
    free(inventory->latest);
    inventory->latest = inventory->next;
    inventory->next = NULL;
    if (!ok)
        inventory->latest->error = job->error;
    job->not_before_ms = io_now_ms(job->options.io) + INVENTORY_PAUSE_MS;
}

/* ---- life cycle ---- */

void inventory_init(struct inventory *inventory, const struct repository_job_options *options)
{
    *inventory = (struct inventory){ .latest = NULL };
    repository_job_init(&inventory->job, options);
}

void inventory_refresh(struct inventory *inventory, const struct replication_slot *slot)
{
    struct io *io = inventory->job.options.io;
    struct timeline_id timeline;
    uint64_t wake_ms = 0; /* only another request retries */
    if (!slot || !timeline_id_parse(slot->timeline, &timeline) ||
        !repository_job_may_begin(&inventory->job, io_now_ms(io), &wake_ms))
        return;
    inventory->next = calloc(1, sizeof *inventory->next);
    if (!inventory->next)
        return;
    inventory->next->timeline = timeline;
    inventory->next->wall_ms = io->ops->wall_ms(io);
    repository_job_begin(&inventory->job, list_run, on_listed);
}

void inventory_stop(struct inventory *inventory)
{
    repository_job_stop(&inventory->job);
}

void inventory_done(struct inventory *inventory)
{
    repository_job_close(&inventory->job);
    free(inventory->latest);
    free(inventory->next);
}
