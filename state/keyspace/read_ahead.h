/* read_ahead.h: reads in advance what a command will read, so that the pages are in memory when the
 * event loop applies it (I10).
 *
 * It errs on the side of reading too much, but stops after READ_AHEAD_KEYS_MAX keys in ranges (an
 * empty range counts as one key, a long key as several) and READ_AHEAD_VALUE_BYTES_MAX of values.
 * It has no effect on results, because apply reads everything again.
 *
 * Thread:   the one that uses the view. */
#ifndef STATE_KEYSPACE_READ_AHEAD_H
#define STATE_KEYSPACE_READ_AHEAD_H

#include "storage/kv/kv.h"

enum { READ_AHEAD_KEYS_MAX = 1000, READ_AHEAD_VALUE_BYTES_MAX = 32 << 20 };

/* `payload` is that of a command entry. `scratch` is reset. */
void keyspace_read_ahead(struct kv_view *view, struct slice payload, struct arena *scratch);

/* Likewise, with a higher limit on keys, and on the event loop. Returns false if a row is damaged,
 * or the command needs more than the limits allow. */
enum { VERIFY_AHEAD_KEYS_MAX = 20000 };
bool keyspace_verify_ahead(struct kv_view *view, struct slice payload, struct arena *scratch);

#endif
