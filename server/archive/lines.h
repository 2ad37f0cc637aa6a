/* lines.h: the lines of a cluster, in the order in which they began.
 *
 * Thread:   that of the repository's handle; blocking. */
#ifndef SERVER_ARCHIVE_LINES_H
#define SERVER_ARCHIVE_LINES_H

#include "server/backup/stored.h"

/* Goes on from `line` to the next one; from the name "" to the first. *ret_found is false if there
 * is none. */
enum repository_err lines_next(struct repository *r, struct place_line *line, bool *ret_found)
    __attribute__((warn_unused_result));

/* Finds the line of a cluster that has taken over from the one that writes this line, or to which
 * that one has to give way. */
enum repository_err lines_find_successor(struct repository *r, const struct place_line *place,
                                         struct line *ret_line, bool *ret_found)
    __attribute__((warn_unused_result));

/* Finds a cluster with another id that was restored from this one after `after_ms`. *ret_id 0:
 * there is none. */
enum repository_err lines_find_restored(struct repository *r, uint64_t cluster_id,
                                        uint64_t after_ms, uint64_t *ret_id)
    __attribute__((warn_unused_result));

/* A leader that dies right after it has begun a line leaves an empty one, and the next leader
 * begins another. Which of the two has the later name depends on their clocks. *ret_is: this line
 * is the empty one, and `other` is the one that counts. */
enum repository_err lines_is_abandoned(struct repository *r, const struct line *line,
                                       const struct line *other, bool *ret_is)
    __attribute__((warn_unused_result));

#endif
