/* The file is a sequence of runs, each a sequence of blocks. Only the sort that wrote it reads it,
 * so it has no version.
 *
 *   block:  checksum of the payload, seeded with the block's offset (8) | payload bytes (4) |
 *           payload: whole entries, or their ciphertext with the offset as associated data
 *   entry:  entry bytes (4) | key bytes (4) | revision (8) | key | header (record_row.h) */
#include "storage/snapshot/key_sort.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/array.h"
#include "base/buffer.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "base/file_system.h"
#include "base/number.h"
#include "base/shortage.h"
#include "base/sort.h"
#include "storage/tree/record_row.h"

enum { BLOCK_AT_SIZE = 8, BLOCK_HEADER_BYTES = 12 };
enum { ENTRY_AT_KEY_BYTES = 4, ENTRY_AT_REVISION = 8, ENTRY_AT_KEY = 16 };
enum {
    FAN_IN = 512, /* blocks that fit in memory: with 32 MiB, one pass merges 7 GiB of entries */
    BLOCK_BYTES_MIN = 1 << 10,
    HOLE_BYTES = 256 << 10,
};

struct run {
    uint64_t held; /* offset of the first byte that still takes space */
    uint64_t next; /* offset of the next block to read */
    uint64_t end;
    size_t payload_bytes_max;
    /* While it is being merged. */
    uint8_t *payload;
    struct slice entries; /* the rest of the payload */
};

struct key_sort {
    struct key_sort_options options;
    int fd;                 /* -1: not created yet */
    struct buffer unsorted; /* entries for the next run */
    size_t unsorted_count;
    struct run out;      /* being written, at the end of the file */
    struct buffer block; /* entries for its next block */
    struct run *runs;    /* a queue; those before runs_taken have entered a pass */
    size_t run_count;
    size_t run_capacity;
    size_t runs_taken;
    struct run heap[FAN_IN]; /* the current pass; heap[0] begins with the last step's record */
    size_t heap_count;
};

/* ---- entries ---- */

static struct slice entry_bytes(const uint8_t *entry)
{
    return slice_of(entry, get_le32(entry));
}

static struct slice entry_key(const uint8_t *entry)
{
    return slice_of(entry + ENTRY_AT_KEY, get_le32(entry + ENTRY_AT_KEY_BYTES));
}

static int entry_compare(const uint8_t *a, const uint8_t *b)
{
    int order = slice_compare(entry_key(a), entry_key(b));
    uint64_t x = get_le64(a + ENTRY_AT_REVISION);
    uint64_t y = get_le64(b + ENTRY_AT_REVISION);
    return order != 0 ? order : (x < y) - (x > y);
}

static bool entry_encode(struct buffer *b, const struct kv_record *record)
{
    uint8_t header[RECORD_ROW_BYTES_MAX];
    size_t header_bytes = record_row_encode(record, record->mod.sub, header);
    size_t size = ENTRY_AT_KEY + record->key.size + header_bytes;
    uint8_t *to = buffer_extend(b, size);
    if (to == NULL)
        return false;
    put_le32(to, (uint32_t)size);
    put_le32(to + ENTRY_AT_KEY_BYTES, (uint32_t)record->key.size);
    put_le64(to + ENTRY_AT_REVISION, (uint64_t)record->mod.main);
    slice_copy(to + ENTRY_AT_KEY, record->key);
    memcpy(to + size - header_bytes, header, header_bytes);
    return true;
}

static enum store_err entry_decode(const uint8_t *entry, struct kv_record *ret_record)
{
    *ret_record = (struct kv_record){ .key = entry_key(entry),
                                      .mod.main = (int64_t)get_le64(entry + ENTRY_AT_REVISION) };
    size_t at = ENTRY_AT_KEY + ret_record->key.size;
    struct slice header = slice_of(entry + at, entry_bytes(entry).size - at);
    return record_row_decode(header, ret_record, &ret_record->mod.sub, &header.size);
}

/* ---- the file ---- */

/* The directory becomes the store's, so the name must not reappear after a power failure. */
static enum store_err file_create(struct key_sort *s)
{
    char path[PATH_MAX];
    int size = snprintf(path, sizeof path, "%s/" KEY_SORT_FILE, s->options.dir);
    if (size < 0 || (size_t)size >= sizeof path)
        return STORE_E_IO;
    int fd = shortage_open(AT_FDCWD, path, O_RDWR | O_CREAT | O_EXCL, 0600);
    if (fd < 0)
        return store_err_of_mdb(-fd);
    s->fd = fd;
    if (s->options.cipher != NULL)
        cipher_new_nonce(s->options.cipher);
    return unlink(path) == 0 && file_system_sync_parent(path) ? STORE_OK : store_err_of_mdb(errno);
}

