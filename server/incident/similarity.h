/* similarity.h: compares the byte distributions of a key's old and new value.
 *
 * Thread: any; pure. Bounds: reads at most 256 bytes of each value. */
#ifndef SERVER_INCIDENT_SIMILARITY_H
#define SERVER_INCIDENT_SIMILARITY_H

#include "base/slice.h"

/* Returns the cosine similarity of the byte histograms, in thousandths. */
uint32_t similarity_cosine(struct slice old, struct slice new);

/* Whether the value was emptied, or replaced by another kind of data. A low cosine alone does not
 * show that: two short random tokens have few bytes in common too. */
bool similarity_is_destroyed(struct slice old, struct slice new);

#endif
