#include "storage/tree/err.h"

#include <errno.h>
#include <lmdb.h>

DEFINE_STRERROR(store_strerror, enum store_err, STORE_ERRORS)

/* MDB_PANIC follows a failed write of LMDB's meta page, which is an I/O error rather than damage.
 */
enum store_err store_err_of_mdb(int mdb_code)
{
    switch (mdb_code) {
    case MDB_SUCCESS:
        return STORE_OK;
    case MDB_MAP_FULL:
    case ENOSPC:
    case EDQUOT:
    case EFBIG:
        return STORE_E_NOSPACE;
    case ENOMEM:
    case MDB_READERS_FULL:
    case MDB_TLS_FULL:
        return STORE_E_NOMEM;
    case MDB_VERSION_MISMATCH:
        return STORE_E_VERSION;
    case MDB_NOTFOUND:
    case MDB_PAGE_NOTFOUND:
    case MDB_CORRUPTED:
    case MDB_INVALID:
    case MDB_INCOMPATIBLE:
    case MDB_CURSOR_FULL: /* only a cycle makes a tree that deep */
    /* A read transaction keeps returning this after it hits a damaged page, and views are shared.
     * Write transactions are aborted at their first error, so they never see it. */
    case MDB_BAD_TXN:
        return STORE_E_CORRUPT;
    /* A damaged page can cause these, but so can a bug (storage/store/diagnose.h). */
    case MDB_PAGE_FULL:
    case MDB_BAD_VALSIZE:
    case MDB_TXN_FULL:
    case MDB_KEYEXIST:
    case MDB_DBS_FULL:
    case MDB_BAD_DBI:
    case MDB_BAD_RSLOT:
        return STORE_E_INTERNAL;
    default:
        return STORE_E_IO;
    }
}