static enum store_err file_append(struct key_sort *s, struct slice bytes)
{
    for (size_t done = 0; done < bytes.size;) {
        ssize_t n = pwrite(s->fd, bytes.data + done, bytes.size - done, (off_t)(s->out.end + done));
        if (n > 0)
            done += (size_t)n;
        else if (n == 0 || errno != EINTR)
            return n == 0 ? STORE_E_IO : store_err_of_mdb(errno);
    }
    s->out.end += bytes.size;
    return STORE_OK;
}

static bool file_read(const struct key_sort *s, struct run *run, uint8_t *to, size_t size)
{
    for (size_t done = 0; done < size;) {
        ssize_t n = pread(s->fd, to + done, size - done, (off_t)(run->next + done));
        if (n > 0)
            done += (size_t)n;
        else if (n == 0 || errno != EINTR)
            return false;
    }
    run->next += size;
    return true;
}

/* Frees the part of the run that has been read. */
static void file_reclaim(const struct key_sort *s, struct run *run)
{
    uint64_t to = run->next == run->end ? run->end : run->next - run->next % HOLE_BYTES;
    if (to <= run->held)
        return;
    IGNORE(fallocate(s->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, (off_t)run->held,
                     (off_t)(to - run->held)) != 0,
           "closing the file frees the space too");
    run->held = to;
}

static enum store_err block_write(struct key_sort *s)
{
    const struct slice entries = buffer_slice(&s->block);
    struct slice payload = entries;
    uint8_t header[BLOCK_HEADER_BYTES];
    uint8_t aad[sizeof(uint64_t)];
    put_le64(aad, s->out.end);
    if (s->options.cipher != NULL &&
        !cipher_encrypt_parts(s->options.cipher, &entries, 1, slice_of(aad, sizeof aad), &payload))
        return STORE_E_NOMEM;
    put_le64(header, checksum(payload, s->out.end));
    put_le32(header + BLOCK_AT_SIZE, (uint32_t)payload.size);
    s->out.payload_bytes_max = (size_t)max_u64(s->out.payload_bytes_max, payload.size);
    enum store_err err = file_append(s, slice_of(header, sizeof header));
    if (err == STORE_OK)
        err = file_append(s, payload);
    buffer_truncate(&s->block, 0);
    return err;
}

static enum store_err block_read(const struct key_sort *s, struct run *run)
{
    uint64_t offset = run->next;
    uint8_t header[BLOCK_HEADER_BYTES];
    if (!file_read(s, run, header, sizeof header))
        return STORE_E_IO;
    struct slice payload = slice_of(run->payload, get_le32(header + BLOCK_AT_SIZE));
    if (payload.size > run->payload_bytes_max || !file_read(s, run, run->payload, payload.size) ||
        checksum(payload, offset) != get_le64(header))
        return STORE_E_IO;
    file_reclaim(s, run);
    run->entries = payload;
    if (s->options.cipher == NULL)
        return STORE_OK;
    uint8_t *plain = run->payload + CIPHER_HEADER_BYTES;
    uint8_t aad[sizeof(uint64_t)];
    put_le64(aad, offset);
    if (!cipher_decrypt(s->options.cipher, payload, slice_of(aad, sizeof aad), plain))
        return STORE_E_IO;
    run->entries = slice_of(plain, payload.size - CIPHER_BYTES);
    return STORE_OK;
}

/* ---- writing runs ---- */

static enum store_err run_append(struct key_sort *s, const uint8_t *entry)
{
    bool is_full = s->block.size >= max_u64(s->options.memory_bytes / FAN_IN, BLOCK_BYTES_MIN);
    enum store_err err = is_full ? block_write(s) : STORE_OK;
    return err != STORE_OK || buffer_add(&s->block, entry_bytes(entry)) ? err : STORE_E_NOMEM;
}

/* The sync keeps dirty pages from piling up, and reports a failed write as what it is. */
static enum store_err run_end(struct key_sort *s)
{
    enum store_err err = block_write(s);
    if (err != STORE_OK)
        return err;
    if (!ARRAY_RESERVE(s->runs, s->run_capacity, s->run_count + 1))
        return STORE_E_NOMEM;
    s->runs[s->run_count++] = s->out;
    s->out = (struct run){ .held = s->out.end, .next = s->out.end, .end = s->out.end };
    return fdatasync(s->fd) == 0 ? STORE_OK : store_err_of_mdb(errno);
}

static int pointer_compare(const void *a, const void *b, void *owner)
{
    (void)owner;
    return entry_compare(*(const uint8_t *const *)a, *(const uint8_t *const *)b);
}

