#include "state/machine/lineage.h"

#include <string.h>

#include "base/bytes.h"
#include "base/checksum.h"

enum { AT_HISTORY = 0, AT_EPOCH = 8, AT_TIMELINE = 16, AT_UNRECORDED = 20 };

const char *epoch_reason_name(enum epoch_reason reason)
{
    static const char *const names[EPOCH_REASON_COUNT] = {
        [EPOCH_BOOTSTRAP] = "bootstrap",  [EPOCH_RESTORE] = "restore",
        [EPOCH_FORCE] = "forced restart", [EPOCH_PROMOTION] = "promotion",
        [EPOCH_UNFENCE] = "lifted fence", [EPOCH_DIVERGENCE] = "divergence",
    };
    return names[reason];
}

enum lineage_order lineage_compare(const struct lineage *other, const struct lineage *own)
{
    if (other->history != own->history)
        return own->history == 0 ? LINEAGE_LATER : LINEAGE_NOT_LATER;
    if (other->epoch == own->epoch)
        return LINEAGE_SAME;
    bool is_later = other->timeline != own->timeline ? other->timeline > own->timeline
                                                     : other->unrecorded > own->unrecorded;
    return is_later ? LINEAGE_LATER : LINEAGE_NOT_LATER;
}

bool lineage_pos_is_later(const struct lineage_pos *other, const struct lineage_pos *own)
{
    enum lineage_order order = lineage_compare(&other->id, &own->id);
    return order == LINEAGE_LATER ||
           (order == LINEAGE_SAME && position_is_newer(other->pos, own->pos));
}

void lineage_encode(const struct lineage *id, uint8_t bytes[LINEAGE_BYTES])
{
    put_le64(bytes + AT_HISTORY, id->history);
    put_le64(bytes + AT_EPOCH, id->epoch);
    put_le32(bytes + AT_TIMELINE, id->timeline);
    put_le32(bytes + AT_UNRECORDED, id->unrecorded);
}

struct lineage lineage_decode(const uint8_t bytes[LINEAGE_BYTES])
{
    return (struct lineage){ .history = get_le64(bytes + AT_HISTORY),
                             .epoch = get_le64(bytes + AT_EPOCH),
                             .timeline = get_le32(bytes + AT_TIMELINE),
                             .unrecorded = get_le32(bytes + AT_UNRECORDED) };
}

/* ---- sets of epochs ---- */

static uint64_t epoch_hash(uint64_t history, uint64_t epoch)
{
    return checksum_u64(history, epoch) | 1;
}

static bool hash_find(const struct epoch_set *set, uint64_t hash)
{
    for (size_t i = 0; i < EPOCH_SET_MAX; i++)
        if (set->hashes[i] == hash)
            return true;
    return false;
}

static void hash_add(struct epoch_set *set, uint64_t hash)
{
    if (hash == 0 || hash_find(set, hash))
        return;
    memmove(set->hashes + 1, set->hashes, sizeof set->hashes - sizeof hash);
    set->hashes[0] = hash;
}

bool epoch_set_has(const struct epoch_set *set, uint64_t history, uint64_t epoch)
{
    return hash_find(set, epoch_hash(history, epoch));
}

void epoch_set_add(struct epoch_set *set, uint64_t history, uint64_t epoch)
{
    hash_add(set, epoch_hash(history, epoch));
}

void epoch_set_merge(struct epoch_set *set, const struct epoch_set *other)
{
    for (size_t i = EPOCH_SET_MAX; i > 0; i--)
        hash_add(set, other->hashes[i - 1]);
}

void epoch_set_encode(const struct epoch_set *set, uint8_t bytes[EPOCH_SET_BYTES])
{
    for (size_t i = 0; i < EPOCH_SET_MAX; i++)
        put_le64(bytes + 8 * i, set->hashes[i]);
}

struct epoch_set epoch_set_decode(const uint8_t *bytes, size_t size)
{
    struct epoch_set set = { { 0 } };
    for (size_t i = 0; size == EPOCH_SET_BYTES && i < EPOCH_SET_MAX; i++)
        set.hashes[i] = get_le64(bytes + 8 * i);
    return set;
}
