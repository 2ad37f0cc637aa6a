#include "backup/format/tail.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/sort.h"

bool tail_put(struct repository *r, struct segment *end, const struct raft_entry *entries,
              size_t count, struct error *error)
{
    uint8_t *bytes;
    size_t size;
    struct segment tail = { .timeline = end->timeline,
                            .prev_checksum = end->checksum,
                            .is_tail = true };
    ASSERT(count > 0 && entries[0].pos.index == end->last.index + 1);
    if (!segment_pack(repository_keys(r), &tail, entries, count, &bytes, &size))
        return error_set(error, "out of memory");
    uint64_t number = segment_tail_number(&tail);
    struct object_path name = path_numbered(&tail.timeline, "tail", number);
    enum repository_err err = repository_create(r, name.text, slice_of(bytes, size));
    free(bytes);
    if (err != REPOSITORY_OK && err != REPOSITORY_E_EXISTS)
        return repository_explain(r, error);
    struct segment other;
    if (err != REPOSITORY_OK &&
        fetch_tail_header(r, &tail.timeline, number, &other, error) != FETCH_OK)
        return false;
    *end = tail;
    return true;
}

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct tails *tails = owner;
    tails->count += path_parse_numbered(entry->name, "tail", &tails->items[tails->count].number);
    return tails->count < TAILS_MAX;
}

static int tail_compare(const void *a, const void *b, void *owner)
{
    (void)owner;
    struct raft_pos x = ((const struct tail *)a)->last, y = ((const struct tail *)b)->last;
    return position_is_newer(y, x) - position_is_newer(x, y);
}

bool tails_list(struct repository *r, const struct timeline_id *timeline, struct tails *ret_tails,
                struct error *error)
{
    struct object_path dir = path_dir(timeline, "tail");
    size_t kept = 0;
    ret_tails->count = 0;
    error_clear(&ret_tails->damaged);
    if (repository_list(r, dir.text, "", on_name, ret_tails) != REPOSITORY_OK)
        return repository_explain(r, error);
    if (ret_tails->count == TAILS_MAX)
        return error_set(error, "%s has %d files or more: remove foreign ones", dir.text,
                         TAILS_MAX);
    for (size_t i = 0; i < ret_tails->count; i++) {
        struct segment head;
        uint64_t number = ret_tails->items[i].number;
        enum fetch_err err = fetch_tail_header(r, timeline, number, &head, &ret_tails->damaged);
        if (err == FETCH_FAILED)
            return error_copy(error, &ret_tails->damaged);
        if (err == FETCH_OK)
            ret_tails->items[kept++] = (struct tail){ number, head.prev_checksum & INT64_MAX,
                                                      head.first_index, head.last };
    }
    ret_tails->count = kept;
    sort_stable(ret_tails->items, kept, sizeof *ret_tails->items, tail_compare, NULL);
    return true;
}

static const struct tail *previous_find(const struct tails *tails, const struct tail *tail)
{
    for (size_t i = 0; i < tails->count; i++)
        if (tails->items[i].number == tail->previous &&
            tails->items[i].first_index < tail->first_index)
            return &tails->items[i];
    return NULL;
}

const struct tail *tails_next(const struct tails *tails, uint64_t index)
{
    const struct tail *tail = tails->count > 0 ? &tails->items[0] : NULL;
    while (tail && tail->first_index > index + 1)
        tail = previous_find(tails, tail);
    return tail && tail->last.index > index ? tail : NULL;
}
