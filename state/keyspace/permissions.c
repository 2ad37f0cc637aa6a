#include "state/keyspace/permissions.h"

#include <stdlib.h>

#include "base/assert.h"

static bool kind_is_granted(const Authpb__Permission *p, enum permission_kind kind)
{
    return p->permtype == AUTHPB__PERMISSION__TYPE__READWRITE ||
           p->permtype == (kind == PERMISSION_READ ? AUTHPB__PERMISSION__TYPE__READ
                                                   : AUTHPB__PERMISSION__TYPE__WRITE);
}

/* ---- construction ---- */

/* Copies the bytes and appends a NUL, since a single key is the span [key, key + NUL). */
static struct slice bytes_copy(uint8_t **to, ProtobufCBinaryData bytes)
{
    struct slice kept = slice_of(*to, bytes.len);
    if (bytes.len > 0)
        memcpy(*to, bytes.data, bytes.len);
    (*to)[bytes.len] = 0;
    *to += bytes.len + 1;
    return kept;
}

static struct permission_span span_make(uint8_t **to, const Authpb__Permission *p)
{
    struct slice start = bytes_copy(to, p->key);
    if (p->range_end.len == 0)
        return (struct permission_span){ .start = start,
                                         .end = slice_of(start.data, start.size + 1) };
    struct slice end = bytes_copy(to, p->range_end);
    return (struct permission_span){ .start = start,
                                     .end = end,
                                     .is_open = end.size == 1 && end.data[0] == 0 };
}

static int span_compare(const void *a, const void *b)
{
    return slice_compare(((const struct permission_span *)a)->start,
                         ((const struct permission_span *)b)->start);
}

/* Merges overlapping and adjacent spans, and returns the new count. */
static uint32_t spans_merge(struct permission_span *spans, uint32_t count)
{
    uint32_t merged = 0;
    if (count > 1)
        qsort(spans, count, sizeof *spans, span_compare);
    for (uint32_t i = 0; i < count; i++) {
        struct permission_span *last = merged > 0 ? &spans[merged - 1] : NULL;
        if (!last || (!last->is_open && slice_compare(spans[i].start, last->end) > 0)) {
            spans[merged++] = spans[i];
        } else if (!last->is_open &&
                   (spans[i].is_open || slice_compare(spans[i].end, last->end) > 0)) {
            last->end = spans[i].end;
            last->is_open = spans[i].is_open;
        }
    }
    return merged;
}

struct permissions *permissions_of_role(const Authpb__Role *role)
{
    size_t count = role->n_keypermission;
    size_t bytes =
        sizeof(struct permissions) + PERMISSION_KINDS * count * sizeof(struct permission_span);
    for (size_t i = 0; i < count; i++)
        bytes += role->keypermission[i]->key.len + role->keypermission[i]->range_end.len + 2;
    struct permissions *p = malloc(bytes);
    if (!p)
        return NULL;
    *p = (struct permissions){ .refs = 1, .bytes = bytes };
    p->spans[PERMISSION_READ] = (struct permission_span *)(p + 1);
    p->spans[PERMISSION_WRITE] = p->spans[PERMISSION_READ] + count;
    uint8_t *to = (uint8_t *)(p->spans[PERMISSION_WRITE] + count);
    for (size_t i = 0; i < count; i++) {
        struct permission_span span = span_make(&to, role->keypermission[i]);
        if (!span.is_open && slice_compare(span.start, span.end) >= 0)
            continue; /* empty range */
        for (int kind = 0; kind < PERMISSION_KINDS; kind++) {
            if (kind_is_granted(role->keypermission[i], (enum permission_kind)kind))
                p->spans[kind][p->counts[kind]++] = span;
        }
    }
    for (int kind = 0; kind < PERMISSION_KINDS; kind++)
        p->counts[kind] = spans_merge(p->spans[kind], p->counts[kind]);
    return p;
}

struct permissions *permissions_union(struct permissions *const *sets, size_t count)
{
    if (count == 1)
        return permissions_ref(sets[0]);
    size_t spans = 0;
    for (size_t i = 0; i < count; i++)
        spans += sets[i]->counts[PERMISSION_READ] + sets[i]->counts[PERMISSION_WRITE];
    size_t bytes = sizeof(struct permissions) + count * sizeof(struct permissions *) +
                   spans * sizeof(struct permission_span);
    struct permissions *p = malloc(bytes);
    if (!p)
        return NULL;
    *p = (struct permissions){ .refs = 1, .bytes = bytes, .part_count = count };
    p->parts = (struct permissions **)(p + 1);
    for (size_t i = 0; i < count; i++)
        p->parts[i] = permissions_ref(sets[i]);
    struct permission_span *to = (struct permission_span *)(p->parts + count);
    for (int kind = 0; kind < PERMISSION_KINDS; kind++) {
        p->spans[kind] = to;
        for (size_t i = 0; i < count; i++) {
            memcpy(to, sets[i]->spans[kind], sets[i]->counts[kind] * sizeof *to);
            to += sets[i]->counts[kind];
        }
        p->counts[kind] = spans_merge(p->spans[kind], (uint32_t)(to - p->spans[kind]));
    }
    return p;
}

struct permissions *permissions_ref(struct permissions *p)
{
    p->refs++;
    return p;
}

void permissions_unref(struct permissions *p)
{
    if (!p)
        return;
    ASSERT(p->refs > 0);
    if (--p->refs > 0)
        return;
    for (size_t i = 0; i < p->part_count; i++)
        permissions_unref(p->parts[i]);
    free(p);
}

/* ---- lookup ---- */

const struct permission_span *permissions_find(const struct permissions *p,
                                               enum permission_kind kind, struct slice key)
{
    const struct permission_span *spans = p->spans[kind];
    uint32_t low = 0;
    uint32_t high = p->counts[kind];
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (slice_compare(spans[middle].start, key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (low == 0)
        return NULL;
    const struct permission_span *span = &spans[low - 1];
    return span->is_open || slice_compare(key, span->end) < 0 ? span : NULL;
}

bool permissions_allow(const struct permissions *p, enum permission_kind kind,
                       const struct key_range *range)
{
    const struct permission_span *span = permissions_find(p, kind, range->start);
    if (!span)
        return false;
    if (span->is_open || range->is_point || key_range_is_empty(range))
        return true;
    return !range->is_open && slice_compare(span->end, range->end) >= 0;
}
