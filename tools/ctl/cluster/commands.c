#include "tools/ctl/cluster/commands.h"

const struct ctl_command ctl_operate_commands[] = {
    {
        .name = "member replace",
        .arguments = "<member> [new peer URL]",
        .summary = "Replaces a member with a new one, in one step",
        .details =
            "The old member keeps its vote until the new one has all data. Without a URL, a\n"
            "member that has lost its disk can begin anew at its old address.",
        .run = ctl_member_replace_run,
    },
    {
        .name = "maintenance",
        .arguments = "<member> [on|off]",
        .summary = "Turns maintenance of a member on or off",
        .details = "During maintenance it gives leadership away, and no spare member replaces it.",
        .run = ctl_maintenance_run,
    },
    {
        .name = "survive",
        .arguments = "",
        .summary = "Shows what may fail now without loss of service",
        .details = "Each member, each zone, each pair. Exits with 1 when the loss of a single\n"
                   "member would stop the service.",
        .run = ctl_survive_run,
    },
    {
        .name = "top",
        .arguments = "",
        .summary = "Shows what all members do: calls, latency, disk, memory",
        .details =
            "In a terminal it goes on until q is pressed. Otherwise it prints the figures of\n"
            "one interval. It works without a leader, too.",
        .run = ctl_top_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_TOP_INTERVAL, CTL_FLAG_TOP_ONCE),
    },
    {
        .name = "rolling-restart",
        .arguments = "<command>",
        .summary = "Restarts one member after the other, the leader last",
        .details = "{host}, {name} and {id} in the command become the member's. These are equal:\n"
                   "    holdfastctl rolling-restart 'ssh {host} sudo systemctl restart holdfast'\n"
                   "    holdfastctl rolling-restart --unit holdfast\n"
                   "It goes on when the member has caught up, and stops where something is wrong.",
        .run = ctl_rolling_restart_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_ROLLING_UNIT),
    },
    {
        .name = "standby status",
        .arguments = "",
        .summary = "Shows how far a standby is",
        .details = "A standby follows another cluster: holdfastd --standby-of URL.",
        .run = ctl_standby_status_run,
    },
    {
        .name = "standby switch",
        .arguments = "",
        .summary = "Moves all writes from a cluster to its standby, without a loss",
        .details =
            "--endpoints names the standby, --from the cluster. It stops writes there, waits\n"
            "until the standby has all of them, and makes the standby the cluster.",
        .run = ctl_standby_switch_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_MIGRATE_FROM, CTL_FLAG_MIGRATE_USER,
                                   CTL_FLAG_MIGRATE_PASSWORD, CTL_FLAG_MIGRATE_CACERT,
                                   CTL_FLAG_MIGRATE_CERT, CTL_FLAG_MIGRATE_KEY,
                                   CTL_FLAG_STANDBY_INSTEAD_OF),
    },
    {
        .name = "standby promote",
        .arguments = "",
        .summary = "Makes a standby a cluster, when the other one is lost",
        .details =
            "It takes everything that the archive has, and calls the other standbys that its\n"
            "--initial-cluster names: a majority of them has to answer. Revisions begin\n"
            "1,000,000,000 higher, because clients may have seen some that were lost. Of standbys\n"
            "in several places only the first one that is promoted takes over.",
        .run = ctl_standby_promote_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_STANDBY_KEEP, CTL_FLAG_STANDBY_FORCE,
                                   CTL_FLAG_STANDBY_WITHOUT_ARCHIVE, CTL_FLAG_STANDBY_INSTEAD_OF),
    },
    {
        .name = "upgrade",
        .arguments = "[finish]",
        .summary = "Shows how far an upgrade of the members is, or finishes it",
        .details = "Until it is finished, the version before can come back. It finishes by itself\n"
                   "when all members have run the new version for a day.",
        .run = ctl_upgrade_run,
    },
    {
        .name = "recover plan",
        .arguments = "<data directory>...",
        .summary = "After a lost quorum: finds the newest data, and prints the next steps",
        .details = "Name all data directories that are left. It changes nothing.",
        .run = ctl_recover_plan_run,
        .flags = CTL_COMMAND_FLAGS(CTL_FLAG_ENCRYPTION_KEY),
    },
    {
        .name = "certs",
        .arguments = "<directory> <name=host,host | name>...",
        .summary = "Makes certificates for a first cluster with TLS",
        .details =
            "With hosts for a member, without for a client, whose user is the name:\n"
            "    holdfastctl certs certs n1=10.0.0.1 n2=10.0.0.2 n3=10.0.0.3 root\n"
            "The first time it also makes the authority that signs them: ca.crt and ca.key.\n"
            "They are valid for a year; repeat the command to replace them.",
        .run = ctl_certs_run,
    },
    {
        .name = "audit verify",
        .arguments = "<file>...",
        .summary = "Checks that no line of an audit log was changed or removed",
        .details = "Takes the files of one member in any order, and names the first bad line:\n"
                   "    holdfastctl audit verify /var/log/holdfast/audit.log*\n"
                   "    journalctl -t holdfast-audit -o cat | holdfastctl audit verify -",
        .run = ctl_audit_verify_run,
    },
    { 0 },
};
