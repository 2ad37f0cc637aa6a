#include "tools/ctl/convert/state.h"

#include "base/bytes.h"
#include "proto/pb_arena.h"
#include "proto/pb_value.h"
#include "state/machine/machine.h"

constexpr size_t COMMAND_ARENA_BYTES_MAX = 1 << 20;

const struct slice rc1_row_keys[RC1_ROW_COUNT] = {
    { (const uint8_t *)"\x04\x00", 2 }, /* the succession */
    { (const uint8_t *)"\x0d", 1 },     /* the incidents */
};

uint64_t rc1_cluster_hash_convert(uint64_t hash, uint64_t applied_index)
{
    /* Neither of these hashes covers an entry of that version yet. */
    bool is_initial = applied_index == 0 || hash == MACHINE_CLUSTER_HASH_CONVERTED;
    return is_initial ? hash : MACHINE_CLUSTER_HASH_PAUSED;
}

/* ---- incidents: 8-byte numbers, and strings that follow their size ---- */

constexpr uint64_t OLD_INCIDENTS_MAX = 32;
constexpr uint64_t OLD_REVERTS_MAX = 8;
constexpr uint64_t PERMILLE_MAX = 1000;
enum old_flag : uint64_t { OLD_DELETIONS = 1, OLD_OVERWRITES = 2, OLD_RESOLVED = 8 };

struct reader {
    struct slice rest;
    bool has_failed;
};

static void bytes_get(struct reader *r, void *to, size_t size)
{
    r->has_failed |= size > r->rest.size;
    if (r->has_failed)
        return;
    memcpy(to, r->rest.data, size);
    r->rest = slice_of(r->rest.data + size, r->rest.size - size);
}

static uint64_t number_get(struct reader *r, uint64_t max)
{
    uint8_t bytes[8] = {};
    bytes_get(r, bytes, sizeof bytes);
    r->has_failed |= get_le64(bytes) > max;
    return r->has_failed ? 0 : get_le64(bytes);
}

static void extent_get(struct reader *r, struct extent *e)
{
    e->first_revision = (int64_t)number_get(r, INT64_MAX);
    e->last_revision = (int64_t)number_get(r, INT64_MAX);
    e->first_ms = number_get(r, UINT64_MAX);
    e->last_ms = number_get(r, UINT64_MAX);
    e->prefix_bytes = (uint8_t)number_get(r, INCIDENT_PREFIX_BYTES_MAX);
    bytes_get(r, e->prefix, e->prefix_bytes);
    bytes_get(r, e->user, number_get(r, TRAIL_USER_BYTES_MAX));
}

/* Every incident was an alert. One that had both kinds of change did not count them separately. */
static void incident_get(struct reader *r, struct incident *i)
{
    i->id = number_get(r, UINT64_MAX);
    extent_get(r, &i->extent);
    uint64_t keys = number_get(r, UINT64_MAX);
    uint64_t flags = number_get(r, UINT32_MAX);
    i->counts[INCIDENT_KEYS] = keys;
    i->counts[INCIDENT_DELETIONS] = flags & OLD_DELETIONS ? keys : 0;
    i->counts[INCIDENT_OVERWRITES] = flags & OLD_OVERWRITES ? keys : 0;
    i->flags = INCIDENT_ALERT | (flags & OLD_RESOLVED ? INCIDENT_RESOLVED : 0);
    i->jaccard_permille = (uint32_t)number_get(r, PERMILLE_MAX);
    i->counts[INCIDENT_COSINES] = number_get(r, PERMILLE_MAX) * i->counts[INCIDENT_OVERWRITES];
}

/* Drops the last evicted revision and the announced reverts, which only the detector used. */
static bool incidents_convert(struct slice *list, struct arena *arena)
{
    struct reader r = { .rest = *list };
    struct incidents *all = arena_zalloc(arena, sizeof *all);
    uint8_t *row = arena_alloc(arena, INCIDENTS_ROW_BYTES_MAX);
    if (!all || !row)
        return false;
    all->version = number_get(&r, UINT64_MAX);
    all->last_id = number_get(&r, UINT64_MAX);
    number_get(&r, INT64_MAX);
    all->count = (uint32_t)number_get(&r, OLD_INCIDENTS_MAX);
    uint64_t revert_count = number_get(&r, OLD_REVERTS_MAX);
    for (uint32_t i = 0; i < all->count; i++)
        incident_get(&r, &all->items[i]);
    for (uint64_t i = 0; i < revert_count; i++)
        extent_get(&r, &(struct extent){});
    *list = incidents_encode(all, row);
    return !r.has_failed && r.rest.size == 0;
}

