#include "backup/format/segment.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/number.h"
#include "proto/entry.h"

enum { TRAILER_AT_HASH_BEFORE = 0, TRAILER_AT_HASH = 8, TRAILER_BYTES = 16 };

/* ---- writing ---- */

static struct entry_header header_of(const struct raft_entry *entry)
{
    struct entry_header header;
    struct slice payload;
    size_t size;
    enum entry_err err = entry_decode(entry->bytes, &header, &payload, &size);
    ASSERT(err == ENTRY_OK); /* it was verified before it was applied */
    return header;
}

static uint64_t sum_extend(uint64_t sum, const struct entry_header *header)
{
    uint8_t identity[32];
    put_le64(identity, header->pos.index);
    put_le64(identity + 8, header->pos.term);
    put_le64(identity + 16, header->request_id);
    put_le64(identity + 24, header->wall_ms);
    return checksum(slice_of(identity, sizeof identity), sum);
}

uint64_t segment_checksum(uint64_t sum, const struct raft_entry *entries, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct entry_header header = header_of(&entries[i]);
        sum = sum_extend(sum, &header);
    }
    return sum;
}

/* Returns the checksum up to `index`, or prev_checksum if that precedes the segment. */
static uint64_t sum_at(const struct segment *segment, struct slice entries, uint64_t index)
{
    uint64_t sum = segment->prev_checksum;
    while (entries.size > 0) {
        struct entry_header header;
        struct slice payload;
        size_t size;
        enum entry_err err = entry_decode(entries, &header, &payload, &size);
        ASSERT(err == ENTRY_OK); /* segment_unpack has checked it */
        if (header.pos.index > index)
            break;
        sum = sum_extend(sum, &header);
        entries = slice_of(entries.data + size, entries.size - size);
    }
    return sum;
}

bool segment_extends(const struct segment *segment, struct slice entries, uint64_t index,
                     uint64_t sum)
{
    if (segment->first_index > index + 1)
        return false;
    return (segment->first_index == index + 1 && segment->prev_checksum == 0) ||
           sum_at(segment, entries, index) == sum;
}

bool segment_continues(const struct segment *segment, const struct segment *before)
{
    return segment->first_index == before->last.index + 1 &&
           segment->prev_checksum == before->checksum;
}

void segment_join(struct segment *before, const struct segment *segment)
{
    ASSERT(segment_continues(segment, before));
    before->last = segment->last;
    before->is_tail |= segment->is_tail;
    before->revision = segment->revision;
    before->wall_min_ms = min_u64(before->wall_min_ms, segment->wall_min_ms);
    before->wall_max_ms = max_u64(before->wall_max_ms, segment->wall_max_ms);
    before->checksum = segment->checksum;
    before->state_hash = segment->state_hash;
    before->entry_bytes += segment->entry_bytes;
}

static void segment_fill(struct segment *segment, const struct raft_entry *entries, size_t count)
{
    segment->first_index = entries[0].pos.index;
    segment->last = entries[count - 1].pos;
    ASSERT(segment->last.index - segment->first_index == count - 1);
    segment->checksum = segment->prev_checksum;
    segment->wall_min_ms = UINT64_MAX;
    segment->wall_max_ms = 0;
    segment->entry_bytes = 0;
    for (size_t i = 0; i < count; i++) {
        struct entry_header header = header_of(&entries[i]);
        segment->checksum = sum_extend(segment->checksum, &header);
        segment->wall_min_ms = min_u64(segment->wall_min_ms, header.wall_ms);
        segment->wall_max_ms = max_u64(segment->wall_max_ms, header.wall_ms);
        segment->entry_bytes += entries[i].bytes.size;
    }
}

static Holdfastpb__ArchiveSegment message_of(const struct segment *segment)
{
    Holdfastpb__ArchiveSegment m = HOLDFASTPB__ARCHIVE_SEGMENT__INIT;
    m.cluster_id = segment->timeline.cluster_id;
    m.timeline = (char *)(uintptr_t)segment->timeline.name; /* packing only reads it */
    m.first_index = segment->first_index;
    m.last_index = segment->last.index;
    m.last_term = segment->last.term;
    m.is_tail = segment->is_tail;
    m.revision_before = segment->revision_before;
    m.revision = segment->revision;
    m.wall_min_ms = segment->wall_min_ms;
    m.wall_max_ms = segment->wall_max_ms;
    m.prev_checksum = segment->prev_checksum;
    m.checksum = segment->checksum;
    m.entry_bytes = segment->entry_bytes;
    return m;
}

