/* open IDENTITY <FILE: decrypts an age file to standard output using server/age.
 *
 * Exits with the enum age_err value, and prints its name to stderr. */
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/age_stream.h"

enum { FILE_BYTES_MAX = 64 << 20 };

static int report_result(enum age_err err)
{
    static const char *const names[] = {
        [AGE_OK] = "AGE_OK",
        [AGE_E_SYNTAX] = "AGE_E_SYNTAX",
        [AGE_E_VERSION] = "AGE_E_VERSION",
        [AGE_E_NO_KEY] = "AGE_E_NO_KEY",
        [AGE_E_MAC] = "AGE_E_MAC",
        [AGE_E_DAMAGED] = "AGE_E_DAMAGED",
        [AGE_E_FAILED] = "AGE_E_FAILED",
    };
    fprintf(stderr, "%s\n", names[err]);
    return (int)err;
}

static enum age_err payload_open(const struct age_payload_key *key, struct slice payload)
{
    static uint8_t plain[AGE_CHUNK_BYTES];
    struct age_stream *stream = age_stream_open(key);
    enum age_err err = stream == NULL ? AGE_E_FAILED : AGE_OK;
    struct age_chunk chunk = { 0 };
    while (err == AGE_OK && !chunk.is_last) {
        size_t size = payload.size < AGE_SEALED_CHUNK_BYTES ? payload.size : AGE_SEALED_CHUNK_BYTES;
        chunk.is_last = size == payload.size;
        err = age_chunk_open(stream, chunk, slice_of(payload.data, size), plain);
        if (err == AGE_OK)
            fwrite(plain, 1, size - AGE_TAG_BYTES, stdout);
        payload = slice_of(payload.data + size, payload.size - size);
        chunk.number++;
    }
    age_stream_close(stream);
    return err;
}

int main(int count, char **arguments)
{
    struct age_identity identities[8];
    size_t identity_count = 0;
    for (int i = 1; i < count && identity_count < sizeof identities / sizeof identities[0]; i++) {
        if (!age_identity_parse(arguments[i], &identities[identity_count++])) {
            fprintf(stderr, "invalid identity: %s\n", arguments[i]);
            return EXIT_FAILURE;
        }
    }
    uint8_t *bytes = malloc(FILE_BYTES_MAX);
    size_t size = bytes == NULL ? 0 : fread(bytes, 1, FILE_BYTES_MAX, stdin);
    size_t header_bytes;
    struct age_payload_key key;
    enum age_err err =
        age_header_open(slice_of(bytes, size), identities, identity_count, &header_bytes, &key);
    if (err == AGE_OK)
        err = payload_open(&key, slice_of(bytes + header_bytes, size - header_bytes));
    free(bytes);
    return report_result(err);
}
