/* similarity.h: compares the byte distributions of a key's old and new value.
 *
 * Thread: any; pure. Bounds: reads at most 256 bytes of each value. */
#ifndef SERVER_INCIDENT_SIMILARITY_H
#define SERVER_INCIDENT_SIMILARITY_H

#include "base/slice.h"

/* Returns the cosine similarity of the byte histograms, in thousandths. */
uint32_t similarity_cosine(struct slice old, struct slice new);

/* Whether the value was emptied, or turned to noise. Neither replacing a token with another nor
 * putting the old value back is that. */
bool similarity_is_destroyed(struct slice old, struct slice new);

#endif
