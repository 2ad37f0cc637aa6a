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

/* Visits the objects in `dir`, which ends with a slash, in descending order of their numbers. Skips
 * those above *ceiling, which the visitor may lower at any time; NULL skips nothing. A skip of any
 * length costs two pages, and then up to nine listings per digit of the ceiling. Only the key is
 * checked, so the visitor must still parse the name. */
enum repository_err series_list(struct repository *r, const char *dir, const uint64_t *ceiling,
                                repository_visit_fn *visit, void *owner) MUST_USE;

/* Likewise, with repository_list_with_removed. */
enum repository_err series_list_with_removed(struct repository *r, const char *dir,
                                             const uint64_t *ceiling, repository_visit_fn *visit,
                                             void *owner) MUST_USE;

#endif
