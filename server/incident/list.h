/* list.h: how the leader edits its draft of the list of incidents (state/machine/incident.h).
 *
 * Thread:   any; pure.
 * Bounds:   a full list drops a routine incident for each new one, and never an open alert. */
#ifndef SERVER_INCIDENT_LIST_H
#define SERVER_INCIDENT_LIST_H

#include "state/machine/incident.h"

/* A directory is a prefix that ends with '/' or ':', or the word that a key such as "user17" begins
 * with. Arbitrary prefixes would not do, since any run of adjacent keys is all of some prefix.
 * These return the longest one that fits in an extent, as a part of their first argument. */
struct slice directory_of(struct slice key);
struct slice directory_parent(struct slice directory); /* which must not be empty */
struct slice directory_common(struct slice a, struct slice b);

/* A pointer into the list is valid until the next addition or removal. */
struct incident *list_incident(struct incidents *list, uint64_t id); /* or NULL */
struct incident *list_add_incident(struct incidents *list, uint64_t wall_ms);
void list_remove_incident(struct incidents *list, struct incident *i);

/* Makes it an alert, unless so many are open that they would leave no space for new incidents. */
void list_raise_alert(struct incidents *list, struct incident *i, uint64_t wall_ms);

/* Whether the draft is worth a proposal. An ongoing incident is refreshed less and less often. */
bool list_is_outdated(const struct incidents *replicated, const struct incidents *draft);

#endif
