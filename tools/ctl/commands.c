#include "tools/ctl/commands.h"
#include "tools/ctl/backup/commands.h"
#include "tools/ctl/backup/restore_commands.h"
#include "tools/ctl/cluster/commands.h"

const struct ctl_command ctl_kv_commands[] = {
    {
        .name = "put",
        .arguments = "<key> [<value>]",
        .summary = "Puts the given key into the store",
        .details =
            "Without a value, the value is all of standard input, which may hold any bytes:\n"
            "    cat file | holdfastctl put key\n"
            "A value that begins with '-' goes after '--':\n"
            "    holdfastctl put key -- -1",
        .run = ctl_put_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_PUT_LEASE, CTL_FLAG_PUT_PREV_KV,
                                   CTL_FLAG_PUT_IGNORE_VALUE, CTL_FLAG_PUT_IGNORE_LEASE),
    },
    {
        .name = "get",
        .arguments = "<key> [range_end]",
        .summary = "Gets the key or a range of keys",
        .details = "A range is from <key> up to, but without, [range_end]. Keys and values are\n"
                   "printed one a line:\n"
                   "    holdfastctl get --prefix users/ --limit 10",
        .run = ctl_get_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_GET_PREFIX, CTL_FLAG_GET_FROM_KEY, CTL_FLAG_GET_LIMIT,
                                   CTL_FLAG_GET_ORDER, CTL_FLAG_GET_SORT_BY, CTL_FLAG_GET_REV,
                                   CTL_FLAG_GET_KEYS_ONLY, CTL_FLAG_GET_COUNT_ONLY,
                                   CTL_FLAG_GET_VALUE_ONLY, CTL_FLAG_GET_CONSISTENCY,
                                   CTL_FLAG_GET_MIN_CREATE, CTL_FLAG_GET_MAX_CREATE,
                                   CTL_FLAG_GET_MIN_MOD, CTL_FLAG_GET_MAX_MOD, CTL_FLAG_GET_STREAM),
    },
    {
        .name = "del",
        .arguments = "<key> [range_end]",
        .summary = "Removes the specified key or range of keys [key, range_end)",
        .details = "Prints how many keys were deleted.",
        .run = ctl_del_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_DEL_PREFIX, CTL_FLAG_DEL_FROM_KEY, CTL_FLAG_DEL_PREV_KV,
                                   CTL_FLAG_DEL_RANGE),
    },
    {
        .name = "txn",
        .arguments = "",
        .summary = "Processes all the requests in one transaction",
        .details = "Reads three parts from standard input, each ended by an empty line: compares,\n"
                   "requests for when all of them hold, and requests for when one does not:\n"
                   "    mod(\"key1\") > \"0\"\n"
                   "\n"
                   "    put key1 \"changed\"\n"
                   "\n"
                   "    put key1 \"created\"\n"
                   "    get key2\n"
                   "\n"
                   "A compare is of mod, create, version, value or lease, with =, !=, > or <.\n"
                   "A request is a get, put or del with that command's flags.",
        .run = ctl_txn_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_TXN_INTERACTIVE),
    },
    {
        .name = "compaction",
        .arguments = "<revision>",
        .summary = "Compacts the event history",
        .details = "Deletes all values that were replaced at <revision> or before.",
        .run = ctl_compaction_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_COMPACT_PHYSICAL),
    },
    {
        .name = "watch",
        .arguments = "[key] [range_end] [-- program argument...]",
        .summary = "Prints the changes of a key or of a range of keys, as they come",
        .details =
            "A program runs once for each change, which it finds in ETCD_WATCH_EVENT_TYPE,\n"
            "ETCD_WATCH_KEY, ETCD_WATCH_VALUE and ETCD_WATCH_REVISION. With --interactive lines\n"
            "such as `watch users/ --prefix` are read from standard input; `progress` asks how\n"
            "far the watches are. ETCDCTL_WATCH_KEY and ETCDCTL_WATCH_RANGE_END may name what is\n"
            "watched.",
        .run = ctl_watch_run,
        .flags =
            CTL_COMMAND_FLAGS(CTL_FLAG_WATCH_INTERACTIVE, CTL_FLAG_WATCH_PREFIX, CTL_FLAG_WATCH_REV,
                              CTL_FLAG_WATCH_PREV_KV, CTL_FLAG_WATCH_PROGRESS),
    },
    { 0 },
};

/* With --from it is ours, without it etcdutl's. */
static enum ctl_exit migrate_run(struct ctl *ctl)
{
    struct ctl_error error;
    if (!ctl->alias && !ctl->args.values[CTL_FLAG_MIGRATE_FROM].given &&
        !ctl->args.values[CTL_FLAG_OFFLINE_DATA_DIR].given) {
        ctl_fail(&error, CTL_EXIT_BAD_ARGS,
                 "migrate needs --from: the endpoints of the cluster to follow");
        return ctl_report(ctl, &error);
    }
    return ctl->args.values[CTL_FLAG_MIGRATE_FROM].given ? ctl_migrate_run(ctl)
                                                         : ctl_offline_run(ctl);
}

