/* Tests segment bundles, which are built without a decryption key and are readable by standard
 * tools. */
#include "backup/format/bundle.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "proto/entry.h"

enum { SEGMENTS = 3, ENTRY_BYTES = 64 };

static struct backup_keys members, recovery;
static uint8_t bytes[SEGMENTS][ENTRY_BYTES];
static struct segment segments[SEGMENTS];
static struct slice objects[SEGMENTS];

/* Creates segments of one entry each, encrypted and signed by a member. */
static void setup(void)
{
    cr_assert(age_identity_make(&recovery.identities[0]));
    recovery.identity_count = members.recipient_count = recovery.signer_count = 1;
    cr_assert(age_identity_recipient(&recovery.identities[0], &members.recipients[0]));
    cr_assert(signing_key_make(&members.signing_key));
    members.can_sign = true;
    cr_assert(signing_key_signer(&members.signing_key, &recovery.signers[0]));
    for (size_t i = 0; i < SEGMENTS; i++) {
        uint8_t *object;
        struct entry_header header = { .type = RAFT_ENTRY_COMMAND, .pos = { 1, 7 + i } };
        entry_finalize(bytes[i], &header);
        struct raft_entry entry = { .pos = header.pos,
                                    .type = header.type,
                                    .bytes = slice_of(bytes[i], entry_size_bytes(&header)) };
        segments[i] = (struct segment){ .timeline = { 0xabc, "20261221T040102Z-00000001" },
                                        .prev_checksum = i > 0 ? segments[i - 1].checksum : 0 };
        cr_assert(segment_pack(&members, &segments[i], &entry, 1, &object, &objects[i].size));
        objects[i].data = object;
    }
}

static void teardown(void)
{
    for (size_t i = 0; i < SEGMENTS; i++)
        free((void *)(uintptr_t)objects[i].data);
}

TestSuite(bundle, .init = setup, .fini = teardown);

/* Bundles the given segments in the given order. */
static struct bundle bundle_of(const size_t *numbers, size_t count)
{
    struct bundle bundle = { .count = 0 };
    for (size_t i = 0; i < count; i++) {
        bundle.all = segments[numbers[i]]; /* bypass the continuity check */
        bundle.count = 0;
        cr_assert(bundle_add(&bundle, &segments[numbers[i]], objects[numbers[i]]));
    }
    cr_assert(bundle_end(&bundle));
    return bundle;
}

static enum container_err unpack(const struct backup_keys *keys, const struct bundle *bundle,
                                 struct segment *ret_all, size_t *ret_size)
{
    uint8_t *entries;
    enum container_err err = bundle_unpack(keys, slice_of(bundle->file.data, bundle->file.size),
                                           ret_all, &entries, ret_size);
    if (err == CONTAINER_OK)
        free(entries);
    return err;
}

Test(bundle, reads_like_one_segment)
{
    struct segment all;
    size_t size;
    struct bundle bundle = bundle_of((const size_t[]){ 0, 1, 2 }, 3);
    cr_assert_eq(unpack(&members, &bundle, &all, &size), CONTAINER_E_NO_KEY);
    cr_assert_eq(unpack(&recovery, &bundle, &all, &size), CONTAINER_OK);
    cr_assert_eq(size, segments[0].entry_bytes * SEGMENTS);
    cr_assert_eq(all.first_index, 7);
    cr_assert_eq(all.last.index, 9);
    cr_assert_eq(all.checksum, segments[2].checksum);
    bundle_done(&bundle);
}

Test(bundle, a_missing_or_foreign_segment_is_detected)
{
    struct segment all;
    size_t size;
    struct bundle bundle = bundle_of((const size_t[]){ 0, 2 }, 2);
    cr_assert_eq(unpack(&recovery, &bundle, &all, &size), CONTAINER_E_DAMAGED);
    bundle_done(&bundle);
    bundle = bundle_of((const size_t[]){ 0, 1 }, 2);
    size_t whole = bundle.file.size;
    for (size_t cut = 0; cut < whole - 2 * 512; cut += 100) { /* excluding the tar trailer */
        bundle.file.size = cut;
        cr_assert_eq(unpack(&recovery, &bundle, &all, &size), CONTAINER_E_DAMAGED, "%zu", cut);
    }
    bundle.file.size = whole;
    cr_assert(signing_key_make(&members.signing_key));
    cr_assert(signing_key_signer(&members.signing_key, &recovery.signers[0]));
    cr_assert_eq(unpack(&recovery, &bundle, &all, &size), CONTAINER_E_SIGNER);
    bundle_done(&bundle);
}

Test(bundle, segments_before_the_damage_can_be_salvaged)
{
    struct segment all;
    uint8_t *entries;
    size_t size;
    struct bundle bundle = bundle_of((const size_t[]){ 0, 1, 2 }, 3);
    size_t part = 512 + (objects[0].size + 511) / 512 * 512; /* including its tar header */
    for (size_t damaged = 0; damaged < SEGMENTS; damaged++) {
        uint8_t *byte = &bundle.file.data[part * damaged + 512 + 300];
        *byte ^= 1;
        struct slice file = slice_of(bundle.file.data, bundle.file.size);
        bool has_some = bundle_salvage(&recovery, file, &all, &entries, &size);
        cr_assert_eq(has_some, damaged > 0);
        if (has_some) {
            cr_assert_eq(all.last.index, 6 + damaged);
            cr_assert_eq(size, segments[0].entry_bytes * damaged);
            free(entries);
        }
        *byte ^= 1;
    }
    bundle_done(&bundle);
}

Test(bundle, is_readable_by_tar)
{
    char path[] = "/tmp/holdfast-hour-XXXXXX", command[128], line[128];
    struct bundle bundle = bundle_of((const size_t[]){ 0, 1 }, 2);
    int fd = mkstemp(path);
    cr_assert_eq(write(fd, bundle.file.data, bundle.file.size), (ssize_t)bundle.file.size);
    close(fd);
    snprintf(command, sizeof command, "tar -tf %s", path);
    FILE *list = popen(command, "r");
    for (int i = 7; i <= 8; i++) {
        cr_assert_not_null(fgets(line, sizeof line, list));
        cr_assert_eq(strtol(line, NULL, 10), i);
        cr_assert_not_null(strstr(line, ".seg\n"));
    }
    cr_assert_eq(pclose(list), 0);
    unlink(path);
    bundle_done(&bundle);
}

Test(bundle, all_segments_must_belong_to_one_timeline)
{
    struct segment all;
    uint8_t *object;
    size_t size;
    const struct raft_entry entry = { .pos = segments[1].last,
                                      .type = RAFT_ENTRY_COMMAND,
                                      .bytes = slice_of(bytes[1], segments[1].entry_bytes) };
    segments[1] = (struct segment){ .timeline = { 0xabc, "20261221T040102Z-00000002" },
                                    .prev_checksum = segments[0].checksum };
    free((void *)(uintptr_t)objects[1].data);
    cr_assert(segment_pack(&members, &segments[1], &entry, 1, &object, &objects[1].size));
    objects[1].data = object;
    struct bundle bundle = bundle_of((const size_t[]){ 0, 1 }, 2);
    cr_assert_eq(unpack(&recovery, &bundle, &all, &size), CONTAINER_E_DAMAGED);
    bundle_done(&bundle);
}
