#include "tools/ctl/convert/stream.h"

#include "base/number.h"
#include "state/machine/machine.h"
#include "storage/snapshot/format.h"
#include "tools/ctl/convert/state.h"

constexpr size_t ARENA_BYTES_MAX = 16 << 20;
constexpr size_t DIFFERING_KEY_BYTES_MAX = 2; /* of rc1_row_keys */

void rc1_stream_init(struct rc1_stream *s, uint64_t snapshot_id)
{
    *s = (struct rc1_stream){ .out = buffer_growable(BUFFER_UNCAPPED), /* about the input's size */
                              .old_chain = snapshot_chain_start(snapshot_id),
                              .chain = snapshot_chain_start(snapshot_id),
                              .held = buffer_growable((size_t)4 * SNAPSHOT_CHUNK_BYTES_MAX) };
    arena_init(&s->arena, ARENA_BYTES_MAX);
}

void rc1_stream_done(struct rc1_stream *s)
{
    buffer_done(&s->out);
    buffer_done(&s->held);
    arena_done(&s->arena);
}

bool rc1_stream_is_complete(const struct rc1_stream *s)
{
    return s->has_ended && s->held.size == 0 && s->passing == 0;
}

/* ---- rows ---- */

/* `bytes` is a whole table row, whose header has been decoded. */
static bool table_row_add(struct rc1_stream *s, struct kv_record row, struct slice bytes)
{
    uint8_t header[SNAPSHOT_ROW_HEADER_BYTES];
    row.key.data = bytes.data + sizeof header;
    row.value.data = row.key.data + row.key.size;
    if (!slice_equal(row.key, rc1_row_keys[0]) && !slice_equal(row.key, rc1_row_keys[1]))
        return buffer_add(&s->out, bytes);
    if (kv_record_checksum(&row) != row.checksum || !rc1_row_convert(&row, &s->arena))
        return false;
    snapshot_row_encode(header, &row);
    buffer_add(&s->out, slice_of(header, sizeof header));
    buffer_add(&s->out, row.key);
    return buffer_add(&s->out, row.value);
}

static bool rows_add(struct rc1_stream *s, struct slice rows)
{
    bool ok = buffer_add(&s->held, rows);
    size_t at = 0;
    while (ok) {
        size_t passed = min_u64(s->passing, s->held.size - at);
        ok = passed == 0 || buffer_add(&s->out, slice_of(s->held.data + at, passed));
        at += passed;
        s->passing -= passed;
        struct kv_record row = {};
        if (s->held.size - at < SNAPSHOT_ROW_HEADER_BYTES)
            break;
        if (snapshot_row_decode(s->held.data + at, &row) != SNAPSHOT_OK)
            return false;
        size_t size = SNAPSHOT_ROW_HEADER_BYTES + row.key.size + snapshot_row_value(&row).size;
        if (row.mod.main != 0 || row.key.size > DIFFERING_KEY_BYTES_MAX) {
            s->passing = size;
        } else if (size <= s->held.size - at) {
            ok = ok && table_row_add(s, row, slice_of(s->held.data + at, size));
            at += size;
        } else {
            break;
        }
    }
    buffer_consume(&s->held, at);
    return ok;
}

/* ---- chunks ---- */

static bool meta_convert(struct rc1_stream *s, struct slice *bytes)
{
    struct snapshot_meta meta;
    if (snapshot_meta_decode(*bytes, &s->arena, &meta) != SNAPSHOT_OK)
        return false;
    meta.state.feature_level = RC1_CONVERTED_LEVEL;
    meta.state.cluster_hash =
        rc1_cluster_hash_convert(meta.state.cluster_hash, meta.state.applied.index);
    const struct machine_state state = machine_state_of(&meta.state);
    s->state_hash = machine_state_hash(&state);
    return snapshot_meta_encode(&meta, &s->arena, bytes);
}

static bool chunk_add(struct rc1_stream *s, struct slice chunk)
{
    struct snapshot_chunk_header header;
    struct slice meta;
    struct slice rows;
    size_t at = s->out.size;
    arena_reset(&s->arena);
    if (snapshot_chunk_decode(chunk, &header, &meta, &rows) != SNAPSHOT_OK ||
        header.seq != s->seq++ || !snapshot_chain_check(&header, meta, rows, s->old_chain) ||
        (header.seq == 0 && !meta_convert(s, &meta)) ||
        !buffer_extend(&s->out, SNAPSHOT_HEADER_BYTES) || !buffer_add(&s->out, meta) ||
        !rows_add(s, rows))
        return false;
    size_t row_bytes = s->out.size - at - SNAPSHOT_HEADER_BYTES - meta.size;
    if (row_bytes > SNAPSHOT_ROW_BYTES_MAX)
        return false;
    s->old_chain = header.chain;
    s->has_ended = header.flags & SNAPSHOT_LAST;
    s->row_bytes += row_bytes;
    header.meta_bytes = (uint32_t)meta.size;
    header.row_bytes = (uint32_t)row_bytes;
    header.row_bytes_total = s->row_bytes;
    snapshot_chunk_finish(s->out.data + at, &header, s->chain);
    s->chain = header.chain;
    return true;
}

bool rc1_stream_add(struct rc1_stream *s, struct slice chunks)
{
    struct slice rest = chunks;
    buffer_truncate(&s->out, 0);
    while (rest.size > 0) {
        size_t size = snapshot_chunk_size(rest);
        if (size == 0 || !chunk_add(s, slice_of(rest.data, size)))
            return false;
        rest = slice_of(rest.data + size, rest.size - size);
    }
    return true;
}
