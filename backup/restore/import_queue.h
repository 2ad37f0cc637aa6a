/* import_queue.h: makes the chunks of an import in a job, ahead of their consumer.
 *
 * Reading and compressing the rows takes longer than writing them to a store, so a restore does
 * both at once.
 *
 * Owner:    the caller. Nothing else may use the import, or its file, while the queue exists.
 * Thread:   the loop's; blocking. The import reports its progress on the job's thread.
 * Bounds:   IMPORT_QUEUE_CHUNKS chunks.
 * Errors:   those of snapshot_import_next, after all earlier chunks. */
#ifndef BACKUP_RESTORE_IMPORT_QUEUE_H
#define BACKUP_RESTORE_IMPORT_QUEUE_H

#include "storage/snapshot/import.h"

enum { IMPORT_QUEUE_CHUNKS = 16 };

struct import_queue;
struct loop;

/* Returns nullptr if out of memory. */
struct import_queue *import_queue_new(struct loop *loop, struct snapshot_import *import);

/* Waits for the job. Accepts nullptr. */
void import_queue_free(struct import_queue *q);

/* Like snapshot_import_next. Returns BOLT_E_IO if the loop has failed. */
enum bolt_err import_queue_next(struct import_queue *q, struct slice *ret_chunk, bool *ret_last)
    MUST_USE;

#endif
