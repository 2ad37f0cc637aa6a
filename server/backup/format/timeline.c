#include "server/backup/format/timeline.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "server/backup/format/private.h"

/* Returns the time in a timeline's name, or 0 if it has none. */
static time_t seconds_of(const char *text)
{
    struct timeline_id timeline;
    struct tm utc = { 0 };
    if (!timeline_id_parse(text, &timeline) ||
        sscanf(timeline.name, "%4d%2d%2dT%2d%2d%2dZ", &utc.tm_year, &utc.tm_mon, &utc.tm_mday,
               &utc.tm_hour, &utc.tm_min, &utc.tm_sec) != 6)
        return 0;
    utc.tm_year -= 1900;
    utc.tm_mon -= 1;
    return timegm(&utc);
}

struct timeline_record timeline_begin(uint64_t cluster_id, const char *parent, uint64_t began_ms,
                                      uint64_t random)
{
    struct timeline_record timeline = { .id.cluster_id = cluster_id, .began_ms = began_ms };
    time_t seconds = (time_t)(began_ms / 1000);
    time_t before = seconds_of(parent);
    struct tm utc;
    snprintf(timeline.parent.text, sizeof timeline.parent.text, "%s", parent);
    if (seconds <= before)
        seconds = before + 1;
    char when[32] = "";
    if (gmtime_r(&seconds, &utc) == NULL ||
        strftime(when, sizeof when, "%Y%m%dT%H%M%SZ", &utc) == 0)
        snprintf(when, sizeof when, "%" PRIu64, began_ms);
    int size = snprintf(timeline.id.name, sizeof timeline.id.name, "%s-%08" PRIx32, when,
                        (uint32_t)random);
    ASSERT(size > 0 && (size_t)size < sizeof timeline.id.name);
    return timeline;
}

bool timeline_pack(const struct backup_keys *keys, const struct timeline_record *timeline,
                   uint8_t **ret_bytes, size_t *ret_size)
{
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveTimeline m = HOLDFASTPB__ARCHIVE_TIMELINE__INIT;
    uint8_t history[HISTORY_ID_BYTES];
    history_id_encode(&timeline->history, history);
    m.history = (ProtobufCBinaryData){ .len = sizeof history, .data = history };
    m.cluster_id = timeline->id.cluster_id;
    m.name = (char *)(uintptr_t)timeline->id.name; /* packing only reads the strings */
    m.parent = (char *)(uintptr_t)timeline->parent.text;
    m.parent_index = timeline->parent_index;
    m.begin_index = timeline->begin_index;
    m.began_ms = timeline->began_ms;
    m.is_failover = timeline->is_failover;
    m.is_preempted = timeline->is_preempted;
    m.continues = timeline->continues;
    m.archive = timeline->archive;
    m.first_term = timeline->first_term;
    m.parent_term = timeline->parent_term;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_TIMELINE;
    head.timeline = &m;
    bool ok = private_hash_pack(keys, timeline->parent_hash, &m.private_parent_hash) &&
              object_pack(keys, &head, NULL, 0, ret_bytes, ret_size);
    free(m.private_parent_hash.data);
    return ok;
}

enum container_err timeline_unpack(const struct backup_keys *keys, struct slice bytes,
                                   struct timeline_record *ret_timeline)
{
    Holdfastpb__ArchiveObject *head;
    enum container_err err =
        object_header(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_TIMELINE, &head);
    if (err != CONTAINER_OK)
        return err;
    const Holdfastpb__ArchiveTimeline *m = head->timeline;
    *ret_timeline = (struct timeline_record){ .parent_index = m->parent_index,
                                              .parent_term = m->parent_term,
                                              .begin_index = m->begin_index,
                                              .began_ms = m->began_ms,
                                              .is_failover = m->is_failover,
                                              .is_preempted = m->is_preempted,
                                              .continues = m->continues,
                                              .archive = m->archive,
                                              .first_term = m->first_term };
    err = private_hash_unpack(keys, m->private_parent_hash, &ret_timeline->parent_hash);
    if (m->history.len == HISTORY_ID_BYTES)
        ret_timeline->history = history_id_decode(m->history.data);
    size_t parent_bytes = strlen(m->parent);
    bool ok = timeline_id_of(m->cluster_id, m->name, &ret_timeline->id) &&
              parent_bytes < sizeof ret_timeline->parent.text;
    if (ok)
        memcpy(ret_timeline->parent.text, m->parent, parent_bytes + 1);
    object_header_free(head);
    return ok ? err : CONTAINER_E_DAMAGED;
}
