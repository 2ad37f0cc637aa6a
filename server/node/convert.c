#include "server/node/convert.h"

#include <signal.h>

#include "base/log.h"
#include "server/node/replica/state.h"
#include "storage/convert/convert.h"

/* The event loop reads these signals, and a conversion may keep it from starting for minutes. */
static void stop_signals_deliver(void)
{
    sigset_t set;
    sigset_t saved;
    sigemptyset(&set);
    sigaddset(&set, SIGTERM);
    sigaddset(&set, SIGINT);
    if (pthread_sigmask(SIG_UNBLOCK, &set, &saved) == 0)
        IGNORE(pthread_sigmask(SIG_SETMASK, &saved, nullptr) != 0, "the set is valid");
}

static void on_progress(void *owner, uint32_t percent)
{
    uint32_t *logged_percent = owner;
    if (percent != *logged_percent)
        LOG_INFOF("converting the store to the new format", log_number("percent", percent));
    *logged_percent = percent;
    stop_signals_deliver();
}

enum store_err node_store_convert(const struct node *node, struct error *error)
{
    uint32_t logged_percent = UINT32_MAX;
    const struct store_convert_options options = {
        .store = node_store_options(node),
        .cache_bytes = node->options.prewarm_bytes_max,
        .on_progress = on_progress,
        .owner = &logged_percent,
    };
    uint64_t began_us = node->io->ops->now_us(node->io);
    enum store_err err = store_convert(&options, error);
    if (err == STORE_OK)
        LOG_INFOF("converted the store; earlier versions can no longer use this data directory",
                  log_seconds("took", node->io->ops->now_us(node->io) - began_us));
    return err;
}
