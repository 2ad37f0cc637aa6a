/* flags.h: holdfastctl's commands and flags, from one table, and the parser that uses it.
 *
 * Parsing, help and suggestions all read CTL_FLAGS and the lists of commands (commands.c); no other
 * flags or commands exist.
 *
 * Owner:    parsed values are views of the words that were parsed.
 * Thread:   any. Nothing global changes.
 * Bounds:   CTL_ARGUMENT_COUNT_MAX positional arguments, CTL_ENDPOINT_COUNT_MAX endpoints.
 * Errors:   struct ctl_error: the text to print after "Error: ", and the exit code. */
#ifndef TOOLS_CTL_CLI_FLAGS_H
#define TOOLS_CTL_CLI_FLAGS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/assert.h"
#include "base/slice.h"

/* The exit codes of etcdctl (etcd: pkg/cobrautl/error.go). Scripts test them. */
enum ctl_exit {
    CTL_EXIT_SUCCESS = 0,
    CTL_EXIT_ERROR = 1,
    CTL_EXIT_BAD_CONNECTION = 2,
    CTL_EXIT_INVALID_INPUT = 3, /* input of txn */
    CTL_EXIT_BAD_FEATURE = 4,   /* the flag does not accept this value */
    CTL_EXIT_INTERRUPTED = 5,
    CTL_EXIT_IO = 6,
    CTL_EXIT_BAD_ARGS = 128,
};

enum {
    CTL_ARGUMENT_COUNT_MAX = 256,
    CTL_ENDPOINT_COUNT_MAX = 64,
    CTL_ERROR_BYTES_MAX = 2048,
};

struct ctl_error {
    enum ctl_exit code;
    char text[CTL_ERROR_BYTES_MAX]; /* cut when longer */
};

/* Fills *ret_error. Always returns false, so that a check can end with it. */
bool ctl_fail(struct ctl_error *ret_error, enum ctl_exit code, const char *format, ...)
    PRINTF_FORMAT(3, 4);

enum ctl_flag_type {
    CTL_TYPE_BOOL,
    CTL_TYPE_INT,
    CTL_TYPE_TEXT,
    CTL_TYPE_DURATION,
    CTL_TYPE_LIST, /* separated by commas; the flag may be repeated */
};

/* The columns: id, name, letter, type, default, help. The first CTL_GLOBAL_FLAG_COUNT flags belong
 *              to every command, and each can also be set by an environment variable. */
