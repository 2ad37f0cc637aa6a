#include "tools/ctl/backup/commands.h"

#define ARCHIVE                                                                       \
    CTL_FLAG_ARCHIVE_REPOSITORY, CTL_FLAG_ARCHIVE_CLUSTER, CTL_FLAG_ARCHIVE_TIMELINE, \
        CTL_FLAG_BACKUP_KEYS, CTL_FLAG_BACKUP_UNVERIFIED

const struct ctl_command ctl_backup_commands[] = {
    {
        .name = "backup init",
        .arguments = "--repository <URL> --keys <file>",
        .summary = "Tries out a repository for backups, and makes the keys",
        .details = "It prints the recovery key, which opens the backup, and asks for it back.\n"
                   "The file of --keys is for the members. If you have keys of your own from\n"
                   "age-keygen, name their public halves: --recipient age1…,age1…\n"
                   "Standbys have to read the backup: --standby-keys makes a file with a key of "
                   "their own.",
        .run = ctl_backup_init_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_ARCHIVE_REPOSITORY, CTL_FLAG_BACKUP_KEYS,
                                   CTL_FLAG_BACKUP_RECIPIENT, CTL_FLAG_BACKUP_STANDBY_KEYS),
    },
    {
        .name = "backup status",
        .arguments = "--repository <URL>",
        .summary = "Prints what a repository holds of a cluster",
        .run = ctl_backup_status_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE),
    },
    {
        .name = "backup verify",
        .arguments = "--repository <URL> --keys <file>",
        .summary = "Reads a whole backup, and prints which moments can be restored",
        .details = "Exits with 1 if a file is missing, damaged or not signed by the cluster.\n"
                   "The file of --keys has the recovery key. Of a large backup, read a share each\n"
                   "day: --days 7. With --replay it needs room in TMPDIR for all keys.",
        .run = ctl_backup_verify_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE, CTL_FLAG_BACKUP_WINDOW, CTL_FLAG_VERIFY_DAYS,
                                   CTL_FLAG_VERIFY_REPLAY),
    },
    {
        .name = "backup check",
        .arguments = "--repository <URL>",
        .summary = "Finds out within seconds whether a backup lacks a file",
        .details = "It reads the names of the files, and the beginnings of the newest ones. Exits\n"
                   "with 1 if something is missing. `backup verify` reads the rest.",
        .run = ctl_backup_check_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE, CTL_FLAG_BACKUP_WINDOW),
    },
    {
        .name = "backup mark",
        .arguments = "<name> --repository <URL>",
        .summary = "Keeps the present moment restorable, however old it gets",
        .details = "The moment of another revision with --revision.\n"
                   "--services first backs up other services, with the commands in the file.",
        .run = ctl_backup_restore_point_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE, CTL_FLAG_ARCHIVE_REVISION, CTL_FLAG_BACKUP_SERVICES),
    },
    {
        .name = "backup prune",
        .arguments = "--repository <URL>",
        .summary = "Removes old files of a backup",
        .details =
            "What stays: everything that restores any moment of --window, the last complete\n"
            "state of each of the newest --days, --weeks and --months, all marked moments, and\n"
            "the newest complete state in any case. The log of an hour becomes one file.",
        .run = ctl_backup_prune_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE, CTL_FLAG_BACKUP_WINDOW, CTL_FLAG_BACKUP_DAYS,
                                   CTL_FLAG_BACKUP_WEEKS, CTL_FLAG_BACKUP_MONTHS,
                                   CTL_FLAG_ARCHIVE_DRY_RUN, CTL_FLAG_BACKUP_FORCE),
    },
    {
        .name = "backup roll",
        .arguments = "--repository <URL>",
        .summary = "Makes a new complete state of a backup from the one before and the log",
        .details =
            "Then members need not upload one, and a restore has less log to read. The file of\n"
            "--keys has both the recovery key and the members' keys. With --endpoints it\n"
            "compares the keys with a member's. Exits with 1 after a suspicious change.",
        .run = ctl_backup_synthetic_run,
        .flags = CTL_COMMAND_FLAGS(ARCHIVE),
    },
    { 0 },
};
