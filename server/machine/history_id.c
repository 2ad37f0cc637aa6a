#include "server/machine/history_id.h"

#include "base/bytes.h"
#include "server/members/epoch.h"

enum { AT_BEGAN = 0, AT_SOURCE = 8, AT_FIRST_TERM = 16, AT_FORCED = 24, AT_PROMOTED = 32 };

static bool is_same_incarnation(const struct history_id *a, const struct history_id *b)
{
    return a->began_ms == b->began_ms && a->source_ms == b->source_ms &&
           a->first_term == b->first_term && a->is_promoted == b->is_promoted;
}

uint64_t history_began_ms(const struct history_id *id)
{
    return id->forced_ms != 0 ? id->forced_ms : id->began_ms;
}

/* Of two promotions from the same incarnation, the loser may well have started last, so their
 * epochs decide, as they do between the clusters themselves (epoch.h). A bootstrap supersedes
 * nothing: an empty cluster that reuses the ID must not make a standby discard its data. A forced
 * restart may have been meant to abandon an earlier incarnation, so only the promotion that fences
 * it outranks it. */
static bool is_later_incarnation(const struct history_id *other, const struct history_id *own)
{
    if (own->began_ms == 0)
        return other->began_ms != 0;
    bool are_rivals = other->is_promoted && own->is_promoted && other->source_ms == own->source_ms;
    if (are_rivals && epoch_is_claimed(other->first_term) != epoch_is_claimed(own->first_term))
        return epoch_is_claimed(other->first_term);
    if (are_rivals && epoch_of(other->first_term) != epoch_of(own->first_term))
        return other->first_term > own->first_term;
    bool fences_own = other->is_promoted && other->source_ms == own->began_ms;
    return epoch_of(other->first_term) > 0 && other->began_ms > own->began_ms &&
           (fences_own || history_began_ms(other) > own->forced_ms);
}

enum history_order history_compare(const struct history_id *other, const struct history_id *own)
{
    if (!is_same_incarnation(other, own))
        return is_later_incarnation(other, own) ? HISTORY_LATER : HISTORY_NOT_LATER;
    if (other->forced_ms == own->forced_ms)
        return HISTORY_SAME;
    return other->forced_ms > own->forced_ms ? HISTORY_LATER : HISTORY_NOT_LATER;
}

bool history_pos_is_later(const struct history_pos *other, const struct history_pos *own)
{
    enum history_order order = history_compare(&other->id, &own->id);
    return order == HISTORY_LATER ||
           (order == HISTORY_SAME && position_is_newer(other->pos, own->pos));
}

void history_id_encode(const struct history_id *id, uint8_t bytes[HISTORY_ID_BYTES])
{
    put_le64(bytes + AT_BEGAN, id->began_ms);
    put_le64(bytes + AT_SOURCE, id->source_ms);
    put_le64(bytes + AT_FIRST_TERM, id->first_term);
    put_le64(bytes + AT_FORCED, id->forced_ms);
    bytes[AT_PROMOTED] = id->is_promoted;
}

struct history_id history_id_decode(const uint8_t bytes[HISTORY_ID_BYTES])
{
    return (struct history_id){ .began_ms = get_le64(bytes + AT_BEGAN),
                                .source_ms = get_le64(bytes + AT_SOURCE),
                                .first_term = get_le64(bytes + AT_FIRST_TERM),
                                .forced_ms = get_le64(bytes + AT_FORCED),
                                .is_promoted = bytes[AT_PROMOTED] != 0 };
}
