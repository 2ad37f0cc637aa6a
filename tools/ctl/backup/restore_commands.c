#include "tools/ctl/backup/restore_commands.h"

#define ARCHIVE                                                                       \
    CTL_FLAG_ARCHIVE_REPOSITORY, CTL_FLAG_ARCHIVE_CLUSTER, CTL_FLAG_ARCHIVE_TIMELINE, \
        CTL_FLAG_BACKUP_KEYS, CTL_FLAG_BACKUP_UNVERIFIED

const struct ctl_command ctl_recover_commands[] = {
    {
        .name = "restore",
        .arguments = "--repository <URL> (--data-dir <directory> | --prefix <prefix> --into "
                     "<endpoints>)",
        .summary = "Restores any moment from the archive",
        .details =
            "The newest moment, or that of --time, --revision, --mark or --before-delete-of.\n"
            "For a new cluster: once for each member, with the same moment and the same\n"
            "--initial-cluster; then start them with these flags:\n"
            "    holdfastctl restore --repository file:///srv/backup --data-dir /var/lib/n1 \\\n"
            "        --name n1 --initial-cluster n1=http://10.0.0.1:2380 \\\n"
            "        --initial-advertise-peer-urls http://10.0.0.1:2380\n"
            "Into a running cluster: the keys with the prefix that are missing there.\n"
            "    holdfastctl restore --repository file:///srv/backup --time \"10m ago\" \\\n"
            "        --prefix app/ --into 10.0.0.1:2379 --dry-run\n"
            "--services then restores other services to the same --mark.",
        .run = ctl_restore_run,
        .flags = CTL_COMMAND_FLAGS(
            ARCHIVE, CTL_FLAG_ARCHIVE_TIME, CTL_FLAG_ARCHIVE_REVISION, CTL_FLAG_ARCHIVE_MARK,
            CTL_FLAG_ARCHIVE_BEFORE_DELETE, CTL_FLAG_RESTORE_DATA_DIR, CTL_FLAG_RESTORE_NAME,
            CTL_FLAG_RESTORE_CLUSTER, CTL_FLAG_RESTORE_TOKEN, CTL_FLAG_RESTORE_PEER_URLS,
            CTL_FLAG_RESTORE_BUMP, CTL_FLAG_ENCRYPTION_KEY, CTL_FLAG_ARCHIVE_PREFIX,
            CTL_FLAG_ARCHIVE_INTO, CTL_FLAG_ARCHIVE_DRY_RUN, CTL_FLAG_ARCHIVE_OVERWRITE,
            CTL_FLAG_ARCHIVE_WITH_LEASED, CTL_FLAG_BACKUP_SERVICES),
    },
    {
        .name = "history",
        .arguments = "<key> --repository <URL>",
        .summary = "Prints every change of a key, from the archive",
        .details = "With time, user and size, also where the history was compacted.",
        .run = ctl_history_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE, CTL_FLAG_ARCHIVE_SINCE, CTL_FLAG_ARCHIVE_VALUES),
    },
    {
        .name = "blame",
        .arguments = "<prefix> --repository <URL>",
        .summary = "Prints who changed or deleted each key of a prefix last, from the archive",
        .run = ctl_blame_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE, CTL_FLAG_ARCHIVE_SINCE, CTL_FLAG_ARCHIVE_VALUES),
    },
    {
        .name = "standby lost",
        .arguments = "--repository <URL>",
        .summary = "Prints what was written to the old cluster after a standby had taken over",
        .details =
            "An old region that was cut off may have taken writes. The new cluster does not\n"
            "have them. To keep them in a file:\n"
            "    holdfastctl standby lost --repository URL --values -w json > lost.json",
        .run = ctl_lost_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE, CTL_FLAG_ARCHIVE_VALUES),
    },
    {
        .name = "diff",
        .arguments = "<moment> <moment> [prefix] --repository <URL>",
        .summary = "Prints which keys differ between two moments of the archive",
        .details = "A moment is a time, a revision, or latest:\n"
                   "    holdfastctl diff \"1h ago\" latest app/ --repository file:///srv/backup",
        .run = ctl_diff_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE),
    },
    {
        .name = "backup drill",
        .arguments = "--repository <URL>",
        .summary = "Restores from the archive into a scratch directory, and says how long it takes",
        .details =
            "The newest moment, or that of --time, --revision, --mark or --before-delete-of.\n"
            "Exits with 1 if it cannot be restored. Run it regularly, from a machine that\n"
            "could replace the cluster's.",
        .run = ctl_drill_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE, CTL_FLAG_ARCHIVE_TIME, CTL_FLAG_ARCHIVE_REVISION,
                                   CTL_FLAG_ARCHIVE_MARK, CTL_FLAG_ARCHIVE_BEFORE_DELETE),
    },
    { 0 },
};
