/* older_format.h: how to refuse data in a format that is no longer read
 * (docs/internals/formats.md). Snapshot files are in etcd's format, so every version reads them. */
#ifndef BASE_OLDER_FORMAT_H
#define BASE_OLDER_FORMAT_H

/* Follows the name of the data: "the store " OLDER_FORMAT_TEXT. */
#define OLDER_FORMAT_TEXT                                                                        \
    "was written by an older version, in a format that this one does not read; run the cluster " \
    "with that version, take a snapshot with `holdfastctl snapshot save`, and restore it with "  \
    "this version, using new data directories and a new backup repository"

#endif
