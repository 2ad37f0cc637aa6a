#include "server/backup/segment.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/checksum.h"
#include "proto/entry.h"

/* ---- writing ---- */

uint64_t segment_sum(uint64_t sum, const struct raft_entry *entries, size_t count)
{
    for (size_t i = 0; i < count; i++)
        sum = checksum(entries[i].bytes, sum);
    return sum;
}

/* The sum that the segment has up to an entry, or before its first one. */
static uint64_t sum_at(const struct segment *segment, struct slice entries, uint64_t index)
{
    uint64_t sum = segment->sum_before;
    while (entries.size > 0) {
        struct entry_header header;
        struct slice payload;
        size_t size;
        enum entry_err err = entry_decode(entries, &header, &payload, &size);
        ASSERT(err == ENTRY_OK); /* segment_unpack has checked it */
        if (header.pos.index > index)
            break;
        sum = checksum(slice_of(entries.data, size), sum);
        entries = slice_of(entries.data + size, entries.size - size);
    }
    return sum;
}

bool segment_goes_on(const struct segment *segment, struct slice entries, uint64_t index,
                     uint64_t sum)
{
    if (segment->first_index > index + 1)
        return false;
    return (segment->first_index == index + 1 && segment->sum_before == 0) ||
           sum_at(segment, entries, index) == sum;
}

bool segment_continues(const struct segment *segment, const struct segment *before)
{
    return segment->first_index == before->last.index + 1 && segment->sum_before == before->sum;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

void segment_join(struct segment *before, const struct segment *segment)
{
    ASSERT(segment_continues(segment, before));
    before->last = segment->last;
    before->may_be_uncommitted |= segment->may_be_uncommitted;
    before->revision = segment->revision;
    before->wall_min_ms = smaller(before->wall_min_ms, segment->wall_min_ms);
    before->wall_max_ms = larger(before->wall_max_ms, segment->wall_max_ms);
    before->sum = segment->sum;
    before->state_hash = segment->state_hash;
    before->entry_bytes += segment->entry_bytes;
}

static uint64_t wall_of(const struct raft_entry *entry)
{
    struct entry_header header;
    struct slice payload;
    size_t size;
    enum entry_err err = entry_decode(entry->bytes, &header, &payload, &size);
    ASSERT(err == ENTRY_OK); /* it was verified before it was applied */
    return header.wall_ms;
}

static void segment_fill(struct segment *segment, const struct raft_entry *entries, size_t count)
{
    segment->first_index = entries[0].pos.index;
    segment->last = entries[count - 1].pos;
    ASSERT(segment->last.index - segment->first_index == count - 1);
    segment->sum = segment_sum(segment->sum_before, entries, count);
    segment->wall_min_ms = UINT64_MAX;
    segment->wall_max_ms = 0;
    segment->entry_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t wall_ms = wall_of(&entries[i]);
        segment->wall_min_ms = smaller(segment->wall_min_ms, wall_ms);
        segment->wall_max_ms = larger(segment->wall_max_ms, wall_ms);
        segment->entry_bytes += entries[i].bytes.size;
    }
}

static Holdfastpb__ArchiveSegment head_of(const struct segment *segment)
{
    Holdfastpb__ArchiveSegment m = HOLDFASTPB__ARCHIVE_SEGMENT__INIT;
    m.cluster_id = segment->line.cluster_id;
    m.line = (char *)(uintptr_t)segment->line.name; /* packing only reads it */
    m.first_index = segment->first_index;
    m.last_index = segment->last.index;
    m.last_term = segment->last.term;
    m.may_be_uncommitted = segment->may_be_uncommitted;
    m.revision_before = segment->revision_before;
    m.revision = segment->revision;
    m.wall_min_ms = segment->wall_min_ms;
    m.wall_max_ms = segment->wall_max_ms;
    m.sum_before = segment->sum_before;
    m.sum = segment->sum;
    m.state_hash = segment->state_hash;
    m.entry_bytes = segment->entry_bytes;
    return m;
}

bool segment_pack(const struct backup_keys *keys, struct segment *segment,
                  const struct raft_entry *entries, size_t count, uint8_t **ret_bytes,
                  size_t *ret_size)
{
    ASSERT(count > 0);
    segment_fill(segment, entries, count);
    Holdfastpb__ArchiveSegment m = head_of(segment);
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_SEGMENT;
    head.segment = &m;
    struct slice *parts = calloc(count, sizeof *parts);
    if (parts == NULL)
        return false;
    for (size_t i = 0; i < count; i++)
        parts[i] = entries[i].bytes;
    bool ok = object_pack(keys, &head, parts, count, ret_bytes, ret_size);
    free(parts);
    return ok;
}

/* ---- reading ---- */

static enum sealed_err head_read(const Holdfastpb__ArchiveSegment *m, struct segment *ret_segment)
{
    *ret_segment = (struct segment){
        .first_index = m->first_index,
        .may_be_uncommitted = m->may_be_uncommitted,
        .last = { .term = m->last_term, .index = m->last_index },
        .revision_before = m->revision_before,
        .revision = m->revision,
        .wall_min_ms = m->wall_min_ms,
        .wall_max_ms = m->wall_max_ms,
        .sum_before = m->sum_before,
        .sum = m->sum,
        .state_hash = m->state_hash,
        .entry_bytes = m->entry_bytes,
    };
    bool is_whole = m->first_index > 0 && m->last_index >= m->first_index &&
                    place_line_of(m->cluster_id, m->line, &ret_segment->line);
    return is_whole ? SEALED_OK : SEALED_E_DAMAGED;
}

enum sealed_err segment_head(const struct backup_keys *keys, struct slice first_bytes,
                             struct segment *ret_segment)
{
    Holdfastpb__ArchiveObject *head;
    enum sealed_err err =
        object_head(keys, first_bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_SEGMENT, &head);
    if (err != SEALED_OK)
        return err;
    err = head_read(head->segment, ret_segment);
    object_head_free(head);
    return err;
}

/* Whether the content is the entries that the head promises. */
static enum sealed_err entries_check(const struct segment *segment, struct slice content)
{
    uint64_t index = segment->first_index;
    uint64_t sum = segment->sum_before;
    struct raft_pos last = { 0 };
    while (content.size > 0) {
        struct entry_header header;
        struct slice payload;
        size_t size;
        enum entry_err err = entry_decode(content, &header, &payload, &size);
        if (err == ENTRY_E_VERSION || err == ENTRY_E_TYPE)
            return SEALED_E_VERSION;
        if (err != ENTRY_OK || header.pos.index != index++)
            return SEALED_E_DAMAGED;
        sum = checksum(slice_of(content.data, size), sum);
        content = slice_of(content.data + size, content.size - size);
        last = header.pos;
    }
    return last.index == segment->last.index && last.term == segment->last.term &&
                   sum == segment->sum
               ? SEALED_OK
               : SEALED_E_DAMAGED;
}

enum sealed_err segment_unpack(const struct backup_keys *keys, struct slice bytes,
                               uint64_t size_max, struct segment *ret_segment,
                               uint8_t **ret_entries, size_t *ret_size)
{
    Holdfastpb__ArchiveObject *head;
    enum sealed_err err = object_unpack(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_SEGMENT,
                                        size_max, &head, ret_entries, ret_size);
    if (err != SEALED_OK)
        return err;
    err = head_read(head->segment, ret_segment);
    object_head_free(head);
    if (err == SEALED_OK)
        err = entries_check(ret_segment, slice_of(*ret_entries, *ret_size));
    if (err != SEALED_OK)
        free(*ret_entries);
    return err;
}
