#include "backup/format/container_format.h"

#include <criterion/criterion.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/format/container_format.h"
#include "base/bytes.h"
#include "base/checksum.h"

/* An in-memory file. */
struct file {
    uint8_t *bytes;
    size_t size;
    size_t capacity;
};

static bool file_write(void *owner, struct slice bytes)
{
    struct file *file = owner;
    if (file->size + bytes.size > file->capacity) {
        file->capacity = 2 * (file->size + bytes.size);
        file->bytes = realloc(file->bytes, file->capacity);
    }
    memcpy(file->bytes + file->size, bytes.data, bytes.size);
    file->size += bytes.size;
    return true;
}

static bool file_read(void *owner, uint64_t offset, uint8_t *to, size_t size)
{
    const struct file *file = owner;
    cr_assert(offset <= file->size && size <= file->size - offset, "the read is within the file");
    memcpy(to, file->bytes + offset, size);
    return true;
}

static struct age_identity identities[2];
static struct age_recipient recipients[2];
static struct signing_key signing_key;
static struct signer signer;

static void setup(void)
{
    for (int i = 0; i < 2; i++)
        cr_assert(age_identity_make(&identities[i]) &&
                  age_identity_recipient(&identities[i], &recipients[i]));
    memcpy(signing_key.secret, "not a secret: it is in this test", sizeof signing_key.secret);
    cr_assert(signing_key_signer(&signing_key, &signer));
}

TestSuite(container, .init = setup, .timeout = 600);

enum form { PLAIN, SIGNED, ENCRYPTED, SIGNED_AND_ENCRYPTED, FORM_COUNT };

static struct file seal(enum form form, const char *header, struct slice content)
{
    struct file file = { 0 };
    struct container_writer *writer;
    const struct container_writer_options options = {
        .header = slice_of_text(header),
        .recipients = recipients,
        .recipient_count = form >= ENCRYPTED ? 2 : 0,
        .signing_key = form % 2 == 1 ? &signing_key : NULL,
        .write = file_write,
        .owner = &file,
    };
    cr_assert_eq(container_writer_open(&writer, &options), CONTAINER_OK);
    cr_assert_eq(container_write(writer, content), CONTAINER_OK);
    cr_assert_eq(container_writer_end(writer), CONTAINER_OK);
    container_writer_close(writer);
    return file;
}

/* Opens the file and reads all of it. */
static enum container_err read_all(const struct file *file, const struct container_keys *keys,
                                   struct slice expected)
{
    const struct container_source source = { .bytes = file->size,
                                             .read = file_read,
                                             .owner = (void *)(uintptr_t)file };
    struct container_reader *reader;
    enum container_err err = container_reader_open(&reader, &source, keys);
    if (err != CONTAINER_OK)
        return err;
    uint8_t *content = malloc(expected.size + 1);
    size_t size = 0;
    err = container_read(reader, 0, content, expected.size + 1, &size);
    if (err == CONTAINER_OK)
        cr_assert(slice_equal(slice_of(content, size), expected));
    free(content);
    container_reader_close(reader);
    return err;
}

static uint8_t *noise(size_t size)
{
    uint8_t *bytes = malloc(size);
    for (size_t i = 0; i < size; i++)
        bytes[i] = (uint8_t)(checksum_u64(i / 3, 7) >> 8);
    return bytes;
}

Test(container, slow_every_form_and_size_round_trips)
{
    static const size_t sizes[] = {
        0, 1, 65536, CONTAINER_FRAME_BYTES, CONTAINER_FRAME_BYTES + 1, 3 * CONTAINER_FRAME_BYTES - 1
    };
    const struct container_keys keys = { identities, 2, &signer, 0, 0 };
    uint8_t *bytes = noise(3 * CONTAINER_FRAME_BYTES);
    for (enum form form = PLAIN; form < FORM_COUNT; form++) {
        for (size_t i = 0; i < sizeof sizes / sizeof sizes[0]; i++) {
            struct slice content = slice_of(bytes, sizes[i]);
            struct file file = seal(form, "header", content);
            cr_assert_eq(read_all(&file, &keys, content), CONTAINER_OK, "form %d, %zu bytes", form,
                         sizes[i]);
            free(file.bytes);
        }
    }
    free(bytes);
}

