#include "state/machine/repair.h"

#include "base/bytes.h"
#include "state/machine/internal.h"

const struct repairs *machine_repairs(const struct machine *m)
{
    return &m->repairs;
}

size_t repairs_find_from(const struct repairs *r, int64_t revision)
{
    size_t low = 0, high = r->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (r->runs[middle].last_revision < revision)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

bool repairs_have(const struct repairs *r, int64_t revision)
{
    size_t at = repairs_find_from(r, revision);
    return at < r->count && r->runs[at].first_revision <= revision;
}

int64_t repairs_known_since(const struct repairs *r)
{
    return r->count == REPAIR_RUNS_MAX ? r->runs[0].first_revision : 0;
}

/* ---- rows: the key is a run's first revision, and the value its last, both big-endian ---- */

static struct slice revision_encode(uint8_t to[static sizeof(int64_t)], int64_t revision)
{
    put_be64(to, (uint64_t)revision);
    return slice_of(to, sizeof(int64_t));
}

bool machine_repair_load(void *owner, struct slice key, struct slice row)
{
    struct repairs *r = &((struct machine *)owner)->repairs;
    if (key.size != sizeof(int64_t) || row.size != sizeof(int64_t) || r->count == REPAIR_RUNS_MAX)
        return false;
    r->runs[r->count++] =
        (struct repair_run){ (int64_t)get_be64(key.data), (int64_t)get_be64(row.data) };
    return true;
}

enum machine_err machine_repair_record(struct machine_write *w)
{
    struct repairs *r = &w->m->repairs;
    uint8_t key[sizeof(int64_t)], row[sizeof(int64_t)];
    int64_t revision = w->entry.revision;
    bool continues = r->count > 0 && r->runs[r->count - 1].last_revision == revision - 1;
    if (!continues && r->count == REPAIR_RUNS_MAX) {
        enum machine_err err = machine_row_remove(w, MACHINE_TABLE_REPAIRS,
                                                  revision_encode(key, r->runs[0].first_revision));
        if (err != MACHINE_OK)
            return err;
        memmove(r->runs, r->runs + 1, --r->count * sizeof *r->runs);
    }
    if (!continues)
        r->runs[r->count++].first_revision = revision;
    struct repair_run *run = &r->runs[r->count - 1];
    run->last_revision = revision;
    return machine_row_put(w, MACHINE_TABLE_REPAIRS, revision_encode(key, run->first_revision),
                           revision_encode(row, revision));
}
