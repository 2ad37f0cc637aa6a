/* Tests log segments: entries round-trip, and damaged segments are rejected. */
#include "backup/format/segment.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "proto/entry.h"

enum { ENTRIES = 20, FIRST_INDEX = 100 };

static struct raft_entry entries[ENTRIES];
static uint8_t bytes[ENTRIES][256];

static void setup(void)
{
    for (size_t i = 0; i < ENTRIES; i++) {
        struct entry_header header = {
            .type = RAFT_ENTRY_COMMAND,
            .pos = { .term = 3 + i / 10, .index = FIRST_INDEX + i },
            .wall_ms = 5000 - i, /* the next leader's clock is behind */
            .payload_bytes = (uint32_t)(10 + i),
        };
        memset(bytes[i] + entry_payload_offset(&header), (int)i, header.payload_bytes);
        entry_finalize(bytes[i], &header);
        entries[i] = (struct raft_entry){ .pos = header.pos,
                                          .type = header.type,
                                          .bytes = slice_of(bytes[i], entry_size_bytes(&header)) };
    }
}

TestSuite(segment, .init = setup);

static struct segment packed(uint64_t prev_checksum, size_t from, size_t to, uint8_t **ret_bytes,
                             size_t *ret_size)
{
    struct segment segment = { .timeline = { 0xabc, "20261221T040102Z-00000001" },
                               .revision_before = 7,
                               .revision = 25,
                               .prev_checksum = prev_checksum,
                               .state_hash = 99 };
    cr_assert(segment_pack(NULL, &segment, &entries[from], to - from, ret_bytes, ret_size));
    return segment;
}

Test(segment, round_trips_the_entries_and_their_metadata)
{
    uint8_t *object;
    uint8_t *content;
    size_t size;
    size_t content_bytes;
    struct segment read;
    struct segment made = packed(0, 0, ENTRIES, &object, &size);
    cr_assert_eq(segment_unpack(NULL, slice_of(object, size), OBJECT_CONTENT_BYTES_MAX, &read,
                                &content, &content_bytes),
                 CONTAINER_OK);
    cr_assert_eq(read.first_index, FIRST_INDEX);
    cr_assert_eq(read.last.index, FIRST_INDEX + ENTRIES - 1);
    cr_assert_eq(read.last.term, 4);
    cr_assert_eq(read.wall_min_ms, 5000 - ENTRIES + 1);
    cr_assert_eq(read.wall_max_ms, 5000);
    cr_assert_eq(read.checksum, made.checksum);
    cr_assert_str_eq(read.timeline.name, made.timeline.name);
    const uint8_t *at = content;
    for (size_t i = 0; i < ENTRIES; at += entries[i++].bytes.size)
        cr_assert(slice_equal(slice_of(at, entries[i].bytes.size), entries[i].bytes));
    cr_assert_eq((size_t)(at - content), content_bytes);
    free(content);
    free(object);
}

Test(segment, the_checksum_does_not_depend_on_segment_boundaries)
{
    uint8_t *objects[3];
    size_t size;
    struct segment whole = packed(0, 0, ENTRIES, &objects[0], &size);
    struct segment half = packed(0, 0, 9, &objects[1], &size);
    struct segment rest = packed(half.checksum, 9, ENTRIES, &objects[2], &size);
    cr_assert_eq(whole.checksum, rest.checksum);
    cr_assert_eq(whole.checksum, segment_checksum(half.checksum, &entries[9], ENTRIES - 9));
    cr_assert_neq(whole.checksum, half.checksum);
    for (size_t i = 0; i < 3; i++)
        free(objects[i]);
}

/* Covers both bit flips and truncation. */
Test(segment, damage_is_detected)
{
    uint8_t *object;
    uint8_t *content;
    size_t size;
    size_t content_bytes;
    struct segment read;
    packed(0, 0, ENTRIES, &object, &size);
    for (size_t i = 0; i < size; i++) {
        uint8_t *cut = malloc(i + 1); /* a tight allocation, for the sanitizer */
        memcpy(cut, object, i);
        cr_assert_neq(segment_unpack(NULL, slice_of(cut, i), OBJECT_CONTENT_BYTES_MAX, &read,
                                     &content, &content_bytes),
                      CONTAINER_OK, "%zu of %zu bytes", i, size);
        free(cut);
        object[i] ^= 4;
        cr_assert_neq(segment_unpack(NULL, slice_of(object, size), OBJECT_CONTENT_BYTES_MAX, &read,
                                     &content, &content_bytes),
                      CONTAINER_OK, "byte %zu", i);
        object[i] ^= 4;
    }
    free(object);
}
