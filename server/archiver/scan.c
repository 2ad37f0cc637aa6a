/* Scans the repository for the objects of a timeline, to detect any that it has lost, and any that
 * the log lacks. */

#include "backup/format/meta.h"
#include "backup/format/retention.h"
#include "backup/format/series.h"
#include "backup/format/verification.h"
#include "base/number.h"
#include "server/archiver/internal.h"

enum { BEYOND_MAX = 4096 }; /* an old copy of the cluster may be years behind the archive */

/* The last segment that starts at or before an entry. */
struct last_segment {
    const struct scan_target *expected;
    uint64_t first_index; /* 0: none */
    bool has_since;
    uint64_t new_segments; /* number of segments after `since` */
    /* Of the segments after the slot: the last one that starts within the log or right after it,
     * and the earliest one that was listed beyond that. 0: none. */
    uint64_t ahead[2];
    size_t beyond_count;
    uint64_t ceiling;
};

static bool on_segment_name(void *owner, const struct repository_entry *entry)
{
    struct last_segment *last = owner;
    const struct segment *since = &last->expected->since;
    uint64_t first_index;
    if (!path_parse_segment(entry->name, &first_index))
        return true;
    if (first_index > last->expected->slot.index && first_index - 1 > last->expected->last_index) {
        last->ahead[1] = first_index;
        if (++last->beyond_count == BEYOND_MAX)
            last->ceiling = max_u64(last->expected->slot.index, last->expected->last_index + 1);
        return true;
    }
    if (first_index > last->expected->slot.index) {
        last->ahead[0] = first_index;
        last->ceiling = last->expected->slot.index;
        return true;
    }
    last->first_index = max_u64(last->first_index, first_index);
    last->has_since |= first_index == since->first_index;
    last->new_segments += first_index > since->last.index;
    return since->first_index > 0 ? first_index > since->first_index
                                  : first_index > since->last.index &&
                                        last->new_segments < last->expected->new_segments;
}

static bool segment_find(struct repository_job *job, const struct timeline_id *timeline,
                         const struct scan_target *expected, struct last_segment *ret_last)
{
    *ret_last = (struct last_segment){ .expected = expected, .ceiling = UINT64_MAX };
    uint64_t reach =
        expected->since.last.index > 0 ? expected->since.last.index : expected->slot.index;
    const struct series_query query = { &ret_last->ceiling, .reach = max_u64(reach, 1) };
    return series_list(job->repository, path_dir(timeline, "log").text, query, on_segment_name,
                       ret_last) == REPOSITORY_OK ||
           repository_job_fail(job);
}

/* The second name may have been planted. The first is missing if the log was merged or pruned. */
static bool ahead_find(struct repository_job *job, const struct timeline_id *timeline,
                       const struct last_segment *last, struct segment *ret_ahead)
{
    for (size_t i = 2; i-- > 0 && last->expected->last_index > 0;) {
        struct segment head;
        enum fetch_err err = last->ahead[i] == 0
                                 ? FETCH_ABSENT
                                 : fetch_segment_header(job->repository, timeline, last->ahead[i],
                                                        &head, &job->error);
        if (err == FETCH_OK)
            *ret_ahead = head;
        if (err == FETCH_OK || err == FETCH_FAILED)
            return err == FETCH_OK;
    }
    return true;
}

/* Checks whether the newest valid base backup is at least as recent as `index`. */
static bool base_find(struct repository_job *job, const struct timeline_id *timeline,
                      uint64_t index, struct scan_result *found)
{
    enum fetch_err err =
        fetch_base_newest(job->repository, timeline, UINT64_MAX, &found->base, &job->error);
    if (err != FETCH_OK)
        found->base = (struct base){ 0 };
    found->has_base = err == FETCH_OK && found->base.pos.index >= index;
    return err != FETCH_FAILED;
}

/* The newest segments up to an entry: about twice as many as are uploaded between two scans. */
enum { INHERITED_MAX = 128 };
struct inherited {
    uint64_t base_index;
    uint64_t first_indexes[INHERITED_MAX]; /* newest first */
    size_t count;
};

static bool on_inherited_name(void *owner, const struct repository_entry *entry)
{
    struct inherited *i = owner;
    uint64_t first_index;
    if (!path_parse_segment(entry->name, &first_index))
        return true;
    if (first_index <= i->base_index)
        return false;
    i->first_indexes[i->count++] = first_index;
    return i->count < INHERITED_MAX;
}

/* The previous leader may have uploaded segments after a gap, and failed before it noticed or
 * repaired the gap. Each leader therefore checks the end of the log that it inherited. This waits
 * for the second scan, because the reads would delay archiving after an election. */
static bool inherited_gap_find(struct repository_job *job, const struct timeline_id *timeline,
                               const struct scan_target *expected, struct scan_result *found)
{
    if (expected->scan_count != 1 || !found->has_base || !found->is_complete)
        return true;
    struct inherited i = { .base_index = found->base.pos.index };
    const struct series_query query = { &expected->since.first_index, .reach = i.base_index };
    if (series_list(job->repository, path_dir(timeline, "log").text, query, on_inherited_name,
                    &i) != REPOSITORY_OK)
        return repository_job_fail(job);
    for (size_t back = 1; back < i.count && found->is_complete; back++) {
        struct segment head;
        uint64_t next_index = i.first_indexes[back - 1];
        uint64_t first_index = i.first_indexes[back];
        enum fetch_err err =
            fetch_segment_header(job->repository, timeline, first_index, &head, &job->error);
        if (err != FETCH_OK) /* it may have been merged into a bundle meanwhile */
            return err != FETCH_FAILED;
        found->is_complete = head.last.index + 1 >= next_index;
    }
    return true;
}

