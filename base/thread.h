/* thread.h: starts threads with a stack of known size. The default is 8 MiB in glibc, but 128 KiB
 * in musl, which two of our larger frames would overflow. */
#ifndef BASE_THREAD_H
#define BASE_THREAD_H

#include <pthread.h>
#include <stddef.h>

#include "base/assert.h"

/* For threads of which there are few. The whole stack counts against `ulimit -d`. */
enum { THREAD_STACK_BYTES = 8 << 20 };

/* Like pthread_create. Returns 0 or an errno value. */
int thread_start(pthread_t *ret_thread, size_t stack_bytes, void *(*run)(void *owner), void *owner)
    MUST_USE;

#endif
