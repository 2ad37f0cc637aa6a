/* security_settings.h: the flags that `doctor` compares between nodes.
 *
 * Thread: any; no state. */
#ifndef SERVER_DAEMON_SECURITY_SETTINGS_H
#define SERVER_DAEMON_SECURITY_SETTINGS_H

#include "server/daemon/options.h"
#include "server/monitor/endpoints.h"

/* Leaves out the CA and CRL files, which can change while the node runs. Keys and paths may differ
 * between nodes, so no value depends on them. */
void security_settings_read(const struct options *o,
                            struct monitor_setting ret_settings[MONITOR_SETTINGS]);

#endif
