#include "server/backup/archiver/anomaly.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/backup/format/meta.h"
#include "storage/snapshot/format.h"
#include "storage/tree/rev.h"

#define RESTORE_POINT_PREFIX "before-" /* followed by the revision of the anomalous base backup */

void anomaly_begin(struct anomaly *anomaly)
{
    anomaly_done(anomaly);
    anomaly->partial = buffer_growable(BUFFER_UNCAPPED); /* rows_read bounds it */
    anomaly->profile = malloc(sizeof *anomaly->profile);
    if (anomaly->profile != NULL)
        profile_init(anomaly->profile);
}

void anomaly_done(struct anomaly *anomaly)
{
    free(anomaly->profile);
    buffer_done(&anomaly->partial);
    *anomaly = (struct anomaly){ 0 };
}

/* ---- rows ---- */

/* Reads the first row and returns its size, or 0 if it is incomplete. */
static size_t row_read(struct anomaly *anomaly, struct slice rows)
{
    struct kv_record record;
    if (rows.size < SNAPSHOT_ROW_HEADER_BYTES ||
        snapshot_row_decode(rows.data, &record) != SNAPSHOT_OK)
        return 0;
    size_t size = SNAPSHOT_ROW_HEADER_BYTES + record.key.size + record.value.size;
    if (rows.size < size)
        return 0;
    const uint8_t *key = rows.data + SNAPSHOT_ROW_HEADER_BYTES;
    const struct profile_change change = { .key = slice_of(key, record.key.size),
                                           .value =
                                               slice_of(key + record.key.size, record.value.size),
                                           .is_deletion = record.tombstone,
                                           .is_leased = record.lease != 0 };
    if (record.mod.main > 0) /* other rows are not client keys */
        profile_add(anomaly->profile, &change);
    return size;
}

static bool rows_read(struct anomaly *anomaly, struct slice rows)
{
    if (!buffer_add(&anomaly->partial, rows))
        return false;
    struct slice left = buffer_slice(&anomaly->partial);
    for (size_t size = row_read(anomaly, left); size > 0; size = row_read(anomaly, left))
        left = slice_of(left.data + size, left.size - size);
    buffer_consume(&anomaly->partial, anomaly->partial.size - left.size);
    return left.size <= SNAPSHOT_ROW_HEADER_BYTES + REV_TREE_RECORD_BYTES_MAX;
}

void anomaly_read(struct anomaly *anomaly, struct slice chunks)
{
    struct snapshot_chunk_header header;
    struct slice meta, rows;
    bool ok = anomaly->profile != NULL;
    while (ok && chunks.size > 0) {
        size_t size = snapshot_chunk_size(chunks);
        ok = size > 0 &&
             snapshot_chunk_decode(slice_of(chunks.data, size), &header, &meta, &rows) ==
                 SNAPSHOT_OK &&
             rows_read(anomaly, rows);
        chunks = slice_of(chunks.data + size, chunks.size - size);
    }
    if (!ok)
        anomaly_done(anomaly); /* a partial profile would look like mass deletion */
}

/* ---- stored profiles: key statistics, one per base backup (profile.h) ---- */

static struct object_path profile_name(const struct timeline_id *timeline, uint64_t index)
{
    return path_base_file(timeline, index, "profile");
}

static bool profile_get(struct repository *r, const struct backup_keys *keys,
                        const struct timeline_id *timeline, uint64_t index,
                        struct profile *ret_profile, int64_t *ret_revision)
{
    uint8_t *object, *content;
    size_t size, content_bytes;
    Holdfastpb__ArchiveObject *head;
    if (repository_get_whole(r, profile_name(timeline, index).text,
                             CONTAINER_PREFIX_BYTES + PROFILE_BYTES_MAX, &object,
                             &size) != REPOSITORY_OK)
        return false;
    enum container_err err =
        object_unpack(keys, slice_of(object, size), HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_PROFILE,
                      PROFILE_BYTES_MAX, &head, &content, &content_bytes);
    free(object);
    if (err != CONTAINER_OK)
        return false;
    *ret_revision = head->profile->revision;
    bool ok = head->profile->index == index && head->profile->cluster_id == timeline->cluster_id &&
              strcmp(head->profile->timeline, timeline->name) == 0 &&
              profile_decode(slice_of(content, content_bytes), ret_profile);
    object_header_free(head);
    free(content);
    return ok;
}

