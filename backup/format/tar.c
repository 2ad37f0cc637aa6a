#include "backup/format/tar.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"

/* Offsets in a header. Numbers are stored as octal text. */
enum {
    AT_MODE = 100,
    AT_SIZE = 124,
    AT_TIME = 136,
    AT_SUM = 148,
    AT_KIND = 156,
    AT_MAGIC = 257,
    NUMBER_BYTES = 12,
    SUM_BYTES = 8,
};

static const char magic[] = "ustar\00000"; /* with the version */

static const uint8_t zeros[2 * TAR_BLOCK_BYTES];

/* Sums all bytes of a header, treating the checksum field as spaces. */
static unsigned sum_of(const uint8_t header[TAR_BLOCK_BYTES])
{
    unsigned sum = 0;
    for (size_t i = 0; i < TAR_BLOCK_BYTES; i++)
        sum += i >= AT_SUM && i < AT_SUM + SUM_BYTES ? ' ' : header[i];
    return sum;
}

static size_t padding_of(size_t size)
{
    return (TAR_BLOCK_BYTES - size % TAR_BLOCK_BYTES) % TAR_BLOCK_BYTES;
}

bool tar_add(struct buffer *archive, const char *name, struct slice content)
{
    char header[TAR_BLOCK_BYTES] = { 0 };
    ASSERT(strlen(name) < TAR_NAME_BYTES_MAX);
    memcpy(header, name, strlen(name));
    memcpy(header + AT_MODE, "0000644", 8);
    snprintf(header + AT_SIZE, NUMBER_BYTES, "%011zo", content.size);
    snprintf(header + AT_TIME, NUMBER_BYTES, "%011o", 0);
    header[AT_KIND] = '0';
    memcpy(header + AT_MAGIC, magic, sizeof magic - 1);
    snprintf(header + AT_SUM, SUM_BYTES, "%06o", sum_of((const uint8_t *)header));
    size_t before = archive->size;
    bool ok = buffer_add(archive, slice_of(header, sizeof header)) &&
              buffer_add(archive, content) &&
              buffer_add(archive, slice_of(zeros, padding_of(content.size)));
    if (!ok)
        buffer_truncate(archive, before);
    return ok;
}

bool tar_end(struct buffer *archive)
{
    return buffer_add(archive, slice_of(zeros, sizeof zeros));
}

static bool number_read(const uint8_t *digits, size_t *ret_number)
{
    char text[NUMBER_BYTES];
    char *end;
    memcpy(text, digits, sizeof text);
    text[sizeof text - 1] = '\0';
    *ret_number = strtoull(text, &end, 8);
    return end != text;
}

enum tar_found tar_next(struct slice *archive, struct slice *ret_content)
{
    size_t sum, size;
    const uint8_t *header = archive->data;
    if (archive->size < TAR_BLOCK_BYTES)
        return TAR_DAMAGED;
    if (header[0] == '\0')
        return TAR_END;
    if (!number_read(header + AT_SUM, &sum) || sum != sum_of(header) ||
        !number_read(header + AT_SIZE, &size) || size > archive->size - TAR_BLOCK_BYTES ||
        padding_of(size) > archive->size - TAR_BLOCK_BYTES - size)
        return TAR_DAMAGED;
    size_t taken = TAR_BLOCK_BYTES + size + padding_of(size);
    *ret_content = slice_of(header + TAR_BLOCK_BYTES, size);
    *archive = slice_of(header + taken, archive->size - taken);
    return TAR_FILE;
}
