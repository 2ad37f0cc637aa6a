/* A snapshot stream of 1.0.0-rc.1 converts to the same rows, wherever its chunks were cut. */
#include "tools/ctl/convert/stream.h"

#include <criterion/criterion.h>

#include "base/number.h"
#include "state/machine/machine.h"
#include "storage/snapshot/format.h"
#include "tools/ctl/convert/state.h"

constexpr uint64_t ID = 7;
constexpr size_t ROWS = 5;
constexpr size_t BYTES_MAX = 1 << 17;

struct rows {
    uint8_t bytes[2048];
    size_t ends[ROWS];
    size_t count;
};

static void row_add(struct rows *rows, struct kv_record row)
{
    size_t at = rows->count > 0 ? rows->ends[rows->count - 1] : 0;
    row.checksum = kv_record_checksum(&row);
    snapshot_row_encode(rows->bytes + at, &row);
    at += SNAPSHOT_ROW_HEADER_BYTES;
    slice_copy(rows->bytes + at, row.key);
    slice_copy(rows->bytes + at + row.key.size, row.value);
    rows->ends[rows->count++] = at + row.key.size + row.value.size;
}

/* The last row is a user's key that looks like that of the incidents. */
static struct rows rows_of(struct slice succession, struct slice incidents)
{
    struct rows rows = {};
    row_add(&rows, (struct kv_record){ .key = slice_of_text("\1") });
    row_add(&rows, (struct kv_record){ .key = rc1_row_keys[0], .value = succession });
    row_add(&rows,
            (struct kv_record){ .key = slice_of_text("\4slot"), .value = slice_of_text("row") });
    row_add(&rows, (struct kv_record){ .key = rc1_row_keys[1], .value = incidents });
    row_add(&rows, (struct kv_record){ .key = rc1_row_keys[1],
                                       .value = slice_of_text("value"),
                                       .mod.main = 2,
                                       .create_revision = 2,
                                       .version = 1 });
    return rows;
}

static uint64_t rows_within(const struct rows *rows, size_t size)
{
    uint64_t count = 0;
    while (count < ROWS && rows->ends[count] <= size)
        count++;
    return count;
}

static void chunks_make(const struct rows *rows, size_t chunk_bytes, struct buffer *out)
{
    const struct snapshot_meta meta = {
        .cluster_id = 1,
        .state = { .applied = { 1, 9 }, .revision = 2, .state_hash = 3, .feature_level = 5 },
    };
    struct snapshot_chunk_header header = { .id = ID, .chain = snapshot_chain_start(ID) };
    struct arena arena;
    struct slice encoded;
    size_t size = rows->ends[ROWS - 1];
    arena_init(&arena, BYTES_MAX);
    cr_assert(snapshot_meta_encode(&meta, &arena, &encoded));
    for (size_t at = 0; at < size; at += chunk_bytes, header.seq++) {
        uint8_t *chunk = buffer_extend(out, SNAPSHOT_HEADER_BYTES);
        header.meta_bytes = at == 0 ? (uint32_t)encoded.size : 0;
        header.row_bytes = (uint32_t)min_u64(chunk_bytes, size - at);
        header.row_bytes_total = at + header.row_bytes;
        header.rows_total = rows_within(rows, header.row_bytes_total);
        header.flags =
            (at == 0 ? SNAPSHOT_FIRST : 0) | (header.row_bytes_total == size ? SNAPSHOT_LAST : 0);
        buffer_add(out, slice_of(encoded.data, header.meta_bytes));
        cr_assert(buffer_add(out, slice_of(rows->bytes + at, header.row_bytes)));
        snapshot_chunk_finish(chunk, &header, header.chain);
    }
    arena_done(&arena);
}

static void chunks_expect(struct slice rest, const struct rows *expected)
{
    uint64_t chain = snapshot_chain_start(ID);
    size_t at = 0;
    for (size_t size; (size = snapshot_chunk_size(rest)) > 0;
         rest = slice_of(rest.data + size, rest.size - size)) {
        struct snapshot_chunk_header header;
        struct slice meta;
        struct slice rows;
        cr_assert_eq(snapshot_chunk_decode(slice_of(rest.data, size), &header, &meta, &rows),
                     SNAPSHOT_OK);
        cr_assert(snapshot_chain_check(&header, meta, rows, chain));
        cr_assert(slice_equal(rows, slice_of(expected->bytes + at, rows.size)));
        chain = header.chain;
        at += rows.size;
        cr_assert_eq(header.row_bytes_total, at);
        cr_assert_eq(header.rows_total, rows_within(expected, at));
    }
    cr_assert_eq(at, expected->ends[ROWS - 1]);
}

Test(convert_stream, the_rows_do_not_depend_on_the_cuts)
{
    static uint8_t storage[BYTES_MAX];
    uint8_t old_succession[100];
    uint8_t succession[112] = {};
    uint8_t old_incidents[40] = { 4, [8] = 6 }; /* its version, and the last ID */
    memset(old_succession, 1, sizeof old_succession);
    memset(succession, 1, 96);
    memset(succession + 108, 1, 4);
    const struct rows old = rows_of(slice_of(old_succession, sizeof old_succession),
                                    slice_of(old_incidents, sizeof old_incidents));
    const struct rows expected =
        rows_of(slice_of(succession, sizeof succession), slice_of((uint8_t[24]){ 4, [8] = 6 }, 24));
    for (size_t chunk_bytes = 1; chunk_bytes <= old.ends[ROWS - 1]; chunk_bytes++) {
        struct buffer chunks = buffer_fixed(storage, sizeof storage);
        struct rc1_stream s;
        chunks_make(&old, chunk_bytes, &chunks);
        rc1_stream_init(&s, ID);
        cr_assert(rc1_stream_add(&s, buffer_slice(&chunks)) && rc1_stream_is_complete(&s));
        chunks_expect(buffer_slice(&s.out), &expected);
        cr_assert_eq(s.state_hash,
                     machine_state_hash(&(struct machine_state){
                         .state_hash = 3, .cluster_hash = MACHINE_CLUSTER_HASH_PAUSED }));
        rc1_stream_done(&s);
    }
}