/* Returns false if the name is occupied by something other than a valid profile. */
static bool profile_put(const struct profile *profile, struct repository *r,
                        const struct backup_keys *keys, const struct base *base)
{
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveProfile m = HOLDFASTPB__ARCHIVE_PROFILE__INIT;
    uint8_t *object, *bytes = malloc(PROFILE_BYTES_MAX);
    size_t size;
    if (bytes == NULL)
        return true;
    m.cluster_id = base->timeline.cluster_id;
    m.timeline = (char *)(uintptr_t)base->timeline.name; /* packing only reads it */
    m.revision = base->revision;
    m.index = base->pos.index;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_PROFILE;
    head.profile = &m;
    const struct slice content = slice_of(bytes, profile_encode(profile, bytes));
    enum repository_err err = REPOSITORY_E_NOMEM;
    if (object_pack(keys, &head, &content, 1, &object, &size)) {
        err = repository_create(r, profile_name(&base->timeline, base->pos.index).text,
                                slice_of(object, size));
        free(object);
    }
    free(bytes);
    if (err != REPOSITORY_E_EXISTS)
        return err != REPOSITORY_E_OBSTRUCTED;
    int64_t revision;
    struct profile *found = malloc(sizeof *found);
    bool is_valid =
        found != NULL && profile_get(r, keys, &base->timeline, base->pos.index, found, &revision);
    free(found);
    return is_valid;
}

/* ---- comparing ---- */

void anomaly_describe(const struct profile_finding *finding,
                      char ret_text[RESTORE_POINT_REASON_BYTES])
{
    static const char *const what[] = {
        [PROFILE_NORMAL] = "have changed",
        [PROFILE_DELETED] = "were deleted",
        [PROFILE_ENCRYPTED] = "look encrypted",
        [PROFILE_REWRITTEN] = "were rewritten",
    };
    struct buffer text = buffer_text(ret_text, RESTORE_POINT_REASON_BYTES);
    if (finding->verdict == PROFILE_RUNAWAY)
        buffer_add_format(
            &text, "the prefix \"%s\" has grown tenfold or more, to about %u%% of the cluster",
            finding->prefix, finding->percent);
    else
        buffer_add_format(&text, "%u%% of the keys with the prefix \"%s\" %s", finding->percent,
                          finding->prefix, what[finding->verdict]);
    if (finding->others > 0)
        buffer_add_format(&text, " (other findings: %u)", finding->others);
}

static bool is_alarm(const struct restore_point *restore_point)
{
    return restore_point->is_authentic && restore_point->reason[0] != '\0';
}

/* If a name is occupied by anything other than an alarm, tries the next one. */
static void restore_point_create(struct anomaly *anomaly, struct repository *r,
                                 const struct base *base, int64_t revision, uint64_t index)
{
    struct error error;
    struct restore_point restore_point = { .revision = revision,
                                           .index = index,
                                           .created_ms = base->wall_ms };
    anomaly_describe(&anomaly->finding, restore_point.reason);
    anomaly->restore_point_revision = revision;
    for (int64_t i = 0; i <= RESTORE_POINTS_MAX; i++) {
        snprintf(restore_point.name, sizeof restore_point.name, RESTORE_POINT_PREFIX "%" PRId64,
                 base->revision + i);
        struct restore_point found = restore_point;
        if (restore_point_put(r, &base->timeline, &restore_point, &error) != FETCH_DAMAGED ||
            (restore_point_read(r, &base->timeline, &found, &error) == FETCH_OK &&
             is_alarm(&found)))
            return;
    }
}