static enum store_err unsorted_write(struct key_sort *s)
{
    const size_t count = s->unsorted_count;
    const uint8_t **entries = malloc(count * sizeof *entries);
    if (entries == NULL)
        return STORE_E_NOMEM;
    const uint8_t *at = s->unsorted.data;
    for (size_t i = 0; i < count; i++, at += entry_bytes(at).size)
        entries[i] = at;
    sort_stable(entries, count, sizeof *entries, pointer_compare, NULL);
    enum store_err err = s->fd < 0 ? file_create(s) : STORE_OK;
    for (size_t i = 0; i < count && err == STORE_OK; i++)
        err = run_append(s, entries[i]);
    free(entries);
    buffer_truncate(&s->unsorted, 0);
    s->unsorted_count = 0;
    return err == STORE_OK ? run_end(s) : err;
}

enum store_err key_sort_add(struct key_sort *s, const struct kv_record *record)
{
    ASSERT(s->runs_taken == 0);
    if (!entry_encode(&s->unsorted, record))
        return STORE_E_NOMEM;
    s->unsorted_count++;
    /* Half, because the buffer grows by doubling. */
    uint64_t bytes = s->unsorted.size + s->unsorted_count * sizeof(uint8_t *);
    return bytes >= s->options.memory_bytes / 2 ? unsorted_write(s) : STORE_OK;
}

/* ---- merging ---- */

static void heap_sift_down(struct key_sort *s, size_t at)
{
    struct run *heap = s->heap;
    const struct run moved = heap[at];
    for (size_t child = 2 * at + 1; child < s->heap_count; at = child, child = 2 * at + 1) {
        if (child + 1 < s->heap_count &&
            entry_compare(heap[child + 1].entries.data, heap[child].entries.data) < 0)
            child++;
        if (entry_compare(moved.entries.data, heap[child].entries.data) <= 0)
            break;
        heap[at] = heap[child];
    }
    heap[at] = moved;
}

/* Drops the first entry of the pass. */
static enum store_err heap_advance(struct key_sort *s)
{
    struct run *run = &s->heap[0];
    size_t size = entry_bytes(run->entries.data).size;
    enum store_err err = STORE_OK;
    if (size < run->entries.size) {
        run->entries = slice_of(run->entries.data + size, run->entries.size - size);
    } else if (run->next < run->end) {
        err = block_read(s, run);
    } else {
        free(run->payload);
        *run = s->heap[--s->heap_count];
    }
    if (err == STORE_OK)
        heap_sift_down(s, 0);
    return err;
}

/* Completes the run that is being written, and then takes as many as fit in memory. */
static enum store_err pass_begin(struct key_sort *s)
{
    enum store_err err = s->unsorted_count > 0 ? unsorted_write(s)
                         : s->block.size > 0   ? run_end(s)
                                               : STORE_OK;
    buffer_done(&s->unsorted);
    uint64_t bytes = 0;
    while (err == STORE_OK && s->runs_taken < s->run_count && s->heap_count < FAN_IN) {
        bytes += s->runs[s->runs_taken].payload_bytes_max;
        if (bytes > s->options.memory_bytes && s->heap_count >= 2)
            break;
        struct run *run = &s->heap[s->heap_count++];
        *run = s->runs[s->runs_taken++];
        run->payload = malloc(run->payload_bytes_max);
        err = run->payload != NULL ? block_read(s, run) : STORE_E_NOMEM;
    }
    for (size_t i = s->heap_count / 2; i > 0 && err == STORE_OK; i--)
        heap_sift_down(s, i - 1);
    return err;
}

enum store_err key_sort_step(struct key_sort *s, enum key_sort_step *ret_step,
                             struct kv_record *ret_record)
{
    enum store_err err = s->heap_count > 0 ? heap_advance(s) : STORE_OK;
    if (err == STORE_OK && s->heap_count == 0)
        err = pass_begin(s);
    *ret_step = KEY_SORT_END;
    if (err != STORE_OK || s->heap_count == 0)
        return err;
    const uint8_t *entry = s->heap[0].entries.data;
    *ret_step = s->runs_taken == s->run_count ? KEY_SORT_NEXT : KEY_SORT_MOVED;
    err = entry_decode(entry, ret_record);
    return err == STORE_OK && *ret_step == KEY_SORT_MOVED ? run_append(s, entry) : err;
}

/* ---- lifecycle ---- */

struct key_sort *key_sort_new(const struct key_sort_options *options)
{
    struct key_sort *s = calloc(1, sizeof *s);
    if (s == NULL)
        return NULL;
    s->options = *options;
    s->fd = -1;
    s->unsorted = buffer_growable(BUFFER_UNCAPPED); /* bounded by key_sort_add */
    s->block = buffer_growable(BUFFER_UNCAPPED);    /* bounded by run_append */
    return s;
}

void key_sort_free(struct key_sort *s)
{
    if (s == NULL)
        return;
    if (s->fd >= 0)
        IGNORE(close(s->fd) != 0, "its contents are no longer needed");
    for (size_t i = 0; i < s->heap_count; i++)
        free(s->heap[i].payload);
    buffer_done(&s->unsorted);
    buffer_done(&s->block);
    free(s->runs);
    free(s);
}
