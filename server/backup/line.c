#include "server/backup/line.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "server/backup/private.h"

/* The time in the name of a line. 0: there is none. */
static time_t seconds_of(const char *text)
{
    struct place_line line;
    struct tm utc = { 0 };
    if (!place_parse_line(text, &line) ||
        sscanf(line.name, "%4d%2d%2dT%2d%2d%2dZ", &utc.tm_year, &utc.tm_mon, &utc.tm_mday,
               &utc.tm_hour, &utc.tm_min, &utc.tm_sec) != 6)
        return 0;
    utc.tm_year -= 1900;
    utc.tm_mon -= 1;
    return timegm(&utc);
}

struct line line_begin(uint64_t cluster_id, const char *parent, uint64_t began_ms, uint64_t random)
{
    struct line line = { .place.cluster_id = cluster_id, .began_ms = began_ms };
    time_t seconds = (time_t)(began_ms / 1000);
    time_t before = seconds_of(parent);
    struct tm utc;
    snprintf(line.parent.text, sizeof line.parent.text, "%s", parent);
    if (seconds <= before)
        seconds = before + 1;
    char when[32] = "";
    if (gmtime_r(&seconds, &utc) == NULL ||
        strftime(when, sizeof when, "%Y%m%dT%H%M%SZ", &utc) == 0)
        snprintf(when, sizeof when, "%" PRIu64, began_ms);
    int size =
        snprintf(line.place.name, sizeof line.place.name, "%s-%08" PRIx32, when, (uint32_t)random);
    ASSERT(size > 0 && (size_t)size < sizeof line.place.name);
    return line;
}

bool line_pack(const struct backup_keys *keys, const struct line *line, uint8_t **ret_bytes,
               size_t *ret_size)
{
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveLine m = HOLDFASTPB__ARCHIVE_LINE__INIT;
    uint8_t history[HISTORY_ID_BYTES];
    history_id_encode(&line->history, history);
    m.history = (ProtobufCBinaryData){ .len = sizeof history, .data = history };
    m.cluster_id = line->place.cluster_id;
    m.name = (char *)(uintptr_t)line->place.name; /* packing only reads the texts */
    m.parent = (char *)(uintptr_t)line->parent.text;
    m.parent_index = line->parent_index;
    m.begin_index = line->begin_index;
    m.began_ms = line->began_ms;
    m.takes_over = line->takes_over;
    m.gives_way = line->gives_way;
    m.continues = line->continues;
    m.archive = line->archive;
    m.first_term = line->first_term;
    m.parent_term = line->parent_term;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_LINE;
    head.line = &m;
    bool ok = private_hash_pack(keys, line->parent_hash, &m.private_parent_hash) &&
              object_pack(keys, &head, NULL, 0, ret_bytes, ret_size);
    free(m.private_parent_hash.data);
    return ok;
}

enum sealed_err line_unpack(const struct backup_keys *keys, struct slice bytes,
                            struct line *ret_line)
{
    Holdfastpb__ArchiveObject *head;
    enum sealed_err err = object_head(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_LINE, &head);
    if (err != SEALED_OK)
        return err;
    const Holdfastpb__ArchiveLine *m = head->line;
    *ret_line = (struct line){ .parent_index = m->parent_index,
                               .parent_term = m->parent_term,
                               .begin_index = m->begin_index,
                               .began_ms = m->began_ms,
                               .takes_over = m->takes_over,
                               .gives_way = m->gives_way,
                               .continues = m->continues,
                               .archive = m->archive,
                               .first_term = m->first_term };
    err = private_hash_unpack(keys, m->private_parent_hash, &ret_line->parent_hash);
    if (m->history.len == HISTORY_ID_BYTES)
        ret_line->history = history_id_decode(m->history.data);
    size_t parent_bytes = strlen(m->parent);
    bool ok = place_line_of(m->cluster_id, m->name, &ret_line->place) &&
              parent_bytes < sizeof ret_line->parent.text;
    if (ok)
        memcpy(ret_line->parent.text, m->parent, parent_bytes + 1);
    object_head_free(head);
    return ok ? err : SEALED_E_DAMAGED;
}
