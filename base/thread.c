#include "base/thread.h"

int thread_start(pthread_t *ret_thread, size_t stack_bytes, void *(*run)(void *owner), void *owner)
{
    pthread_attr_t attributes;
    int err = pthread_attr_init(&attributes);
    if (err != 0)
        return err;
    err = pthread_attr_setstacksize(&attributes, stack_bytes);
    if (err == 0)
        err = pthread_create(ret_thread, &attributes, run, owner);
    pthread_attr_destroy(&attributes);
    return err;
}
