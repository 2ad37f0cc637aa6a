#include "backup/restore/wait.h"

#include "rpc/loop/loop.h"

void wait_end(void *wait)
{
    struct wait *w = wait;
    w->is_over = true;
    loop_stop(w->loop);
}

bool wait_for(const struct wait *wait)
{
    while (!wait->is_over) {
        if (loop_run(wait->loop) != LOOP_OK)
            return false;
    }
    return true;
}
