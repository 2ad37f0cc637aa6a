/* offline.h: etcdutl's defrag and migrate of a data directory, kept so that existing scripts work.
 * Both are no-ops: the store reuses free pages, and a data directory needs no offline migration. */
#ifndef TOOLS_CTL_ETCD_OFFLINE_H
#define TOOLS_CTL_ETCD_OFFLINE_H

#include "tools/ctl/cli/run.h"

extern const struct flag ctl_offline_data_dir_flag;

/* Checks that --data-dir is a Holdfast data directory. */
enum ctl_exit ctl_offline_run(struct ctl *ctl);

#endif