#define CTL_FLAGS(X)                                                                               \
    X(ENDPOINTS, "endpoints", 0, LIST, "127.0.0.1:2379", "where to call, host:port,host:port")     \
    X(SOCKET, "socket", 0, TEXT, "",                                                               \
      "control socket or data directory of a member on this machine, for root")                    \
    X(DIAL_TIMEOUT, "dial-timeout", 0, DURATION, "2s", "of one attempt to connect")                \
    X(COMMAND_TIMEOUT, "command-timeout", 0, DURATION, "5s", "of one call with its retries")       \
    X(WRITE_OUT, "write-out", 'w', TEXT, "simple", "simple, json, fields, table or protobuf")      \
    X(HEX, "hex", 0, BOOL, "false", "print keys, values and ids as hexadecimal digits")            \
    X(DEBUG, "debug", 0, BOOL, "false", "log connections and calls to stderr")                     \
    X(USER, "user", 0, TEXT, "", "name[:password] to call as; asks for what is missing")           \
    X(PASSWORD, "password", 0, TEXT, "", "password of --user")                                     \
    X(MAX_REQUEST_BYTES, "max-request-bytes", 0, INT, "0", "accepted; the server has the limit")   \
    X(MAX_RECV_BYTES, "max-recv-bytes", 0, INT, "0", "limit of a response; 0: 2 GiB")              \
    X(KEEPALIVE_TIME, "keepalive-time", 0, DURATION, "2s", "accepted; connections are short")      \
    X(KEEPALIVE_TIMEOUT, "keepalive-timeout", 0, DURATION, "6s", "accepted, as above")             \
    X(INSECURE_TRANSPORT, "insecure-transport", 0, BOOL, "true",                                   \
      "no TLS for endpoints without a scheme")                                                     \
    X(INSECURE_SKIP, "insecure-skip-tls-verify", 0, BOOL, "false",                                 \
      "do not verify the server's certificate")                                                    \
    X(CACERT, "cacert", 0, TEXT, "", "CA certificates for the server (file)")                      \
    X(CERT, "cert", 0, TEXT, "", "client certificate (file)")                                      \
    X(KEY, "key", 0, TEXT, "", "key of --cert (file)")                                             \
    X(DISCOVERY_SRV, "discovery-srv", 'd', TEXT, "",                                               \
      "domain whose SRV records _etcd-client._tcp are the endpoints")                              \
    X(DISCOVERY_SRV_NAME, "discovery-srv-name", 0, TEXT, "", "makes that _etcd-client-NAME._tcp")  \
    X(INSECURE_DISCOVERY, "insecure-discovery", 0, BOOL, "true",                                   \
      "use servers without TLS from there")                                                        \
    X(HELP, "help", 'h', BOOL, "false", "print help for a command")                                \
    X(PUT_LEASE, "lease", 0, TEXT, "0", "lease to attach to the key, in hexadecimal")              \
    X(PUT_PREV_KV, "prev-kv", 0, BOOL, "false", "print the key as it was before")                  \
    X(PUT_IGNORE_VALUE, "ignore-value", 0, BOOL, "false", "keep the key's current value")          \
    X(PUT_IGNORE_LEASE, "ignore-lease", 0, BOOL, "false", "keep the key's current lease")          \
    X(GET_CONSISTENCY, "consistency", 0, TEXT, "l", "l: linearizable, s: serializable")            \
    X(GET_ORDER, "order", 0, TEXT, "", "ASCEND or DESCEND")                                        \
    X(GET_SORT_BY, "sort-by", 0, TEXT, "", "CREATE, KEY, MODIFY, VALUE or VERSION")                \
    X(GET_LIMIT, "limit", 0, INT, "0", "at most so many keys; 0: all")                             \
    X(GET_PREFIX, "prefix", 0, BOOL, "false", "all keys that begin with KEY")                      \
    X(GET_FROM_KEY, "from-key", 0, BOOL, "false", "all keys from KEY on, in byte order")           \
    X(GET_REV, "rev", 0, INT, "0", "as of this revision; 0: the newest")                           \
    X(GET_KEYS_ONLY, "keys-only", 0, BOOL, "false", "keys without their values")                   \
    X(GET_COUNT_ONLY, "count-only", 0, BOOL, "false", "how many keys (with -w fields)")            \
    X(GET_VALUE_ONLY, "print-value-only", 0, BOOL, "false", "values alone (with -w simple)")       \
    X(GET_MIN_CREATE, "min-create-rev", 0, INT, "0", "keys created at this revision or later")     \
    X(GET_MAX_CREATE, "max-create-rev", 0, INT, "0", "keys created at this revision or before")    \
    X(GET_MIN_MOD, "min-mod-rev", 0, INT, "0", "keys modified at this revision or later")          \
    X(GET_MAX_MOD, "max-mod-rev", 0, INT, "0", "keys modified at this revision or before")         \
    X(GET_STREAM, "stream", 0, BOOL, "false", "in chunks, however large the range is")             \
    X(DEL_PREFIX, "prefix", 0, BOOL, "false", "all keys that begin with KEY")                      \
    X(DEL_FROM_KEY, "from-key", 0, BOOL, "false", "all keys from KEY on, in byte order")           \
    X(DEL_PREV_KV, "prev-kv", 0, BOOL, "false", "print the keys that were deleted")                \
    X(DEL_RANGE, "range", 0, BOOL, "false", "confirm a range: delete without waiting")             \
    X(TXN_INTERACTIVE, "interactive", 'i', BOOL, "false", "prompt for each part")                  \
    X(COMPACT_PHYSICAL, "physical", 0, BOOL, "false", "wait until the data is deleted on disk")    \
    X(ENDPOINT_CLUSTER, "cluster", 0, BOOL, "false", "of all members, not of --endpoints")         \
    X(HASHKV_REV, "rev", 0, INT, "0", "hash up to this revision; 0: the newest")                   \
    X(MEMBER_CONSISTENCY, "consistency", 0, TEXT, "l", "l: linearizable, s: serializable")         \
    X(MEMBER_PEER_URLS, "peer-urls", 0, TEXT, "", "where members reach it, separated by commas")   \
    X(MEMBER_LEARNER, "learner", 0, BOOL, "false", "add it as a learner, without a vote")          \
    X(MEMBER_AUTO_PROMOTE, "auto-promote", 0, BOOL, "false",                                       \
      "with --learner: promote it when caught up")                                                 \
    X(WATCH_INTERACTIVE, "interactive", 'i', BOOL, "false", "read watches from standard input")    \
    X(WATCH_PREFIX, "prefix", 0, BOOL, "false", "all keys that begin with KEY")                    \
    X(WATCH_REV, "rev", 0, INT, "0", "from this revision on; 0: from now on")                      \
    X(WATCH_PREV_KV, "prev-kv", 0, BOOL, "false", "print the key as it was before, too")           \
    X(WATCH_PROGRESS, "progress-notify", 0, BOOL, "false", "print the current revision regularly") \
    X(LEASE_KEYS, "keys", 0, BOOL, "false", "print the keys attached to the lease")                \
    X(LEASE_ONCE, "once", 0, BOOL, "false", "renew once, and end")                                 \
    X(LOCK_TTL, "ttl", 0, INT, "10", "seconds until a crashed client loses it")                    \
    X(ELECT_LISTEN, "listen", 'l', BOOL, "false", "print the leader, do not be a candidate")       \
    X(ROLE_PREFIX, "prefix", 0, BOOL, "false", "all keys that begin with KEY")                     \
    X(ROLE_FROM_KEY, "from-key", 0, BOOL, "false", "all keys from KEY on, in byte order")          \
    X(USER_INTERACTIVE, "interactive", 0, BOOL, "true", "false: password from standard input")     \
    X(USER_NEW_PASSWORD, "new-user-password", 0, TEXT, "", "the new user's password")              \
    X(USER_NO_PASSWORD, "no-password", 0, BOOL, "false", "the user logs in only by certificate")   \
    X(USER_DETAIL, "detail", 0, BOOL, "false", "print the permissions of the user's roles")        \
    X(CHECK_LOAD, "load", 0, TEXT, "s", "s, m, l or xl")                                           \
    X(CHECK_PERF_PREFIX, "prefix", 0, TEXT, "/etcdctl-check-perf/", "of the keys it writes")       \
    X(CHECK_DATA_PREFIX, "prefix", 0, TEXT, "/etcdctl-check-datascale/", "of the keys it writes")  \
    X(CHECK_COMPACT, "auto-compact", 0, BOOL, "false", "compact afterwards")                       \
    X(CHECK_DEFRAG, "auto-defrag", 0, BOOL, "false", "defragment afterwards")                      \
    X(MIRROR_PREFIX, "prefix", 0, TEXT, "", "mirror the keys that begin with it")                  \
    X(MIRROR_REV, "rev", 0, INT, "0", "changes from this revision on; 0: copy all keys first")     \
    X(MIRROR_DEST_PREFIX, "dest-prefix", 0, TEXT, "", "prefix that replaces --prefix there")       \
    X(MIRROR_NO_DEST_PREFIX, "no-dest-prefix", 0, BOOL, "false", "keys there without --prefix")    \
    X(MIRROR_MAX_OPS, "max-txn-ops", 0, INT, "128", "changes in one transaction there")            \
    X(MIRROR_USER, "dest-user", 0, TEXT, "", "name[:password] to call the destination as")         \
    X(MIRROR_PASSWORD, "dest-password", 0, TEXT, "", "of --dest-user")                             \
    X(MIRROR_CACERT, "dest-cacert", 0, TEXT, "", "as --cacert, of the destination")                \
    X(MIRROR_CERT, "dest-cert", 0, TEXT, "", "as --cert, of the destination")                      \
    X(MIRROR_KEY, "dest-key", 0, TEXT, "", "as --key, of the destination")                         \
    X(MIRROR_INSECURE, "dest-insecure-transport", 0, BOOL, "true", "as --insecure-transport")      \
    X(TOP_INTERVAL, "interval", 0, DURATION, "2s", "between two looks")                            \
    X(TOP_ONCE, "once", 0, BOOL, "false", "print one look, also in a terminal")                    \
    X(EXPORT_ETCD, "etcd", 0, BOOL, "true", "in etcd's format; there is no other")                 \
    X(RESTORE_NAME, "name", 0, TEXT, "default", "of this member")                                  \
    X(RESTORE_DATA_DIR, "data-dir", 0, TEXT, "", "where to (default NAME.etcd)")                   \
    X(RESTORE_CLUSTER, "initial-cluster", 0, TEXT, "default=http://localhost:2380",                \
      "all members, as for holdfastd")                                                             \
    X(RESTORE_TOKEN, "initial-cluster-token", 0, TEXT, "etcd-cluster", "as for holdfastd")         \
    X(RESTORE_PEER_URLS, "initial-advertise-peer-urls", 0, TEXT, "http://localhost:2380",          \
      "of this member, as in --initial-cluster")                                                   \
    X(RESTORE_BUMP, "bump-revision", 0, INT, "1000000000",                                         \
      "how much higher revisions go on; the history before counts as compacted")                   \
    X(RESTORE_KEEP, "keep-revisions", 0, BOOL, "false",                                            \
      "go on with the file's revisions: watches of clients that saw later ones break")             \
    X(RESTORE_SKIP_HASH, "skip-hash-check", 0, BOOL, "false",                                      \
      "for a copy of a database, which has no hash")                                               \
    X(RESTORE_COMPACTED, "mark-compacted", 0, BOOL, "false", "accepted: always so")                \
    X(RESTORE_WAL_DIR, "wal-dir", 0, TEXT, "", "accepted; the log is in --data-dir")               \
    X(RESTORE_MMAP, "initial-memory-map-size", 0, INT, "0", "accepted; without meaning")           \
    X(ARCHIVE_REPOSITORY, "repository", 0, TEXT, "", "URL of the archive, as --backup-repository") \
    X(ARCHIVE_CLUSTER, "cluster", 0, TEXT, "", "its id, if the repository has several")            \
    X(ARCHIVE_TIMELINE, "line", 0, TEXT, "", "an older history of the cluster than the newest")    \
    X(ARCHIVE_TIME, "time", 0, TEXT, "", "as it was then: 2026-12-21T04:01:02Z, or \"10m ago\"")   \
    X(ARCHIVE_REVISION, "revision", 0, INT, "0", "as it was at this revision")                     \
    X(ARCHIVE_MARK, "mark", 0, TEXT, "", "as it was when `backup mark` gave the moment this name") \
    X(ARCHIVE_BEFORE_DELETE, "before-delete-of", 0, TEXT, "",                                      \
      "as it was before this key was last deleted")                                                \
    X(ARCHIVE_PREFIX, "prefix", 0, TEXT, "", "only the keys that begin with it")                   \
    X(ARCHIVE_INTO, "into", 0, TEXT, "", "endpoints of the cluster that gets the keys back")       \
    X(ARCHIVE_DRY_RUN, "dry-run", 0, BOOL, "false", "print what would change, and change nothing") \
    X(ARCHIVE_OVERWRITE, "overwrite", 0, BOOL, "false", "also keys that have another value now")   \
    X(ARCHIVE_WITH_LEASED, "with-leased", 0, BOOL, "false",                                        \
      "also keys that had a lease: they come back without one, and never expire")                  \
    X(ARCHIVE_SINCE, "since", 0, TEXT, "", "leave out what is older than about this moment")       \
    X(ARCHIVE_VALUES, "values", 0, BOOL, "false", "print the values, too")                         \
    X(BACKUP_KEYS, "keys", 0, TEXT, "", "file with the keys of the backup")                        \
    X(BACKUP_UNVERIFIED, "allow-unverified", 0, BOOL, "false",                                     \
      "read a backup even though no signer is known, so that forgery goes undetected")             \
    X(BACKUP_RECIPIENT, "recipient", 0, TEXT, "", "public keys of your own, separated by commas")  \
    X(BACKUP_STANDBY_KEYS, "standby-keys", 0, TEXT, "", "file to make with the keys of standbys")  \
    X(BACKUP_SERVICES, "services", 0, TEXT, "", "file with the commands of other services")        \
    X(BACKUP_WINDOW, "window", 0, DURATION, "336h", "of which every moment can be restored")       \
    X(BACKUP_DAYS, "days", 0, INT, "30", "of which the last complete state is kept")               \
    X(BACKUP_WEEKS, "weeks", 0, INT, "12", "of which the last complete state is kept")             \
    X(BACKUP_MONTHS, "months", 0, INT, "12", "of which the last complete state is kept")           \
    X(VERIFY_DAYS, "days", 0, INT, "1", "read a share each day, and everything within these days") \
    X(VERIFY_REPLAY, "replay", 0, BOOL, "false",                                                   \
      "also load the complete states, and play the log from each to the next one")                 \
    X(BACKUP_FORCE, "force", 0, BOOL, "false", "accept a shorter --window, and end an alarm")      \
    X(ENCRYPTION_KEY, "encryption-key", 0, TEXT, "", "of the data directory, as for holdfastd")    \
    X(STANDBY_KEEP, "keep-revisions", 0, BOOL, "false",                                            \
      "go on with the same revisions: only if nobody has written since")                           \
    X(STANDBY_FORCE, "force", 0, BOOL, "false", "even if the other cluster still answers")         \
    X(STANDBY_WITHOUT_ARCHIVE, "without-archive", 0, BOOL, "false",                                \
      "even if the archive does not answer: what only that has is lost")                           \
    X(ROLLING_UNIT, "unit", 0, TEXT, "", "the systemd unit to restart on each machine, over ssh")  \
    X(STANDBY_INSTEAD_OF, "instead-of", 0, TEXT, "",                                               \
      "a standby that was promoted before this one, and is lost, too")                             \
    X(OFFLINE_DATA_DIR, "data-dir", 0, TEXT, "", "of a member that does not run")                  \
    X(MIGRATE_FROM, "from", 0, TEXT, "",                                                           \
      "endpoints of the cluster to follow, separated by commas")                                   \
    X(MIGRATE_TAKE_OVER, "take-over", 0, BOOL, "false",                                            \
      "stop writes there once all keys are here and equal, and end")                               \
    X(MIGRATE_USER, "from-user", 0, TEXT, "", "name[:password] to call that cluster as")           \
    X(MIGRATE_PASSWORD, "from-password", 0, TEXT, "", "of --from-user")                            \
    X(MIGRATE_CACERT, "from-cacert", 0, TEXT, "", "as --cacert, of that cluster")                  \
    X(MIGRATE_CERT, "from-cert", 0, TEXT, "", "as --cert, of that cluster")                        \
    X(MIGRATE_KEY, "from-key", 0, TEXT, "", "as --key, of that cluster")                           \
    X(MIGRATE_TARGET, "target-version", 0, TEXT, "", "accepted; the program's own is used")        \
    X(MIGRATE_FORCE, "force", 0, BOOL, "false", "accepted; without meaning")