Test(container, the_content_can_be_read_at_any_offset)
{
    static const struct {
        uint64_t offset;
        size_t size, expected;
    } rows[] = { { CONTAINER_FRAME_BYTES - 1, 2, 2 },
                 { 5, CONTAINER_FRAME_BYTES, CONTAINER_FRAME_BYTES },
                 { 2 * CONTAINER_FRAME_BYTES, 100, 10 },
                 { 2 * CONTAINER_FRAME_BYTES + 10, 1, 0 },
                 { 0, 3, 3 } };
    size_t size = 2 * CONTAINER_FRAME_BYTES + 10;
    uint8_t *bytes = noise(size), *to = malloc(size);
    struct file file = seal(SIGNED_AND_ENCRYPTED, "", slice_of(bytes, size));
    const struct container_source source = { file.size, file_read, &file };
    const struct container_keys keys = { identities, 1, &signer, 1, 0 };
    struct container_reader *reader;
    cr_assert_eq(container_reader_open(&reader, &source, &keys), CONTAINER_OK);
    cr_assert_eq(container_content_bytes(reader), size);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        size_t got;
        cr_assert_eq(container_read(reader, rows[i].offset, to, rows[i].size, &got), CONTAINER_OK);
        cr_assert(
            slice_equal(slice_of(to, got), slice_of(bytes + rows[i].offset, rows[i].expected)));
    }
    container_reader_close(reader);
    free(file.bytes);
    free(bytes);
    free(to);
}

Test(container, the_header_needs_no_key)
{
    for (enum form form = PLAIN; form < FORM_COUNT; form++) {
        struct file file = seal(form, "first index 7", slice_of_text("content"));
        uint8_t *header;
        size_t size;
        bool is_signed = form % 2 == 1;
        struct slice first = slice_of(file.bytes, file.size);
        cr_assert_eq(container_header_read(first, &signer, 0, &header, &size), CONTAINER_OK);
        cr_assert(slice_equal(slice_of(header, size), slice_of_text("first index 7")));
        free(header);
        cr_assert_eq(container_header_read(first, &signer, 1, &header, &size),
                     is_signed ? CONTAINER_OK : CONTAINER_E_UNSIGNED);
        if (is_signed)
            free(header);
        free(file.bytes);
    }
}

Test(container, the_largest_header_and_all_recipients_fit_in_the_prefix)
{
    static uint8_t header[CONTAINER_HEADER_BYTES_MAX];
    struct age_recipient many[CONTAINER_RECIPIENTS_MAX];
    for (size_t i = 0; i < CONTAINER_RECIPIENTS_MAX; i++)
        many[i] = recipients[0];
    struct file file = { 0 };
    struct container_writer *writer;
    const struct container_writer_options options = {
        .header = slice_of(header, sizeof header),
        .recipients = many,
        .recipient_count = CONTAINER_RECIPIENTS_MAX,
        .write = file_write,
        .owner = &file,
    };
    cr_assert_eq(container_writer_open(&writer, &options), CONTAINER_OK);
    cr_assert_eq(container_writer_end(writer), CONTAINER_OK);
    container_writer_close(writer);
    uint8_t *read;
    size_t size = file.size < CONTAINER_PREFIX_BYTES ? file.size : CONTAINER_PREFIX_BYTES;
    cr_assert_eq(container_header_read(slice_of(file.bytes, size), NULL, 0, &read, &size),
                 CONTAINER_OK);
    free(read);
    free(file.bytes);
}

Test(container, only_the_right_keys_open_a_file)
{
    const struct signer other = { .key = "another signer" };
    const struct container_keys no_keys = { 0 }, other_signer = { identities, 1, &other, 1, 0 };
    struct slice content = slice_of_text("content");
    struct file file = seal(SIGNED_AND_ENCRYPTED, "", content);
    cr_assert_eq(read_all(&file, &no_keys, content), CONTAINER_E_NO_KEY);
    cr_assert_eq(read_all(&file, &other_signer, content), CONTAINER_E_SIGNER);
    free(file.bytes);
}

static const struct container_keys all_keys = { identities, 2, NULL, 0, 0 };

/* Flips every bit of an unencrypted file. For an encrypted one, whose header has its own test,
 * about one bit per byte is enough. */