bool anomaly_end(struct anomaly *anomaly, struct repository *r, const struct base *base,
                 struct error *error)
{
    if (anomaly->profile == NULL)
        return true;
    if (!anomaly->has_ended)
        profile_end(anomaly->profile);
    anomaly->has_ended = true;
    struct backup_keys none = { 0 };
    struct backup_keys keys =
        repository_keys(r) != NULL ? keys_with_self(repository_keys(r)) : none;
    struct profile *before = malloc(sizeof *before);
    struct base previous;
    struct error cause;
    int64_t revision;
    if (before != NULL &&
        fetch_base_newest(r, &base->timeline, base->pos.index, &previous, &cause) == FETCH_OK &&
        profile_get(r, &keys, &base->timeline, previous.pos.index, before, &revision)) {
        anomaly->finding = profile_compare_all(before, anomaly->profile, &anomaly->others);
        profile_baseline_update(before, anomaly->profile);
        if (anomaly->finding.verdict != PROFILE_NORMAL)
            restore_point_create(anomaly, r, base, revision, previous.pos.index);
    }
    free(before);
    bool ok = profile_put(anomaly->profile, r, &keys, base);
    explicit_bzero(&keys, sizeof keys);
    if (!ok)
        error_set(error, "%s exists and is not a valid profile",
                  profile_name(&base->timeline, base->pos.index).text);
    return ok;
}

/* ---- the alarm ---- */

uint64_t anomaly_restore_point_revision(const char *name)
{
    char *end;
    if (strncmp(name, RESTORE_POINT_PREFIX, strlen(RESTORE_POINT_PREFIX)) != 0)
        return 0;
    const char *digits = name + strlen(RESTORE_POINT_PREFIX);
    uint64_t revision = strtoull(digits, &end, 10);
    return *digits >= '1' && *digits <= '9' && *end == '\0' && revision <= INT64_MAX ? revision : 0;
}

/* The revisions in the names of restore points that may raise an alarm. */
struct candidates {
    size_t dir_bytes;
    uint64_t revisions[RESTORE_POINTS_MAX];
    size_t count; /* RESTORE_POINTS_MAX + 1: too many */
};

static bool on_restore_point_name(void *owner, const struct repository_entry *entry)
{
    struct candidates *found = owner;
    uint64_t revision = anomaly_restore_point_revision(entry->name + found->dir_bytes);
    if (revision > 0 && found->count++ < RESTORE_POINTS_MAX)
        found->revisions[found->count - 1] = revision;
    return found->count <= RESTORE_POINTS_MAX;
}

/* An operator's restore point may have such a name, too, but it has no reason. `backup mark`
 * refuses these names, since each one costs a request here. Forged ones are skipped. */
bool anomaly_alarm_find(struct repository *r, const struct timeline_id *timeline,
                        struct anomaly_alarm *ret_alarm, struct error *error)
{
    struct object_path dir = path_dir(timeline, "restore-points");
    struct candidates found = { .dir_bytes = strlen(dir.text) };
    uint64_t accepted = 0;
    *ret_alarm = (struct anomaly_alarm){ .revision = 0 };
    if (repository_list(r, path_restore_point(timeline, RESTORE_POINT_PREFIX).text, "",
                        on_restore_point_name, &found) != REPOSITORY_OK ||
        (found.count > 0 && meta_read(r, timeline, META_ACCEPTED, &accepted) != REPOSITORY_OK))
        return error_set(error, "%s", repository_error(r));
    if (found.count > RESTORE_POINTS_MAX)
        return error_set(error, "%s has more than %d restore points: remove some of them", dir.text,
                         (int)RESTORE_POINTS_MAX);
    for (size_t i = found.count; i-- > 0;) {
        struct restore_point restore_point = { .revision = 0 };
        uint64_t revision = found.revisions[i];
        if (revision <= accepted)
            continue;
        snprintf(restore_point.name, sizeof restore_point.name, RESTORE_POINT_PREFIX "%" PRIu64,
                 revision);
        enum fetch_err err = restore_point_read(r, timeline, &restore_point, error);
        if (err == FETCH_FAILED || err == FETCH_ABSENT)
            return false;
        if (err != FETCH_OK || !is_alarm(&restore_point))
            continue;
        ret_alarm->count++;
        if (revision > ret_alarm->revision)
            *ret_alarm = (struct anomaly_alarm){ revision, restore_point, ret_alarm->count };
    }
    return true;
}