enum ctl_flag_id {
#define X(id, name, letter, type, initial, help) CTL_FLAG_##id,
    CTL_FLAGS(X)
#undef X
        CTL_FLAG_COUNT,
    CTL_GLOBAL_FLAG_COUNT = CTL_FLAG_HELP + 1,
};

struct ctl_flag {
    const char *name;
    char letter; /* 0: no short form */
    enum ctl_flag_type type;
    const char *initial;
    const char *help;
};

extern const struct ctl_flag ctl_flags[CTL_FLAG_COUNT];

struct ctl;
struct ctl_call;

struct ctl_command {
    const char *name;      /* one word or two; NULL ends a list of commands */
    const char *arguments; /* for the help's usage line */
    const char *summary;
    const char *details; /* paragraphs for the help; may be NULL */
    enum ctl_exit (*run)(struct ctl *ctl);
    const enum ctl_flag_id *flags; /* ends with CTL_FLAG_COUNT; may be NULL */
    const struct ctl_call *call;   /* for ctl_call_run */
};

#define CTL_COMMAND_FLAGS(...)      \
    (const enum ctl_flag_id[])      \
    {                               \
        __VA_ARGS__, CTL_FLAG_COUNT \
    }

/* Iterates over all commands in the order of the help. NULL gives the first; after the last comes
 * NULL. */
