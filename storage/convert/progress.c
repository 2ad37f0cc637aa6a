#include "storage/convert/progress.h"

#include "base/bytes.h"
#include "base/checksum.h"

constexpr size_t AT_PHASE = 8;
constexpr size_t AT_ROWS = 12;
constexpr size_t AT_NEXT = 20;

static MDB_val row_key(void)
{
    static char name[] = "conversion";
    return (MDB_val){ .mv_size = sizeof name - 1, .mv_data = name };
}

static uint64_t row_checksum(MDB_val row, uint64_t fingerprint)
{
    const uint8_t *bytes = row.mv_data;
    return checksum(slice_of(bytes + AT_PHASE, row.mv_size - AT_PHASE), fingerprint);
}

enum store_err convert_progress_put(struct store_writer *w, uint64_t fingerprint,
                                    const struct convert_progress *progress)
{
    MDB_val key = row_key();
    MDB_val row = { .mv_size = AT_NEXT + progress->next.size };
    int rc = mdb_put(w->txn, w->store->trees.meta, &key, &row, MDB_RESERVE);
    if (rc != MDB_SUCCESS)
        return store_err_of_mdb(rc);
    uint8_t *bytes = row.mv_data;
    put_le32(bytes + AT_PHASE, progress->phase);
    put_le64(bytes + AT_ROWS, progress->rows);
    slice_copy(bytes + AT_NEXT, buffer_slice(&progress->next));
    put_le64(bytes, row_checksum(row, fingerprint));
    return STORE_OK;
}

enum store_err convert_progress_get(struct store_writer *w, uint64_t fingerprint,
                                    struct convert_progress *progress)
{
    MDB_val key = row_key();
    MDB_val row;
    int rc = mdb_get(w->txn, w->store->trees.meta, &key, &row);
    if (rc != MDB_SUCCESS)
        return rc == MDB_NOTFOUND ? STORE_E_GONE : store_err_of_mdb(rc);
    const uint8_t *bytes = row.mv_data;
    if (row.mv_size < AT_NEXT || get_le64(bytes) != row_checksum(row, fingerprint))
        return STORE_E_GONE;
    progress->phase = get_le32(bytes + AT_PHASE);
    progress->rows = get_le64(bytes + AT_ROWS);
    buffer_truncate(&progress->next, 0);
    return buffer_add(&progress->next, slice_of(bytes + AT_NEXT, row.mv_size - AT_NEXT))
               ? STORE_OK
               : STORE_E_NOMEM;
}

enum store_err convert_progress_remove(struct store_writer *w)
{
    MDB_val key = row_key();
    return store_err_of_mdb(mdb_del(w->txn, w->store->trees.meta, &key, nullptr));
}
