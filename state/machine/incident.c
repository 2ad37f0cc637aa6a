/* The row has an empty key. It is a sequence of 8-byte little-endian numbers, and of strings that
 * follow their size, in the order of incidents_encode. */
#include "state/machine/incident.h"

#include "base/bytes.h"
#include "proto/pb_value.h"
#include "state/machine/internal.h"

_Static_assert(3 * 8 + INCIDENTS_MAX * ((9 + INCIDENT_COUNTS) * 8 + INCIDENT_PREFIX_BYTES_MAX +
                                        TRAIL_USER_BYTES_MAX) <=
                   INCIDENTS_ROW_BYTES_MAX,
               "a full list fits in its row");

static void number_put(uint8_t **at, uint64_t number)
{
    put_le64(*at, number);
    *at += 8;
}

static void string_put(uint8_t **at, struct slice string)
{
    number_put(at, string.size);
    slice_copy(*at, string);
    *at += string.size;
}

static void extent_put(uint8_t **at, const struct extent *e)
{
    number_put(at, (uint64_t)e->first_revision);
    number_put(at, (uint64_t)e->last_revision);
    number_put(at, e->first_ms);
    number_put(at, e->last_ms);
    string_put(at, extent_prefix(e));
    string_put(at, slice_of_text(e->user));
}

struct slice incidents_encode(const struct incidents *list, uint8_t row[INCIDENTS_ROW_BYTES_MAX])
{
    uint8_t *at = row;
    number_put(&at, list->version);
    number_put(&at, list->last_id);
    number_put(&at, list->count);
    for (const struct incident *i = list->items; i < list->items + list->count; i++) {
        number_put(&at, i->id);
        extent_put(&at, &i->extent);
        for (size_t n = 0; n < INCIDENT_COUNTS; n++)
            number_put(&at, i->counts[n]);
        number_put(&at, i->flags);
        number_put(&at, i->jaccard_permille);
    }
    return slice_of(row, (size_t)(at - row));
}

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
    uint8_t bytes[8] = { 0 };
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
    bytes_get(r, e->user, (size_t)number_get(r, TRAIL_USER_BYTES_MAX));
}

bool incidents_decode(struct slice row, struct incidents *ret_list)
{
    struct reader r = { .rest = row };
    struct incidents list = { .version = number_get(&r, UINT64_MAX) };
    list.last_id = number_get(&r, UINT64_MAX);
    list.count = (uint32_t)number_get(&r, INCIDENTS_MAX);
    for (struct incident *i = list.items; i < list.items + list.count; i++) {
        i->id = number_get(&r, UINT64_MAX);
        extent_get(&r, &i->extent);
        for (size_t n = 0; n < INCIDENT_COUNTS; n++)
            i->counts[n] = number_get(&r, UINT64_MAX);
        i->flags = (uint32_t)number_get(&r, UINT32_MAX);
        i->jaccard_permille = (uint32_t)number_get(&r, INCIDENT_UNSCORED);
    }
    if (r.has_failed || r.rest.size > 0)
        return false;
    *ret_list = list;
    return true;
}

bool machine_incidents_load(void *owner, struct slice key, struct slice row)
{
    struct machine *m = owner;
    return key.size == 0 && incidents_decode(row, &m->incidents);
}

const struct incidents *machine_incidents(const struct machine *m)
{
    return &m->incidents;
}

bool incident_is_open(const struct incident *i, uint64_t wall_ms, uint64_t age_ms)
{
    return (i->flags & INCIDENT_ALERT) && !(i->flags & INCIDENT_RESOLVED) &&
           wall_ms < i->extent.first_ms + age_ms;
}

struct incidents_open incidents_open(const struct incidents *list, uint64_t wall_ms,
                                     uint64_t age_ms)
{
    struct incidents_open open = { 0 };
    for (const struct incident *i = list->items; i < list->items + list->count; i++) {
        if (!incident_is_open(i, wall_ms, age_ms))
            continue;
        open.newest_id = i->id;
        if (open.count++ == 0 || i->extent.first_revision < open.first_revision) {
            open.first_revision = i->extent.first_revision;
            open.first_ms = i->extent.first_ms;
        }
    }
    return open;
}

enum machine_err machine_apply_incident(struct machine_write *w, const Holdfastpb__Command *command,
                                        struct command_reply *reply)
{
    const Holdfastpb__IncidentChange *r = command->incident;
    struct incidents *list = &w->m->incidents;
    uint8_t row[INCIDENTS_ROW_BYTES_MAX];
    (void)reply;
    if (r->list.len > 0) {
        struct incidents next;
        if (!incidents_decode(slice_of_pb(r->list), &next) || next.version != list->version)
            return MACHINE_OK;
        *list = next;
    }
    for (struct incident *i = list->items; i < list->items + list->count; i++)
        if (i->id == r->resolves)
            i->flags = (i->flags | INCIDENT_RESOLVED) & ~(uint32_t)INCIDENT_ONGOING;
    list->version++;
    return machine_row_put(w, MACHINE_TABLE_INCIDENTS, slice_of(NULL, 0),
                           incidents_encode(list, row));
}
