#include "server/keyspace/table.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "server/machine/internal.h"

static const struct machine_part parts[] = {
    { .id = MACHINE_PART_ALARMS, .is_of_cluster = true, .load = machine_alarm_load },
    { .id = MACHINE_PART_LEASES },
    { .id = MACHINE_PART_LEASE_KEYS },
    { .id = MACHINE_PART_LOG_SLOTS, .is_of_cluster = true, .load = machine_log_slot_load },
    { .id = MACHINE_PART_AUTH, .load = machine_auth_load },
    { .id = MACHINE_PART_USERS },
    { .id = MACHINE_PART_ROLES },
    { .id = MACHINE_PART_TOKEN_KEYS, .load = machine_token_key_load },
    { .id = MACHINE_PART_COMPACTED_AT_0, .load = machine_compacted_at_0_load },
};

enum { PART_COUNT = sizeof parts / sizeof parts[0] };

/* A row's key in the store. */
struct row_key {
    uint8_t bytes[KV_ROW_KEY_BYTES_MAX];
    size_t size;
};

static struct slice row_key_make(struct row_key *to, enum machine_part_id part, struct slice key)
{
    ASSERT(key.size <= MACHINE_ROW_KEY_BYTES_MAX);
    to->bytes[0] = (uint8_t)part;
    if (key.size > 0)
        memcpy(to->bytes + 1, key.data, key.size);
    to->size = 1 + key.size;
    return slice_of(to->bytes, to->size);
}

static const struct machine_part *part_find(enum machine_part_id id)
{
    for (size_t i = 0; i < PART_COUNT; i++) {
        if (parts[i].id == id)
            return &parts[i];
    }
    return NULL;
}

static enum machine_err row_change(struct machine_write *w, enum machine_part_id id,
                                   struct slice key, struct kv_record row)
{
    struct machine_state *state = &w->m->state;
    const struct machine_part *part = part_find(id);
    ASSERT(part);
    struct row_key row_key;
    row.key = row_key_make(&row_key, id, key);
    row.mod.main = (int64_t)w->pos.index;
    enum kv_err err =
        w->is_long ? kv_insert_row_lower(w->m->kv, &row) : kv_insert_row(w->m->kv, &row);
    uint64_t *hash = part->is_of_cluster ? &state->cluster_hash : &state->state_hash;
    if (!w->is_counted)
        *hash = checksum_u64(*hash, row.sum);
    return machine_err_of_kv(err);
}

enum machine_err machine_row_put(struct machine_write *w, enum machine_part_id part,
                                 struct slice key, struct slice row)
{
    ASSERT(row.size <= KV_ROW_BYTES_MAX);
    return row_change(w, part, key, (struct kv_record){ .value = row });
}

enum machine_err machine_row_remove(struct machine_write *w, enum machine_part_id part,
                                    struct slice key)
{
    return row_change(w, part, key, (struct kv_record){ .tombstone = true });
}

/* ---- reading ---- */

struct kv_view *machine_view(const struct machine_write *w)
{
    return w->m->view;
}

enum machine_err machine_row_get(struct kv_view *view, enum machine_part_id part, struct slice key,
                                 struct slice *ret_row, bool *ret_found)
{
    struct row_key row_key;
    return machine_err_of_kv(
        kv_view_row(view, row_key_make(&row_key, part, key), ret_row, ret_found));
}

enum machine_err machine_rows_open(struct machine_rows *walk, struct kv_view *view,
                                   enum machine_part_id part, struct slice start,
                                   uint64_t *steps_left)
{
    struct row_key row_key;
    walk->part = part;
    enum kv_err err =
        kv_rows_open(&walk->rows, view, row_key_make(&row_key, part, start), steps_left);
    if (err == KV_OK)
        machine_rows_within(walk, slice_of(NULL, 0));
    return machine_err_of_kv(err);
}

void machine_rows_within(struct machine_rows *walk, struct slice prefix)
{
    struct row_key row_key;
    kv_rows_within(&walk->rows, row_key_make(&row_key, walk->part, prefix));
}

enum machine_err machine_rows_next(struct machine_rows *walk, struct slice *ret_key,
                                   struct slice *ret_row, bool *ret_found)
{
    struct slice key;
    enum kv_err err = kv_rows_next(&walk->rows, &key, ret_row, ret_found);
    if (err != KV_OK)
        return machine_err_of_kv(err);
    if (*ret_found || walk->rows.is_paused)
        *ret_key = slice_of(key.data + 1, key.size - 1);
    return walk->rows.is_paused ? MACHINE_MORE : MACHINE_OK;
}

void machine_rows_close(struct machine_rows *walk)
{
    kv_rows_close(&walk->rows);
}

/* ---- a start ---- */

static enum machine_err part_load(struct machine *m, struct kv_view *view,
                                  const struct machine_part *part)
{
    struct machine_rows walk;
    enum machine_err err = machine_rows_open(&walk, view, part->id, slice_of(NULL, 0), NULL);
    bool found = err == MACHINE_OK;
    while (found) {
        struct slice key;
        struct slice row;
        err = machine_rows_next(&walk, &key, &row, &found);
        if (err == MACHINE_OK && found)
            err = part->load(m, key, row);
        found = found && err == MACHINE_OK;
    }
    machine_rows_close(&walk);
    return err;
}

enum machine_err machine_parts_load(struct machine *m)
{
    struct kv_view *view;
    enum machine_err err = machine_err_of_kv(kv_view_open(m->kv, &view));
    if (err != MACHINE_OK)
        return err;
    for (size_t i = 0; i < PART_COUNT && err == MACHINE_OK; i++) {
        if (parts[i].load)
            err = part_load(m, view, &parts[i]);
    }
    kv_view_close(view);
    return err;
}