/* Unlike a bit flip, a forger also corrects the checksum and the hash. */
Test(container, a_forged_header_is_rejected)
{
    const struct slice content = slice_of_text("content");
    const struct container_keys keys = { .signers = &signer, .signer_count = 1 };
    struct file file = seal(SIGNED, "header", content);
    uint8_t hashed[CONTAINER_PREAMBLE_BYTES + 6 + CONTAINER_ENTRY_BYTES], *header;
    uint8_t *end = file.bytes + file.size - CONTAINER_INDEX_END_BYTES;
    size_t preamble_bytes = sizeof hashed - CONTAINER_ENTRY_BYTES, size;
    for (int flips = 1; flips <= 2; flips++) { /* the second restores the original */
        const enum container_err expected = flips == 1 ? CONTAINER_E_DAMAGED : CONTAINER_OK;
        file.bytes[CONTAINER_PREAMBLE_BYTES] ^= 1;
        put_le64(file.bytes + 8, checksum(slice_of(file.bytes + 16, preamble_bytes - 16), 0));
        memcpy(hashed, file.bytes, preamble_bytes);
        memcpy(hashed + preamble_bytes, end - CONTAINER_ENTRY_BYTES, CONTAINER_ENTRY_BYTES);
        cr_assert(EVP_Digest(hashed, sizeof hashed, end, NULL, EVP_sha256(), NULL));
        cr_assert_eq(read_all(&file, &keys, content), expected);
        cr_assert_eq(
            container_header_read(slice_of(file.bytes, file.size), &signer, 1, &header, &size),
            expected);
    }
    free(header);
    free(file.bytes);
}

Test(container, slow_every_bit_flip_is_rejected)
{
    struct slice content = slice_of_text("a content, a content, a content");
    for (enum form form = PLAIN; form < FORM_COUNT; form++) {
        struct file file = seal(form, "header", content);
        for (size_t bit = 0; bit < file.size * 8; bit += form < ENCRYPTED ? 1 : 9) {
            file.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
            cr_assert_neq(read_all(&file, &all_keys, content), CONTAINER_OK, "form %d, bit %zu",
                          form, bit);
            file.bytes[bit / 8] ^= (uint8_t)(1 << bit % 8);
        }
        cr_assert_eq(read_all(&file, &all_keys, content), CONTAINER_OK);
        free(file.bytes);
    }
}

static bool buffer_write(void *owner, struct slice bytes)
{
    return buffer_add(owner, bytes);
}

Test(container, a_signed_ciphertext_is_verified_without_a_key)
{
    enum { MAC_CHARS = 43 };
    struct slice content = slice_of_text("content");
    struct buffer b = buffer_growable(BUFFER_UNCAPPED);
    struct container_writer *writer;
    const struct container_writer_options options = { .header = content,
                                                      .recipients = recipients,
                                                      .recipient_count = 1,
                                                      .signing_key = &signing_key,
                                                      .write = buffer_write,
                                                      .owner = &b };
    cr_assert_eq(container_writer_open(&writer, &options), CONTAINER_OK);
    cr_assert_eq(container_write(writer, content), CONTAINER_OK);
    cr_assert_eq(container_writer_end(writer), CONTAINER_OK);
    cr_assert_eq(container_authenticate(buffer_slice(&b)), CONTAINER_E_NO_KEY);
    cr_assert_eq(container_writer_sign_ciphertext(writer, &b), CONTAINER_OK);
    container_writer_close(writer);
    cr_assert_eq(container_authenticate(buffer_slice(&b)), CONTAINER_OK);
    const struct file file = { .bytes = b.data, .size = b.size };
    cr_assert_eq(read_all(&file, &all_keys, content), CONTAINER_OK);
    size_t mac_at = (size_t)((uint8_t *)memmem(b.data, b.size, "\n--- ", 5) - b.data) + 5;
    for (size_t i = 0; i < b.size; i++) {
        cr_assert_neq(container_authenticate(slice_of(b.data, i)), CONTAINER_OK, "%zu bytes", i);
        b.data[i] ^= 1;
        if (i < mac_at || i >= mac_at + MAC_CHARS)
            cr_assert_neq(container_authenticate(buffer_slice(&b)), CONTAINER_OK, "byte %zu", i);
        b.data[i] ^= 1;
    }
    buffer_done(&b);
}

Test(container, slow_truncated_and_extended_files_are_rejected)
{
    size_t size = 2 * CONTAINER_FRAME_BYTES;
    uint8_t *bytes = noise(size);
    struct slice contents[] = { slice_of_text("short"), slice_of(bytes, size) };
    for (enum form form = PLAIN; form < FORM_COUNT; form++) {
        for (size_t i = 0; i < 2; i++) {
            struct file file = seal(form, "header", contents[i]);
            size_t whole = file.size, step = 1 + whole / 997;
            for (file.size = 0; file.size < whole; file.size += step)
                cr_assert_neq(read_all(&file, &all_keys, contents[i]), CONTAINER_OK, "%zu of %zu",
                              file.size, whole);
            file.size = whole;
            file_write(&file, slice_of("", 1));
            cr_assert_neq(read_all(&file, &all_keys, contents[i]), CONTAINER_OK);
            free(file.bytes);
        }
    }
    free(bytes);
}

