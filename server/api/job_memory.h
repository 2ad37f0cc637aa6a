/* job_memory.h: bounds the memory in which read jobs build their responses.
 *
 * The size of a response is known only when it is built, and only then can it be charged. So every
 * job may use an eighth of response_bytes_max, and one job at a time holds a permit for more. A job
 * that is denied the permit fails, and its read waits without a thread until the permit is free.
 * Root and the control socket need no permit.
 *
 * Owner:    the job, in place.
 * Thread:   job_memory_admits and the arena's meter run in the job; the rest on the loop. */
#ifndef SERVER_API_JOB_MEMORY_H
#define SERVER_API_JOB_MEMORY_H

#include <stdatomic.h>

#include "base/arena.h"
#include "base/assert.h"

/* All zeros is a valid argument of job_memory_done. */
struct job_memory {
    struct arena_meter meter;
    atomic_bool *permit_is_taken;
    uint64_t allowance_bytes;
    bool has_permit;
    bool was_denied; /* the job has failed for want of the permit */
};

struct long_read;

/* Meters `arena` for a job of this read. If the read needs the permit, takes it in advance. */
void job_memory_init(struct job_memory *m, const struct long_read *read, struct arena *arena);

/* Whether the job may use this much in all. For memory outside of the arena. */
bool job_memory_admits(struct job_memory *m, size_t total_bytes) MUST_USE;

/* Call when the response has been charged or freed. */
void job_memory_done(struct job_memory *m);

#endif
