/* series.h: a directory of numbered objects that is listed newest first.
 *
 * Object stores list names only in ascending order, and not all of them can start in the middle.
 * Nearly every reader wants the newest objects, so a name begins with a sort key that decreases as
 * the number grows: the nines' complement of its 20 digits (the "log tail" pattern of Azure's table
 * design guide). A reader then stops as soon as it has what it needs, however many older objects
 * there are (A1). Two slashes in the key keep the directories of a file system small:
 *
 *   log/999999999999/9998/7654-00000000000000012345.seg
 *
 * A versioned bucket keeps a delete marker for each removed name, and passes all of them until it
 * has filled a page. A listing can end only at the end of a prefix, so a reader of a series that is
 * mostly removed lists it in ranges: the numbers that share a prefix of their keys.
 *
 * Thread:   that of the repository handle; series_list blocks.
 * Errors:   as in repository.h. */
#ifndef BACKUP_FORMAT_SERIES_H
#define BACKUP_FORMAT_SERIES_H

#include "backup/repository/repository.h"

enum { SERIES_KEY_BYTES = 23 }; /* with the slashes and the hyphen, without the NUL */

struct series_key {
    char text[SERIES_KEY_BYTES + 1];
};

struct series_key series_key(uint64_t number);

/* Returns false unless the text begins with a key. */
bool series_key_parse(const char *text, uint64_t *ret_number);

/* What a reader needs of a series. Zeroed, it is everything. */
struct series_query {
    /* Higher numbers are skipped; NULL: none. The visitor may lower it at any time. A skip of any
     * length costs two pages, and then up to nine listings per digit of the ceiling. */
    const uint64_t *ceiling;
    /* The visitor expects to stop near this number, though it may go on; 0: it cannot tell. This
     * costs a listing of one name, and one for each digit of the distance beyond that number. */
    uint64_t reach;
    size_t wanted;     /* without `reach`: as for repository_list_first */
    bool with_removed; /* see repository_list_with_removed */
};

/* Visits the objects in `dir`, which ends with a slash, in descending order of their numbers. Only
 * the key is checked, so the visitor must still parse the name. */
enum repository_err series_list(struct repository *r, const char *dir, struct series_query query,
                                repository_visit_fn *visit, void *owner) MUST_USE;

/* The part of a series that a pruner has yet to go through. */
struct series_span {
    uint64_t floor;
    uint64_t ceiling;     /* UINT64_MAX: unknown, so the span is not divided */
    uint64_t duration_ms; /* in which its objects were written, at about one a second at most */
};

/* Like series_list, for all of a span. Each listing covers a few hours of it, so that the store
 * responds in time even if it has only delete markers there. */
enum repository_err series_sweep(struct repository *r, const char *dir, struct series_span span,
                                 repository_visit_fn *visit, void *owner) MUST_USE;

#endif