Test(container, another_format_is_reported_as_a_version_error)
{
    struct file file = seal(PLAIN, "", slice_of_text("x"));
    for (uint8_t format = 2; format <= 4; format += 2) {
        file.bytes[24] = format;
        put_le64(file.bytes + 8,
                 checksum(slice_of(file.bytes + 16, CONTAINER_PREAMBLE_BYTES - 16), 0));
        cr_assert_eq(read_all(&file, &all_keys, slice_of_text("x")),
                     format == 2 ? CONTAINER_E_OLDER : CONTAINER_E_VERSION);
    }
    free(file.bytes);
}

/* Any change to these bytes requires incrementing CONTAINER_FORMAT. */
static const char golden[] =
    "502a4d187c000000a83c8c02fc5633c248465345414c4544030000000400000066c613620d23d11b4dec9878"
    "bf95d03925b4f2f4de608e2a650c1660ba2e420727cb4f50bc584bb2041ca1ca7b6d572c380f1f17427fc761"
    "51929135b57b55642e9087dc4bbe0789be9adb54548498d30a864d5c529f66295b1d111964d8d40168656164"
    "28b52ffd2407390000636f6e74656e74fca9c531502a4d189000000014000000070000005df4774077ff2875"
    "4366f9d7611ed98624aa5fcfa411bc74a67413c6475c527bce4e68a78a189e3b9a17d33183391a07befa7acb"
    "0ad0a8ad6cbba5b1c71f5e754276807e125b73fbdf947829bf72b926eeeec9a08e342b582025e435a6131585"
    "97c649514c3a036cdb4218ff989c6dff64c18fc22acd1d5f975eab5a37bd350f010000004846494e";

Test(container, golden_bytes)
{
    struct file file = seal(SIGNED, "head", slice_of_text("content"));
    char *text = calloc(1, 2 * file.size + 1);
    for (size_t i = 0; i < file.size; i++)
        snprintf(text + 2 * i, 3, "%02x", file.bytes[i]);
    cr_assert_str_eq(text, golden);
    free(text);
    free(file.bytes);
}

static bool fails(void *owner, struct slice bytes)
{
    size_t *left = owner;
    (void)bytes;
    return (*left)-- > 0;
}

Test(container, a_failed_write_fails_the_writer)
{
    for (size_t writes = 0;; writes++) {
        size_t left = writes;
        struct container_writer *writer = NULL;
        const struct container_writer_options options = {
            .recipients = recipients, .recipient_count = 1, .write = fails, .owner = &left
        };
        enum container_err err = container_writer_open(&writer, &options);
        if (err == CONTAINER_OK)
            err = container_writer_end(writer);
        container_writer_close(writer);
        if (err == CONTAINER_OK)
            break;
        cr_assert_eq(err, CONTAINER_E_ACCESS);
        cr_assert_lt(writes, 10);
    }
}

/* The data can be recovered without Holdfast. */
Test(container, is_readable_by_age_and_zstd)
{
    char directory[] = "/tmp/holdfast-file-XXXXXX", path[64], command[256];
    char key[AGE_IDENTITY_TEXT_BYTES];
    size_t size = CONTAINER_FRAME_BYTES + 5;
    uint8_t *bytes = noise(size), *got = malloc(size + 1);
    cr_assert_not_null(mkdtemp(directory));
    for (enum form form = PLAIN; form < FORM_COUNT; form++) {
        struct file file = seal(form, "header", slice_of(bytes, size));
        snprintf(path, sizeof path, "%s/file", directory);
        FILE *out = fopen(path, "w");
        fwrite(file.bytes, 1, file.size, out);
        fclose(out);
        snprintf(path, sizeof path, "%s/key", directory);
        out = fopen(path, "w");
        age_identity_format(&identities[1], key);
        fprintf(out, "%s\n", key);
        fclose(out);
        snprintf(command, sizeof command,
                 form >= ENCRYPTED ? "cd %s && age -d -i key file | zstd -d"
                                   : "cd %s && zstd -dc <file",
                 directory);
        FILE *in = popen(command, "r");
        cr_assert_eq(fread(got, 1, size + 1, in), size, "form %d", form);
        cr_assert_eq(pclose(in), 0);
        cr_assert_arr_eq(got, bytes, size);
        free(file.bytes);
    }
    snprintf(command, sizeof command, "rm -r %s", directory);
    cr_assert_eq(system(command), 0);
    free(bytes);
    free(got);
}