bool segment_pack(const struct backup_keys *keys, struct segment *segment,
                  const struct raft_entry *entries, size_t count, uint8_t **ret_bytes,
                  size_t *ret_size)
{
    ASSERT(count > 0);
    segment_fill(segment, entries, count);
    Holdfastpb__ArchiveSegment m = message_of(segment);
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_SEGMENT;
    head.segment = &m;
    struct slice *parts = calloc(count + 1, sizeof *parts);
    if (parts == NULL)
        return false;
    for (size_t i = 0; i < count; i++)
        parts[i] = entries[i].bytes;
    uint8_t trailer[TRAILER_BYTES];
    put_le64(trailer + TRAILER_AT_HASH_BEFORE, segment->state_hash_before);
    put_le64(trailer + TRAILER_AT_HASH, segment->state_hash);
    parts[count] = slice_of(trailer, sizeof trailer);
    bool ok = object_pack(keys, &head, parts, count + 1, ret_bytes, ret_size);
    free(parts);
    return ok;
}

/* ---- reading ---- */

static enum container_err header_parse(const Holdfastpb__ArchiveSegment *m,
                                       struct segment *ret_segment)
{
    *ret_segment = (struct segment){
        .first_index = m->first_index,
        .is_tail = m->is_tail,
        .last = { .term = m->last_term, .index = m->last_index },
        .revision_before = m->revision_before,
        .revision = m->revision,
        .wall_min_ms = m->wall_min_ms,
        .wall_max_ms = m->wall_max_ms,
        .prev_checksum = m->prev_checksum,
        .checksum = m->checksum,
        .entry_bytes = m->entry_bytes,
    };
    bool is_valid = m->first_index > 0 && m->last_index >= m->first_index &&
                    timeline_id_of(m->cluster_id, m->timeline, &ret_segment->timeline);
    return is_valid ? CONTAINER_OK : CONTAINER_E_DAMAGED;
}

enum container_err segment_peek(const struct backup_keys *keys, struct slice prefix,
                                struct segment *ret_segment)
{
    Holdfastpb__ArchiveObject *head;
    enum container_err err =
        object_header(keys, prefix, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_SEGMENT, &head);
    if (err != CONTAINER_OK)
        return err;
    err = header_parse(head->segment, ret_segment);
    object_header_free(head);
    return err;
}

/* Checks that the content matches the header. */
static enum container_err entries_check(const struct segment *segment, struct slice content)
{
    uint64_t index = segment->first_index;
    uint64_t sum = segment->prev_checksum;
    struct raft_pos last = { 0 };
    while (content.size > 0) {
        struct entry_header header;
        struct slice payload;
        size_t size;
        enum entry_err err = entry_decode(content, &header, &payload, &size);
        if (err == ENTRY_E_VERSION || err == ENTRY_E_TYPE)
            return CONTAINER_E_VERSION;
        if (err != ENTRY_OK || header.pos.index != index++)
            return CONTAINER_E_DAMAGED;
        sum = sum_extend(sum, &header);
        content = slice_of(content.data + size, content.size - size);
        last = header.pos;
    }
    return last.index == segment->last.index && last.term == segment->last.term &&
                   sum == segment->checksum
               ? CONTAINER_OK
               : CONTAINER_E_DAMAGED;
}

/* Reads the trailer, and subtracts it from *size. */
static enum container_err trailer_strip(struct segment *segment, const uint8_t *content,
                                        size_t *size)
{
    if (*size < TRAILER_BYTES)
        return CONTAINER_E_DAMAGED;
    *size -= TRAILER_BYTES;
    segment->state_hash_before = get_le64(content + *size + TRAILER_AT_HASH_BEFORE);
    segment->state_hash = get_le64(content + *size + TRAILER_AT_HASH);
    return CONTAINER_OK;
}

enum container_err segment_unpack(const struct backup_keys *keys, struct slice bytes,
                                  uint64_t size_max, struct segment *ret_segment,
                                  uint8_t **ret_entries, size_t *ret_size)
{
    Holdfastpb__ArchiveObject *head;
    enum container_err err = object_unpack(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_SEGMENT,
                                           size_max + TRAILER_BYTES, &head, ret_entries, ret_size);
    if (err != CONTAINER_OK)
        return err;
    err = header_parse(head->segment, ret_segment);
    object_header_free(head);
    if (err == CONTAINER_OK)
        err = trailer_strip(ret_segment, *ret_entries, ret_size);
    if (err == CONTAINER_OK)
        err = entries_check(ret_segment, slice_of(*ret_entries, *ret_size));
    if (err != CONTAINER_OK)
        free(*ret_entries);
    return err;
}