const struct ctl_command *ctl_command_next(const struct ctl_command *command);

struct ctl_value {
    bool given; /* on the command line or in the environment */
    bool is_true;
    int64_t number;
    uint64_t ms;
    struct slice text; /* NUL-terminated */
};

struct ctl_args {
    const struct ctl_command *command; /* NULL: no command was given */
    struct slice group;                /* the first word, when its subcommand is missing */
    struct ctl_value values[CTL_FLAG_COUNT];
    struct slice endpoints[CTL_ENDPOINT_COUNT_MAX];
    size_t endpoint_count;
    struct slice arguments[CTL_ARGUMENT_COUNT_MAX]; /* without the words of the command's name */
    size_t argument_count;
    size_t dashes_at; /* number of arguments before "--"; SIZE_MAX: no "--" */
};

/* Parses words as a shell splits them, without the program's name. Each word is followed by a NUL
 * that its size does not include. The error for an unknown flag or command suggests the nearest
 * known one. */
bool ctl_parse(struct ctl_args *ret_args, const struct slice *words, size_t word_count,
               struct ctl_error *ret_error) MUST_USE;

/* Sets the global flags that were not given from the variables HOLDFASTCTL_NAME, or else
 * ETCDCTL_NAME. --endpoints and --socket both say where to call, so one of them on the command line
 * wins over the variables of both. `environment` holds "NAME=value" strings. *ret_unknown is the
 * first variable with such a prefix that matches no flag, or NULL. */
bool ctl_parse_environment(struct ctl_args *args, char *const *environment,
                           const char **ret_unknown, struct ctl_error *ret_error) MUST_USE;

/* The name of a global flag's variable, without the prefix, such as COMMAND_TIMEOUT. */
void ctl_flag_variable(enum ctl_flag_id id, char *ret_name, size_t size);

/* Whether the command accepts the flag: one of its own or a global one. */
bool ctl_command_takes(const struct ctl_command *command, enum ctl_flag_id id);

#endif
