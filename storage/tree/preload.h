/* preload.h: loads the pages of several rows from disk in parallel, since reading them through the
 * map would fault on one page at a time.
 *
 * Internal to storage/. Thread: any. It blocks.
 * Bounds: READAHEAD_REQUESTS_MAX requests in flight per thread. */
#ifndef STORAGE_TREE_PRELOAD_H
#define STORAGE_TREE_PRELOAD_H

#include "base/slice.h"

enum { PRELOAD_SPANS_MAX = 64 };

/* Returns whether this thread has had a major page fault since it last asked. A system call. */
bool preload_is_due(void);

/* Loads these parts of LMDB's map, and sorts the array. */
void preload_spans(struct slice *spans, size_t count);

#endif
