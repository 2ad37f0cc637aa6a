/* run.h: the state of one holdfastctl invocation, shared by all commands.
 *
 * Owner:    main owns struct ctl; a command opens and closes its own clients. A response is
 *           in the CTL_ARENA of the block that needs it, but a message of a stream must be freed.
 * Thread:   one. Endpoint commands start one more per endpoint, and a session starts one that keeps
 *           its lease alive; each has its own client.
 * Bounds:   CTL_INPUT_BYTES_MAX of standard input.
 * Errors:   a command prints "Error: ..." on stderr and returns its exit code. */
#ifndef TOOLS_CTL_CLI_RUN_H
#define TOOLS_CTL_CLI_RUN_H

#include <stdio.h>

#include "client/client.h"
#include "proto/pb_value.h"
#include "tools/ctl/cli/args.h"
#include "tools/ctl/cli/global_flags.h"

#include "rpc.pb-c.h"

enum { CTL_INPUT_BYTES_MAX = 64 << 20, CTL_USER_BYTES_MAX = 1024 };

/* The output formats of -w. */
enum ctl_format { CTL_SIMPLE, CTL_JSON, CTL_FIELDS, CTL_TABLE, CTL_PROTOBUF, CTL_FORMAT_COUNT };
extern const char *const ctl_format_names[CTL_FORMAT_COUNT];

struct options;
struct output;

struct ctl {
    struct ctl_args args;
    enum ctl_format format;
    const char *alias; /* "etcdctl" or "etcdutl" if invoked under that name, else NULL */
    bool hex;
    bool tries_once;               /* as in client_options */
    bool values_only;              /* in the simple format, print no keys */
    char user[CTL_USER_BYTES_MAX]; /* "": no user */
    char password[CTL_USER_BYTES_MAX];
    const char *token;                       /* used instead of a user; NULL: none */
    char control[CLIENT_ENDPOINT_BYTES_MAX]; /* the endpoint that control.h chose */
    const struct options *node;              /* the local node, if it is the context; else NULL */
    FILE *in;
    FILE *out;
    FILE *errors;
    /* Set by output_command_run. Copies of the invocation share them. */
    struct output *result;  /* an action's (output.h); for other commands, it discards fields */
    struct error *reported; /* receives the last error passed to ctl_report; may be NULL */
};

/* Prints the error, with a hint if a flag would fix it, and returns its code. */
enum ctl_exit ctl_report(const struct ctl *ctl, const struct ctl_error *error);

/* ctl_fail, then ctl_report. */
enum ctl_exit ctl_report_format(const struct ctl *ctl, enum ctl_exit code, const char *format, ...)
    PRINTF_FORMAT(3, 4);

/* Formats the error of a failed call as etcdctl prints it: etcd's own errors as the server's text
 * alone, others with their code. Returns false. */
bool ctl_error_of_call(const struct client_error *error, struct ctl_error *ret_error);

/* Opens a client for these endpoints with the timeouts of the global flags, and authenticates as
 * --user. */
bool ctl_client_open(const struct ctl *ctl, const struct slice *endpoints, size_t count,
                     struct client **ret_client, struct ctl_error *ret_error) MUST_USE;

struct ctl_client_options {
    struct client_options options;
    const char *endpoints[CTL_ENDPOINT_COUNT_MAX];
    char texts[CTL_ENDPOINT_COUNT_MAX][CLIENT_ENDPOINT_BYTES_MAX + 1];
};

/* Like ctl_client_open, and keeps the options, with which more clients can be opened. */
bool ctl_client_open_keeping(const struct ctl *ctl, const struct slice *endpoints, size_t count,
                             struct ctl_client_options *kept, struct client **ret_client,
                             struct ctl_error *ret_error) MUST_USE;

/* Declares an arena for responses, which is freed at the end of the enclosing block. Its only bound
 * is --max-recv-bytes for each response, so a long loop must declare it in its body. */
#define CTL_ARENA(name) \
    __attribute__((cleanup(arena_done))) struct arena name = { .bytes_max = SIZE_MAX }

/* Makes a call. Returns the method's response, which is in the arena, or NULL on failure. */
void *ctl_ask(struct client *client, const struct client_method *method,
              const ProtobufCMessage *request, struct arena *arena, struct ctl_error *ret_error)
    MUST_USE;

/* The same, on a new connection to --endpoints. */
void *ctl_call(const struct ctl *ctl, const struct client_method *method,
               const ProtobufCMessage *request, struct arena *arena, struct ctl_error *ret_error)
    MUST_USE;

extern const struct flag ctl_cluster_flag;

/* Returns --endpoints or, with --cluster, the client URLs of all members. The URLs are in the
 * arena. `ret_endpoints` must hold CTL_ENDPOINT_COUNT_MAX items. */
bool ctl_endpoints_choose(const struct ctl *ctl, struct slice *ret_endpoints, size_t *ret_count,
                          struct arena *arena, struct ctl_error *ret_error) MUST_USE;

extern const struct flag ctl_yes_flag;

/* Asks the operator, unless the command has --yes. */
bool ctl_confirm(const struct ctl *ctl, const char *question, struct ctl_error *ret_error) MUST_USE;

/* Reads the whole stream. The caller frees *ret_bytes. */
bool ctl_read_all(FILE *in, uint8_t **ret_bytes, size_t *ret_size) MUST_USE;

/* Returns positional argument i as a NUL-terminated string. */
static inline const char *ctl_argument(const struct ctl *ctl, size_t i)
{
    return (const char *)ctl->args.arguments[i].data;
}

#endif
