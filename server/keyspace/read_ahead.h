/* read_ahead.h: reads in advance what applying a command will read, so that its pages are in memory
 * when the loop applies it (I10).
 *
 * Reads too much rather than too little, but stops after READ_AHEAD_KEYS_MAX keys of ranges (an
 * empty range counts as one, a long key as several), and after READ_AHEAD_VALUE_BYTES_MAX of
 * values. Changes nothing, and its result decides nothing: apply reads everything again.
 *
 * Thread:   the view's. */
#ifndef SERVER_KEYSPACE_READ_AHEAD_H
#define SERVER_KEYSPACE_READ_AHEAD_H

#include "storage/kv/kv.h"

enum { READ_AHEAD_KEYS_MAX = 1000, READ_AHEAD_VALUE_BYTES_MAX = 32 << 20 };

/* payload: of an entry with a command. `scratch` is reset. */
void keyspace_read_ahead(struct kv_view *view, struct slice payload, struct arena *scratch);

#endif
