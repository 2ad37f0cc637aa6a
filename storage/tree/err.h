/* err.h: errors from reading or writing LMDB. */
#ifndef STORAGE_TREE_ERR_H
#define STORAGE_TREE_ERR_H

#include "base/error.h"
#include "base/older_format.h"

#define STORE_ERRORS(X)                                                            \
    X(STORE_OK, "ok")                                                              \
    X(STORE_E_NOMEM, "out of memory")                                              \
    X(STORE_E_IO, "the store cannot be read or written")                           \
    X(STORE_E_NOSPACE, "no space on the disk or in the map for the store")         \
    X(STORE_E_VERSION, "the store was written by a newer version of this program") \
    X(STORE_E_OLDER, "the store " OLDER_FORMAT_TEXT)                               \
    X(STORE_E_FOREIGN, "the store belongs to another cluster")                     \
    X(STORE_E_CORRUPT, "a row in the store has a bad checksum")                    \
    X(STORE_E_INTERNAL, "internal error in LMDB, with no evidence of damage")      \
    X(STORE_E_GONE, "no longer in the log store")

enum store_err { STORE_ERRORS(ERROR_CONSTANT) };

const char *store_strerror(enum store_err err);

/* Maps an LMDB result code to store_err. Callers must handle an expected MDB_NOTFOUND first. */
enum store_err store_err_of_mdb(int mdb_code);

#endif
