#include "tools/ctl/cli/watcher.h"

bool ctl_watcher_open(const struct ctl *ctl, struct client_watcher **ret_watcher,
                      struct ctl_error *ret_error)
{
    struct client_error why;
    struct client_watcher_options options = { .owns_client = true,
                                              .watch_count_max = CTL_WATCH_COUNT_MAX };
    if (!ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &options.client,
                         ret_error))
        return false;
    if (client_watcher_open(ret_watcher, &options, &why))
        return true;
    client_close(options.client);
    return ctl_error_of_call(&why, ret_error);
}