/* ---- rows ---- */

/* Inserts zeros for fence.order_index and fence.sent. A shorter row is from before timelines had
 * numbers, and both versions ignore it. */
static bool succession_convert(struct slice *row, struct arena *arena)
{
    constexpr size_t AT_ADDED = 96;
    constexpr size_t ADDED_BYTES = 12;
    if (row->size < AT_ADDED)
        return true;
    uint8_t *to = arena_zalloc(arena, row->size + ADDED_BYTES);
    if (!to)
        return false;
    memcpy(to, row->data, AT_ADDED);
    memcpy(to + AT_ADDED + ADDED_BYTES, row->data + AT_ADDED, row->size - AT_ADDED);
    *row = slice_of(to, row->size + ADDED_BYTES);
    return true;
}

bool rc1_row_convert(struct kv_record *row, struct arena *arena)
{
    struct kv_record converted = { .key = row->key, .value = row->value };
    bool is_succession = slice_equal(row->key, rc1_row_keys[0]);
    if (!(is_succession ? succession_convert : incidents_convert)(&converted.value, arena))
        return false;
    row->value = converted.value;
    row->value_bytes = (uint32_t)converted.value.size;
    row->checksum = kv_record_checksum(&converted);
    return true;
}

/* ---- entries ---- */

/* The fields that announced a revert are unknown now, and are dropped. */
static bool command_convert(struct slice *payload, struct arena *arena, struct rc1_entry *entry)
{
    Holdfastpb__Command *command =
        (Holdfastpb__Command *)pb_arena_unpack(arena, &holdfastpb__command__descriptor, *payload);
    if (!command)
        return false;
    if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL) {
        entry->level = command->feature_level->level;
        command->feature_level->level = 0;
    } else if (command->command_case == HOLDFASTPB__COMMAND__COMMAND_INCIDENT) {
        struct slice list = slice_of_pb(command->incident->list);
        if (list.size > 0 && !incidents_convert(&list, arena))
            return false;
        command->incident->list = pb_of_slice(list);
        command->incident->base.n_unknown_fields = 0;
    }
    return pb_arena_pack(arena, &command->base, payload);
}

static bool entry_add(struct buffer *out, struct entry_header header, struct slice payload)
{
    header.payload_bytes = (uint32_t)payload.size;
    uint8_t *to = buffer_extend(out, entry_size_bytes(&header));
    if (!to)
        return false;
    slice_copy(to + entry_payload_offset(&header), payload);
    entry_finalize(to, &header);
    return true;
}

bool rc1_entry_convert(struct slice in, struct buffer *out, struct rc1_entry *ret_entry)
{
    struct entry_header header;
    struct slice payload;
    *ret_entry = (struct rc1_entry){};
    if (entry_decode(in, &header, &payload, &ret_entry->size) != ENTRY_OK)
        return false;
    uint64_t kind = header.type == RAFT_ENTRY_COMMAND ? machine_command_case(payload) : 0;
    ret_entry->is_unfence = kind == HOLDFASTPB__COMMAND__COMMAND_UNFENCE;
    ret_entry->differs = ret_entry->is_unfence || kind == HOLDFASTPB__COMMAND__COMMAND_INCIDENT ||
                         kind == HOLDFASTPB__COMMAND__COMMAND_FEATURE_LEVEL;
    if (!ret_entry->differs)
        return !out || buffer_add(out, slice_of(in.data, ret_entry->size));
    struct arena arena;
    arena_init(&arena, COMMAND_ARENA_BYTES_MAX);
    bool ok =
        command_convert(&payload, &arena, ret_entry) && (!out || entry_add(out, header, payload));
    arena_done(&arena);
    return ok;
}