/* Only a new verification record can be that of a new drill. */
static struct drill_record drill_find(struct repository *r, const struct timeline_id *id,
                                      const struct scan_target *expected, uint64_t verified_ms)
{
    struct drill_record d;
    if (verified_ms == expected->verified_ms)
        return expected->drill;
    bool is_found = verification_find_drill(r, id, &d.wall_ms) == REPOSITORY_OK && d.wall_ms > 0 &&
                    verification_read(r, id, d.wall_ms, &d.restore_ms) == REPOSITORY_OK;
    return is_found ? d : (struct drill_record){ 0 };
}

/* Other machines write verification records, so an unreadable one must not stop archiving. */
static void verifications_find(struct repository *r, const struct timeline_record *timeline,
                               const struct scan_target *expected, struct scan_result *found)
{
    uint64_t ms = 0;
    found->lacks_verification =
        verification_find(r, &timeline->id, &ms) != REPOSITORY_OK || ms == 0;
    found->verified_ms = found->lacks_verification ? timeline->began_ms : ms;
    if (!found->lacks_verification)
        found->drill = drill_find(r, &timeline->id, expected, found->verified_ms);
    found->has_damage_record =
        damage_load(r, timeline->id.cluster_id, &found->damage) == REPOSITORY_OK;
}

/* Costs nothing on a young timeline, or in the first scan, which archiving waits for. */
static uint64_t prune_due_find(struct repository *r, const struct timeline_record *timeline,
                               const struct base *newest, uint64_t scan_count)
{
    enum { SCANS_PER_LOOKUP = 16 };
    if (newest->wall_ms < timeline->began_ms + RETENTION_DEFAULT.window_ms)
        return UINT64_MAX;
    return scan_count % SCANS_PER_LOOKUP == 1 ? meta_prune_due_ms(r, timeline) : 0;
}

/* Tells `backup prune`, which sees only the repository, about open incidents. */
static void hold_store(struct repository *r, const struct timeline_id *id, uint64_t incident_ms)
{
    uint64_t stored_ms = 0;
    if (meta_read(r, id, META_INCIDENT, &stored_ms) == REPOSITORY_OK && stored_ms != incident_ms)
        IGNORE(meta_write(r, id, META_INCIDENT, incident_ms), "the next scan tries again");
}

bool scan_timeline(struct repository_job *job, const struct timeline_id *id,
                   const struct scan_target *expected, struct scan_result *ret_found)
{
    struct timeline_record timeline;
    struct last_segment last;
    *ret_found = (struct scan_result){ .has_timeline = false };
    enum fetch_err err = fetch_timeline(job->repository, id, &timeline, &ret_found->why);
    if (err == FETCH_OK) {
        if (!timeline_keys_check(&timeline, &job->error))
            return false;
        verifications_find(job->repository, &timeline, expected, ret_found);
        if (!segment_find(job, id, expected, &last) ||
            !ahead_find(job, id, &last, &ret_found->ahead) ||
            !base_find(job, id, expected->slot.base_index, ret_found))
            return false;
        ret_found->due_ms =
            prune_due_find(job->repository, &timeline, &ret_found->base, expected->scan_count);
        if (expected->updates_hold)
            hold_store(job->repository, id, expected->incident_ms);
        ret_found->is_complete = (expected->since.first_index == 0 || last.has_since) &&
                                 last.new_segments >= expected->new_segments;
        if (!inherited_gap_find(job, id, expected, ret_found))
            return false;
        ret_found->last.last.index = timeline.begin_index;
        if (last.first_index > 0)
            err = fetch_segment_header(job->repository, id, last.first_index, &ret_found->last,
                                       &ret_found->why);
    }
    ret_found->has_timeline = err == FETCH_OK;
    if (err == FETCH_FAILED)
        job->error = ret_found->why;
    return err != FETCH_FAILED;
}

void observed_update(struct observed_state *observed, const struct scan_target *expected,
                     const struct scan_result *found)
{
    bool has_base = found->has_timeline && found->has_base;
    uint64_t base_index = has_base ? found->base.pos.index : 0;
    uint64_t index = found->last.last.index;
    if (base_index > observed->base_index)
        observed->has_loss = false;
    observed->has_loss |= expected->slot.base_index > 0 && !(has_base && found->is_complete);
    observed->base_index = base_index;
    observed->base_bytes = (struct backup_bytes){ found->base.row_bytes, found->base.file_bytes };
    observed->due_index = index < expected->slot.index && base_index < expected->slot.index
                              ? expected->slot.index
                              : 0;
    observed->until_ms = has_base ? found->base.wall_ms : 0;
    if (has_base && !observed->has_loss && index > base_index)
        observed->until_ms = found->last.wall_max_ms;
}

bool observed_is_incomplete(const struct observed_state *observed, uint64_t put_index)
{
    return observed->has_loss || put_index < observed->due_index;
}
