#include "server/backup/format/profile.h"

#include <math.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"

/* ---- prefixes ---- */

bool profile_prefix_shorten(char prefix[PROFILE_PREFIX_BYTES])
{
    size_t size = strlen(prefix);
    if (size == 0)
        return false;
    for (size--; size > 1 && prefix[size - 1] != '/'; size--)
        continue;
    prefix[size > 1 ? size : 0] = '\0';
    return true;
}

bool profile_prefix_is_below(const char name[PROFILE_PREFIX_BYTES], const char *parent)
{
    char shorter[PROFILE_PREFIX_BYTES];
    memcpy(shorter, name, sizeof shorter);
    return profile_prefix_shorten(shorter) && strcmp(shorter, parent) == 0;
}

/* *ret_at is the position of the name in the table, or where it would be inserted. */
static bool row_find(const struct profile *p, const char *name, size_t *ret_at)
{
    size_t begin = 0, end = p->prefix_count;
    while (begin < end) {
        size_t middle = begin + (end - begin) / 2;
        if (strcmp(p->prefixes[middle].name, name) < 0)
            begin = middle + 1;
        else
            end = middle;
    }
    *ret_at = begin;
    return begin < p->prefix_count && strcmp(p->prefixes[begin].name, name) == 0;
}

const struct profile_prefix *profile_prefix_find(const struct profile *p,
                                                 const char name[PROFILE_PREFIX_BYTES])
{
    static const struct profile_prefix empty = { .hash_end = UINT64_MAX };
    char shorter[PROFILE_PREFIX_BYTES];
    size_t at;
    if (row_find(p, name, &at))
        return &p->prefixes[at];
    memcpy(shorter, name, sizeof shorter);
    while (profile_prefix_shorten(shorter))
        if (row_find(p, shorter, &at))
            return p->prefixes[at].is_collapsed ? NULL : &empty;
    return NULL;
}

double profile_prefix_keys(const struct profile_prefix *prefix)
{
    return (double)prefix->count * 0x1p64 / ((double)prefix->hash_end + 1);
}

