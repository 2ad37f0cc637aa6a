/* The cleartext headers of encrypted objects must not reveal anything that could confirm a guessed
 * value. */
#include "backup/format/private.h"

#include <criterion/criterion.h>
#include <stdlib.h>

#include "backup/format/base.h"
#include "backup/format/segment.h"
#include "backup/format/timeline.h"
#include "base/bytes.h"
#include "proto/entry.h"

#define HASH UINT64_C(0x1122334455667788)
#define TIMELINE_ID                        \
    {                                      \
        0xabc, "20261221T040102Z-00000001" \
    }

static struct backup_keys members, recovery, outsider;

static void setup(void)
{
    cr_assert(age_identity_make(&recovery.identities[0]));
    cr_assert(age_identity_make(&outsider.identities[0]));
    cr_assert(age_identity_recipient(&recovery.identities[0], &members.recipients[0]));
    cr_assert(signing_key_make(&members.signing_key));
    cr_assert(signing_key_signer(&members.signing_key, &recovery.signers[0]));
    recovery.identity_count = outsider.identity_count = 1;
    members.recipient_count = recovery.signer_count = 1;
    members.can_sign = true;
}

TestSuite(private, .init = setup);

/* The caller frees the result. */
static uint8_t *clear_header(struct slice object, size_t *ret_size)
{
    uint8_t *header;
    cr_assert_eq(container_header_read(object, NULL, 0, &header, ret_size), CONTAINER_OK);
    return header;
}

static void expect_hash_hidden(struct slice object)
{
    uint8_t hash[8];
    size_t size;
    uint8_t *header = clear_header(object, &size);
    put_le64(hash, HASH);
    cr_expect_null(memmem(header, size, hash, sizeof hash));
    free(header);
}

/* The caller frees the result. */
static uint8_t *segment_of(const char pin[4], uint64_t request_id, uint64_t hash, size_t *ret_size)
{
    uint8_t bytes[128], *object;
    struct entry_header header = {
        .type = RAFT_ENTRY_COMMAND, .pos = { 1, 7 }, .request_id = request_id, .payload_bytes = 4
    };
    memcpy(bytes + entry_payload_offset(&header), pin, 4);
    entry_finalize(bytes, &header);
    const struct raft_entry entry = { .pos = header.pos,
                                      .type = header.type,
                                      .bytes = slice_of(bytes, entry_size_bytes(&header)) };
    struct segment segment = { .timeline = TIMELINE_ID,
                               .state_hash_before = hash - 1,
                               .state_hash = hash };
    cr_assert(segment_pack(&members, &segment, &entry, 1, &object, ret_size));
    return object;
}

Test(private, a_segment_header_depends_on_the_history_but_not_on_values)
{
    size_t sizes[3];
    uint8_t *objects[3] = { segment_of("1234", 5, HASH, &sizes[0]),
                            segment_of("9876", 5, ~HASH, &sizes[1]),
                            segment_of("1234", 6, HASH, &sizes[2]) };
    struct slice headers[3];
    for (size_t i = 0; i < 3; i++)
        headers[i].data = clear_header(slice_of(objects[i], sizes[i]), &headers[i].size);
    cr_expect(slice_equal(headers[0], headers[1]));
    cr_expect_not(slice_equal(headers[0], headers[2]));
    for (size_t i = 0; i < 3; i++) {
        free((void *)(uintptr_t)headers[i].data);
        free(objects[i]);
    }
}

Test(private, a_recipient_reads_the_state_hashes_of_a_segment)
{
    struct segment read;
    size_t size, entry_bytes;
    uint8_t *entries, *object = segment_of("1234", 5, HASH, &size);
    cr_assert_eq(segment_unpack(&recovery, slice_of(object, size), OBJECT_CONTENT_BYTES_MAX, &read,
                                &entries, &entry_bytes),
                 CONTAINER_OK);
    cr_expect_eq(read.state_hash_before, HASH - 1);
    cr_expect_eq(read.state_hash, HASH);
    cr_expect_eq(entry_bytes, read.entry_bytes);
    free(entries);
    free(object);
}

Test(private, only_a_recipient_reads_the_hashes_of_manifests_and_timeline_records)
{
    const struct backup_keys *readers[] = { &recovery, &members, &outsider, NULL };
    struct timeline_record timeline = { .id = TIMELINE_ID, .parent_hash = HASH };
    struct base base = {
        .timeline = TIMELINE_ID, .file_count = 1, .pos = { 1, 7 }, .revision = 1, .state_hash = HASH
    };
    uint8_t *record, *manifest;
    size_t record_bytes, manifest_bytes;
    cr_assert(timeline_pack(&members, &timeline, &record, &record_bytes));
    cr_assert(base_manifest_pack(&members, &base, &manifest, &manifest_bytes));
    expect_hash_hidden(slice_of(record, record_bytes));
    expect_hash_hidden(slice_of(manifest, manifest_bytes));
    for (size_t i = 0; i < 4; i++) {
        cr_assert_eq(timeline_unpack(readers[i], slice_of(record, record_bytes), &timeline),
                     CONTAINER_OK);
        cr_assert_eq(base_manifest_unpack(readers[i], slice_of(manifest, manifest_bytes), &base),
                     CONTAINER_OK);
        cr_expect_eq(timeline.parent_hash, readers[i] == &recovery ? HASH : 0);
        cr_expect_eq(base.state_hash, timeline.parent_hash);
    }
    free(record);
    free(manifest);
}

Test(private, a_damaged_field_is_rejected)
{
    ProtobufCBinaryData field;
    uint8_t plain[8];
    cr_assert(private_hash_pack(&members, HASH, &field));
    for (size_t i = 0; i < field.len; i++) {
        const ProtobufCBinaryData cut = { .len = i, .data = field.data };
        if (i != sizeof plain) /* that size denotes an unencrypted field */
            cr_assert_neq(private_unpack(&recovery, cut, plain, sizeof plain), CONTAINER_OK, "%zu",
                          i);
        field.data[i] ^= 4;
        cr_assert_neq(private_unpack(&recovery, field, plain, sizeof plain), CONTAINER_OK, "%zu",
                      i);
        field.data[i] ^= 4;
    }
    free(field.data);
}
