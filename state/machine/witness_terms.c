#include "state/machine/witness_terms.h"

#include "base/bytes.h"
#include "state/machine/internal.h"

enum { AT_WITNESS = 0, AT_TERM = 8, AT_LEADER = 16 };

struct slice witness_terms_encode(const struct witness_terms *list,
                                  uint8_t bytes[WITNESS_TERMS_BYTES_MAX])
{
    for (size_t i = 0; i < list->count; i++) {
        uint8_t *item = bytes + i * WITNESS_TERM_BYTES;
        put_le64(item + AT_WITNESS, list->items[i].witness);
        put_le64(item + AT_TERM, list->items[i].term);
        put_le64(item + AT_LEADER, list->items[i].leader);
    }
    return slice_of(bytes, (size_t)list->count * WITNESS_TERM_BYTES);
}

bool witness_terms_decode(struct slice in, struct witness_terms *ret_list)
{
    *ret_list = (struct witness_terms){ .count = 0 };
    if (in.size > WITNESS_TERMS_BYTES_MAX || in.size % WITNESS_TERM_BYTES != 0)
        return false;
    for (size_t at = 0; at < in.size; at += WITNESS_TERM_BYTES)
        ret_list->items[ret_list->count++] = (struct witness_term){
            .witness = get_le64(in.data + at + AT_WITNESS),
            .term = get_le64(in.data + at + AT_TERM),
            .leader = get_le64(in.data + at + AT_LEADER),
        };
    return true;
}

/* A majority of the members spans both sites, which have compared their lists by then. Otherwise
 * the oldest items matter most, since that is where the sites parted, and they must outlast any
 * number of later elections. */
void witness_terms_advance(struct witness_terms *list, struct slice payload)
{
    enum { MIDDLE = WITNESS_TERMS_MAX / 2 };
    struct witness_terms won;
    if (!witness_terms_decode(payload, &won) || won.count != 1) {
        list->count = 0;
        return;
    }
    if (list->count == WITNESS_TERMS_MAX) {
        list->count--;
        memmove(&list->items[MIDDLE], &list->items[MIDDLE + 1],
                (list->count - MIDDLE) * sizeof list->items[0]);
    }
    list->items[list->count++] = won.items[0];
}

struct witness_terms witness_terms_conflict(const struct witness_terms *ours,
                                            const struct witness_terms *theirs)
{
    for (const struct witness_term *a = ours->items; a < ours->items + ours->count; a++)
        for (const struct witness_term *b = theirs->items; b < theirs->items + theirs->count; b++)
            if (a->witness == b->witness && a->term == b->term && a->leader != b->leader)
                return (struct witness_terms){ .count = 2, .items = { *a, *b } };
    return (struct witness_terms){ .count = 0 };
}

/* ---- in the state machine ---- */

const struct witness_terms *machine_witness_terms(const struct machine *m)
{
    return &m->witness_terms;
}

bool machine_witness_terms_load(void *owner, struct slice key, struct slice row)
{
    struct machine *m = owner;
    return key.size == 0 && witness_terms_decode(row, &m->witness_terms);
}

/* A cluster that has never needed its witness has no row. */
enum machine_err machine_witness_terms_on_term(struct machine_write *w)
{
    struct witness_terms *list = &w->m->witness_terms;
    uint8_t row[WITNESS_TERMS_BYTES_MAX];
    bool has_row = list->count > 0;
    witness_terms_advance(list, w->entry.payload);
    if (list->count > 0)
        return machine_row_put(w, MACHINE_TABLE_WITNESS_TERMS, slice_of(NULL, 0),
                               witness_terms_encode(list, row));
    return has_row ? machine_row_remove(w, MACHINE_TABLE_WITNESS_TERMS, slice_of(NULL, 0))
                   : MACHINE_OK;
}