static const struct ctl_command other_commands[] = {
    {
        .name = "migrate",
        .arguments = "",
        .summary = "Follows a live cluster with the same revisions, and takes over from it",
        .details = "--endpoints is the new cluster, made from a snapshot of the old one with\n"
                   "`snapshot restore --keep-revisions`. Either may be etcd:\n"
                   "    holdfastctl --endpoints new:2379 migrate --from old:2379 --take-over\n"
                   "It compares all keys again and again. With --data-dir instead of --from it is\n"
                   "etcdutl's command, which has nothing to do here.",
        .run = migrate_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_MIGRATE_FROM, CTL_FLAG_MIGRATE_TAKE_OVER,
                                   CTL_FLAG_MIGRATE_USER, CTL_FLAG_MIGRATE_PASSWORD,
                                   CTL_FLAG_MIGRATE_CACERT, CTL_FLAG_MIGRATE_CERT,
                                   CTL_FLAG_MIGRATE_KEY, CTL_FLAG_OFFLINE_DATA_DIR,
                                   CTL_FLAG_MIGRATE_TARGET, CTL_FLAG_MIGRATE_FORCE),
    },
    {
        .name = "make-mirror",
        .arguments = "<destination>",
        .summary = "Copies all keys to another cluster, then each change as it comes",
        .details = "Runs until it is interrupted, and regularly prints the number of copied keys.",
        .run = ctl_make_mirror_run,
        .flags = CTL_COMMAND_FLAGS(
            CTL_FLAG_MIRROR_PREFIX, CTL_FLAG_MIRROR_REV, CTL_FLAG_MIRROR_DEST_PREFIX,
            CTL_FLAG_MIRROR_NO_DEST_PREFIX, CTL_FLAG_MIRROR_MAX_OPS, CTL_FLAG_MIRROR_USER,
            CTL_FLAG_MIRROR_PASSWORD, CTL_FLAG_MIRROR_INSECURE, CTL_FLAG_MIRROR_CACERT,
            CTL_FLAG_MIRROR_CERT, CTL_FLAG_MIRROR_KEY),
    },
    {
        .name = "check perf",
        .arguments = "",
        .summary = "Writes at a steady rate for a minute, and prints whether the cluster keeps up",
        .run = ctl_check_perf_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_CHECK_LOAD, CTL_FLAG_CHECK_PERF_PREFIX,
                                   CTL_FLAG_CHECK_COMPACT, CTL_FLAG_CHECK_DEFRAG),
    },
    {
        .name = "check datascale",
        .arguments = "",
        .summary = "Writes many keys, and prints how much memory they need",
        .run = ctl_check_datascale_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_CHECK_LOAD, CTL_FLAG_CHECK_DATA_PREFIX,
                                   CTL_FLAG_CHECK_COMPACT, CTL_FLAG_CHECK_DEFRAG),
    },
    {
        .name = "move-leader",
        .arguments = "<memberID or name>",
        .summary = "Makes another member the leader",
        .details = "The leader's endpoint has to be among --endpoints.",
        .run = ctl_move_leader_run,
    },
    {
        .name = "version",
        .arguments = "",
        .summary = "Prints the version of holdfastctl",
        .run = ctl_version_run,
    },
    {
        .name = "completion",
        .arguments = "bash|zsh",
        .summary = "Prints a script that completes commands and flags",
        .details = "source <(holdfastctl completion bash)",
        .run = ctl_completion_run,
    },
    {
        .name = "options",
        .arguments = "",
        .summary = "Prints the flags that every command takes",
        .run = ctl_options_run,
    },
    {
        .name = "help",
        .arguments = "[command]",
        .summary = "Prints all commands and global flags, or a command's help",
        .run = ctl_help_run,
    },
    { 0 },
};

static const struct ctl_command *const lists[] = {
    ctl_kv_commands,       ctl_lease_commands,         ctl_lock_commands,
    ctl_member_commands,   ctl_endpoint_commands,      ctl_maintenance_commands,
    ctl_snapshot_commands, ctl_snapshot_file_commands, ctl_auth_commands,
    ctl_user_commands,     ctl_role_commands,          ctl_operate_commands,
    ctl_recover_commands,  ctl_backup_commands,        other_commands,
};

const struct ctl_command *ctl_command_next(const struct ctl_command *command)
{
    if (command == NULL)
        return lists[0];
    if (command[1].name != NULL)
        return command + 1;
    /* The command is the last of its list. Find that list by the command's address. */
    for (size_t i = 0; i + 1 < sizeof lists / sizeof lists[0]; i++) {
        const struct ctl_command *last = lists[i];
        while (last[1].name != NULL)
            last++;
        if (last == command)
            return lists[i + 1];
    }
    return NULL;
}