static int size_compare(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

/* An estimate omits the largest eighth, or one large value would count for thousands. */
double profile_prefix_bytes(const struct profile_prefix *prefix)
{
    uint32_t sizes[PROFILE_SKETCH_KEYS];
    double sum = 0;
    size_t count = prefix->count - (prefix->hash_end == UINT64_MAX ? 0 : (prefix->count + 7) / 8);
    for (size_t i = 0; i < prefix->count; i++)
        sizes[i] = prefix->records[i].bytes;
    qsort(sizes, prefix->count, sizeof sizes[0], size_compare);
    for (size_t i = 0; i < count; i++)
        sum += sizes[i];
    return count > 0 ? sum * profile_prefix_keys(prefix) / (double)count : 0;
}

/* ---- building ---- */

void profile_init(struct profile *p)
{
    p->count = 0;
    p->hash_end = UINT64_MAX;
    p->prefixes[0] = (struct profile_prefix){ .hash_end = UINT64_MAX };
    p->prefix_count = 1;
}

/* Returns the entropy of the value in bits per byte, times 32. Text has about 4.5 bits, and
 * ciphertext nearly 8, or 6 when encoded as text. */
static uint8_t entropy_of(struct slice value)
{
    uint32_t counts[256] = { 0 };
    double bits = 0;
    for (size_t i = 0; i < value.size; i++)
        counts[value.data[i]]++;
    for (size_t i = 0; i < 256; i++)
        if (counts[i] > 0)
            bits -= counts[i] * log2((double)counts[i] / (double)value.size);
    double scaled = value.size > 0 ? 32 * bits / (double)value.size : 0;
    return scaled > 255 ? 255 : (uint8_t)scaled;
}

/* Extracts the key up to its second slash, ignoring a leading one; "" if there is no slash. */
static void prefix_of(struct slice key, char ret_prefix[PROFILE_PREFIX_BYTES])
{
    size_t end = 0;
    int slashes = 0;
    for (size_t i = 1; i < key.size && i + 1 < PROFILE_PREFIX_BYTES && slashes < 2; i++) {
        if (key.data[i] != '/')
            continue;
        end = i + 1;
        slashes++;
    }
    memset(ret_prefix, 0, PROFILE_PREFIX_BYTES);
    for (size_t i = 0; i < end; i++)
        ret_prefix[i] = key.data[i] < ' ' ? '?' : (char)key.data[i];
}

/* The change that is being added. */
struct insertion {
    const struct profile_change *change;
    char prefix[PROFILE_PREFIX_BYTES];
    struct profile_record record; /* only key_hash is set until a sample needs the rest */
    bool is_read;
};

static struct profile_record record_of(struct insertion *a)
{
    if (!a->is_read) {
        a->record.value_hash = checksum(a->change->value, 0);
        a->record.bytes = (uint32_t)(a->change->key.size + a->change->value.size);
        a->record.entropy = entropy_of(a->change->value);
        a->record.is_leased = a->change->is_leased;
    }
    a->is_read = true;
    return a->record;
}

/* Returns the position of the first sample whose hash is not smaller. */
static size_t sample_position(const struct profile *p, uint64_t key_hash)
{
    size_t begin = 0, end = p->count;
    while (begin < end) {
        size_t middle = begin + (end - begin) / 2;
        if (p->samples[middle].record.key_hash < key_hash)
            begin = middle + 1;
        else
            end = middle;
    }
    return begin;
}

static struct profile_sample *sample_insert(struct profile *p, size_t at)
{
    if (p->count == PROFILE_SAMPLES)
        p->hash_end = p->samples[--p->count].record.key_hash;
    memmove(&p->samples[at + 1], &p->samples[at], (p->count - at) * sizeof p->samples[0]);
    p->count++;
    return &p->samples[at];
}

static void sample_add(struct profile *p, struct insertion *a)
{
    uint64_t key_hash = a->record.key_hash;
    if (key_hash >= p->hash_end)
        return;
    size_t at = sample_position(p, key_hash);
    struct profile_sample *sample = &p->samples[at];
    if (at == p->count || sample->record.key_hash != key_hash) {
        if (at == PROFILE_SAMPLES) {
            p->hash_end = key_hash;
            return;
        }
        sample = sample_insert(p, at);
        memcpy(sample->prefix, a->prefix, sizeof sample->prefix);
    }
    sample->is_deleted = a->change->is_deletion;
    sample->record = record_of(a);
}

static void sketch_add(struct profile_prefix *row, struct insertion *a)
{
    struct profile_record *records = row->records;
    uint64_t key_hash = a->record.key_hash;
    size_t at = 0;
    if (key_hash >= row->hash_end)
        return;
    while (at < row->count && records[at].key_hash < key_hash)
        at++;
    if (at < row->count && records[at].key_hash == key_hash)
        memmove(records + at, records + at + 1, (--row->count - at) * sizeof *records);
    if (a->change->is_deletion)
        return;
    if (at == PROFILE_SKETCH_KEYS) {
        row->hash_end = key_hash;
        return;
    }
    if (row->count == PROFILE_SKETCH_KEYS)
        row->hash_end = records[--row->count].key_hash;
    memmove(records + at + 1, records + at, (row->count++ - at) * sizeof *records);
    records[at] = record_of(a);
}

/* Frees space in a full table. Many sibling prefixes are usually entity names, like
 * "users/ann/". */
static void table_collapse(struct profile *p)
{
    size_t most = 0, at = 0, end = 1;
    for (size_t i = 0; i < p->prefix_count; i++) {
        const char *name = p->prefixes[i].name;
        size_t below = 0, k = i + 1;
        for (; k < p->prefix_count && strncmp(p->prefixes[k].name, name, strlen(name)) == 0; k++)
            below += profile_prefix_is_below(p->prefixes[k].name, name);
        if (below > most) {
            most = below;
            at = i;
            end = k;
        }
    }
    p->prefixes[at].is_collapsed = true;
    memmove(p->prefixes + at + 1, p->prefixes + end, (p->prefix_count - end) * sizeof *p->prefixes);
    p->prefix_count -= end - at - 1;
}

/* Adds the change to "", "/a/" and "/a/b/". */
static void table_add(struct profile *p, struct insertion *a)
{
    char name[PROFILE_PREFIX_BYTES] = "";
    struct profile_prefix *row = &p->prefixes[0];
    while (p->prefix_count + 2 > PROFILE_PREFIXES)
        table_collapse(p);
    sketch_add(row, a);
    for (size_t i = 0; a->prefix[i] != '\0' && !row->is_collapsed; i++) {
        size_t at;
        name[i] = a->prefix[i];
        if (i == 0 || name[i] != '/')
            continue;
        bool exists = row_find(p, name, &at);
        row = &p->prefixes[at];
        if (!exists) {
            memmove(row + 1, row, (p->prefix_count++ - at) * sizeof *row);
            *row = (struct profile_prefix){ .hash_end = UINT64_MAX };
            memcpy(row->name, name, sizeof name);
        }
        sketch_add(row, a);
    }
}

void profile_add(struct profile *p, const struct profile_change *change)
{
    struct insertion a = { .change = change, .record.key_hash = checksum(change->key, 0) };
    prefix_of(change->key, a.prefix);
    sample_add(p, &a);
    table_add(p, &a);
}

void profile_end(struct profile *p)
{
    size_t kept = 0;
    for (size_t i = 0; i < p->count; i++)
        if (!p->samples[i].is_deleted)
            p->samples[kept++] = p->samples[i];
    p->count = kept;
}

/* ---- encoding ---- */

enum { FORMAT = 2 };

static uint8_t *number_write(uint8_t *to, uint64_t number, size_t size)
{
    uint8_t bytes[8];
    put_le64(bytes, number);
    memcpy(to, bytes, size);
    return to + size;
}

static uint8_t *name_write(uint8_t *to, const char *name)
{
    size_t size = strlen(name);
    memcpy(number_write(to, size, 1), name, size);
    return to + 1 + size;
}

static uint8_t *record_write(uint8_t *to, const struct profile_record *record)
{
    to = number_write(to, record->key_hash, 8);
    to = number_write(to, record->value_hash, 8);
    to = number_write(to, record->entropy, 1);
    to = number_write(to, record->is_leased, 1);
    return number_write(to, record->bytes, 4);
}

static uint8_t *row_write(uint8_t *to, const struct profile_prefix *row)
{
    to = name_write(to, row->name);
    to = number_write(to, row->is_collapsed, 1);
    to = number_write(to, row->baseline.compared, 2);
    to = number_write(to, row->baseline.rewritten, 2);
    to = number_write(to, row->baseline.replaced, 2);
    to = number_write(to, row->hash_end, 8);
    to = number_write(to, row->count, 1);
    for (size_t i = 0; i < row->count; i++)
        to = record_write(to, &row->records[i]);
    return to;
}

size_t profile_encode(const struct profile *p, uint8_t *to)
{
    uint8_t *at = number_write(to, FORMAT, 4);
    at = number_write(at, p->count, 4);
    at = number_write(at, p->hash_end, 8);
    for (size_t i = 0; i < p->count; i++)
        at = name_write(record_write(at, &p->samples[i].record), p->samples[i].prefix);
    at = number_write(at, p->prefix_count, 2);
    for (size_t i = 0; i < p->prefix_count; i++)
        at = row_write(at, &p->prefixes[i]);
    return (size_t)(at - to);
}

/* Yields zeros after the first error. */
struct reader {
    struct slice left;
    bool is_bad;
};

static uint64_t number_read(struct reader *r, size_t size)
{
    uint8_t bytes[8] = { 0 };
    r->is_bad |= r->left.size < size;
    if (r->is_bad)
        return 0;
    memcpy(bytes, r->left.data, size);
    r->left = slice_of(r->left.data + size, r->left.size - size);
    return get_le64(bytes);
}

static size_t count_read(struct reader *r, size_t size, size_t max)
{
    uint64_t count = number_read(r, size);
    r->is_bad |= count > max;
    return r->is_bad ? 0 : (size_t)count;
}

static void name_read(struct reader *r, char ret_name[PROFILE_PREFIX_BYTES])
{
    size_t size = count_read(r, 1, PROFILE_PREFIX_BYTES - 1);
    memset(ret_name, 0, PROFILE_PREFIX_BYTES);
    for (size_t i = 0; i < size; i++)
        ret_name[i] = (char)number_read(r, 1);
}

/* `before` is NULL for the first record. */
static struct profile_record record_read(struct reader *r, const struct profile_record *before)
{
    struct profile_record record = { .key_hash = number_read(r, 8) };
    record.value_hash = number_read(r, 8);
    record.entropy = (uint8_t)number_read(r, 1);
    record.is_leased = count_read(r, 1, 1) == 1;
    record.bytes = (uint32_t)number_read(r, 4);
    r->is_bad |= before != NULL && record.key_hash <= before->key_hash;
    return record;
}

static void row_read(struct reader *r, struct profile_prefix *row)
{
    name_read(r, row->name);
    row->is_collapsed = count_read(r, 1, 1) == 1;
    row->baseline.compared = (uint16_t)number_read(r, 2);
    row->baseline.rewritten = (uint16_t)number_read(r, 2);
    row->baseline.replaced = (uint16_t)number_read(r, 2);
    row->hash_end = number_read(r, 8);
    row->count = count_read(r, 1, PROFILE_SKETCH_KEYS);
    for (size_t i = 0; i < row->count; i++)
        row->records[i] = record_read(r, i > 0 ? &row->records[i - 1] : NULL);
}

bool profile_decode(struct slice bytes, struct profile *ret_profile)
{
    struct profile *p = ret_profile;
    struct reader r = { .left = bytes };
    if (number_read(&r, 4) != FORMAT)
        return false;
    p->count = count_read(&r, 4, PROFILE_SAMPLES);
    p->hash_end = number_read(&r, 8);
    for (size_t i = 0; i < p->count && !r.is_bad; i++) {
        p->samples[i].record = record_read(&r, i > 0 ? &p->samples[i - 1].record : NULL);
        p->samples[i].is_deleted = false;
        name_read(&r, p->samples[i].prefix);
    }
    p->prefix_count = count_read(&r, 2, PROFILE_PREFIXES);
    for (size_t i = 0; i < p->prefix_count && !r.is_bad; i++) {
        row_read(&r, &p->prefixes[i]);
        r.is_bad |= i > 0 && strcmp(p->prefixes[i].name, p->prefixes[i - 1].name) <= 0;
    }
    return !r.is_bad && r.left.size == 0;
}
