/* lock and elect. Both use a session and the cluster's Lock and Election services. */
#include <inttypes.h>
#include <signal.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "client/stream.h"
#include "tools/ctl/cli/keep_alive.h"
#include "tools/ctl/cli/program.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/kv_printer.h"

#include "election.pb-c.h"
#include "lock.pb-c.h"

static const struct flag ttl_flag =
    FLAG("ttl", FLAG_INT, "10", "session TTL: seconds until a crashed client loses the lock");
static const struct flag listen_flag = FLAG(
    "listen", FLAG_BOOL, "false", "observe the election instead of campaigning", .letter = 'l');

enum { ELECTION_TTL_S = 60, OBSERVE_RETRY_MS = 250 };

/* Prints the key that represents the lock or the leadership, in the format of `get`. */
static bool key_show(struct ctl *ctl, ProtobufCBinaryData key, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = key;
    const Etcdserverpb__RangeResponse *response =
        ctl_call(ctl, &client_kv_range, &request.base, &arena, ret_error);
    if (!response)
        return false;
    bool exists = response->n_kvs > 0;
    if (exists)
        ctl_show(ctl, &ctl_printer_get, response);
    fflush(ctl->out);
    return exists || ctl_fail(ret_error, CTL_EXIT_ERROR, "lock lost on init");
}

/* ---- lock ---- */

static bool unlock(struct ctl *ctl, ProtobufCBinaryData key, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    V3lockpb__UnlockRequest request = V3LOCKPB__UNLOCK_REQUEST__INIT;
    request.key = key;
    return ctl_call(ctl, &client_unlock, &request.base, &arena, ret_error);
}

/* Runs the rest of the command line as a program while the lock is held. */
static bool run_locked(struct ctl *ctl, const V3lockpb__LockResponse *held,
                       struct ctl_error *ret_error)
{
    char *key = NULL;
    char *revision = NULL;
    struct ctl_error unlocked;
    int length = asprintf(&key, "ETCD_LOCK_KEY=%.*s", (int)held->key.len, (char *)held->key.data);
    if (length >= 0)
        length = asprintf(&revision, "ETCD_LOCK_REV=%" PRId64, held->header->revision);
    bool ok = length >= 0 || ctl_fail(ret_error, CTL_EXIT_ERROR, "out of memory");
    ok = ok && ctl_program_run(ctl->args.arguments + 1, ctl->args.argument_count - 1,
                               (char *[]){ key, revision, NULL }, ret_error);
    if (!unlock(ctl, held->key, &unlocked) && ok) {
        *ret_error = unlocked;
        ok = false;
    }
    free(key);
    free(revision);
    return ok;
}

static bool hold_lock(struct ctl *ctl, struct ctl_session *session,
                      const V3lockpb__LockResponse *held, struct ctl_error *ret_error)
{
    if (ctl->args.argument_count > 1)
        return run_locked(ctl, held, ret_error);
    if (!key_show(ctl, held->key, ret_error))
        return false;
    if (!ctl_session_wait(session))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "session expired");
    return unlock(ctl, held->key, ret_error);
}

static enum ctl_exit lock_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct ctl_session *session = NULL;
    ProtobufCMessage *response = NULL;
    V3lockpb__LockRequest request = V3LOCKPB__LOCK_REQUEST__INIT;
    bool ok = ctl->args.argument_count > 0 ||
              ctl_fail(&error, CTL_EXIT_BAD_ARGS,
                       "lock takes a lock name argument and an optional command to execute");
    ok = ok && ctl_printer_check(ctl, &ctl_printer_get, &error) &&
         ctl_session_open(ctl, ctl_flag_int(&ctl->args, &ttl_flag), &session, &error);
    if (ok) {
        request.name = pb_of_slice(ctl->args.arguments[0]);
        request.lease = ctl_session_lease(session);
        ok = ctl_session_call(session, &client_lock, &request.base, &response, &error);
    }
    if (ok) {
        ok = hold_lock(ctl, session, (const void *)response, &error);
        protobuf_c_message_free_unpacked(response, NULL);
    }
    ctl_session_close(session);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

/* ---- elect ---- */

static bool lead(struct ctl *ctl, struct ctl_session *session, V3electionpb__LeaderKey *leader,
                 struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    V3electionpb__ResignRequest request = V3ELECTIONPB__RESIGN_REQUEST__INIT;
    request.leader = leader;
    if (!key_show(ctl, leader->key, ret_error))
        return false;
    if (!ctl_session_wait(session))
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "elect: session expired");
    return ctl_call(ctl, &client_election_resign, &request.base, &arena, ret_error);
}

static bool campaign(struct ctl *ctl, struct ctl_error *ret_error)
{
    struct ctl_session *session = NULL;
    ProtobufCMessage *response = NULL;
    V3electionpb__CampaignRequest request = V3ELECTIONPB__CAMPAIGN_REQUEST__INIT;
    if (!ctl_session_open(ctl, ELECTION_TTL_S, &session, ret_error))
        return false;
    request.name = pb_of_slice(ctl->args.arguments[0]);
    request.value = pb_of_slice(ctl->args.arguments[1]);
    request.lease = ctl_session_lease(session);
    bool ok =
        ctl_session_call(session, &client_election_campaign, &request.base, &response, ret_error);
    if (ok) {
        ok = lead(ctl, session, ((V3electionpb__CampaignResponse *)(void *)response)->leader,
                  ret_error);
        protobuf_c_message_free_unpacked(response, NULL);
    }
    ctl_session_close(session);
    return ok;
}

static void exit_on_signal(int signal_number)
{
    (void)signal_number;
    _exit(CTL_EXIT_SUCCESS); /* all output is already flushed */
}

/* Prints each leader that is newer than *shown_revision, until the stream ends. */
static void leaders_show(struct ctl *ctl, struct client_stream *stream, int64_t *shown_revision,
                         struct client_error *ret_why)
{
    ProtobufCMessage *response = NULL;
    V3electionpb__LeaderRequest request = V3ELECTIONPB__LEADER_REQUEST__INIT;
    request.name = pb_of_slice(ctl->args.arguments[0]);
    IGNORE(client_stream_send(stream, &request.base, true), "reported when the stream ends");
    while (client_stream_next(stream, UINT64_MAX, &response, ret_why) == CLIENT_STREAM_MESSAGE) {
        V3electionpb__LeaderResponse *leader = (void *)response;
        Etcdserverpb__RangeResponse shown = ETCDSERVERPB__RANGE_RESPONSE__INIT;
        shown.header = leader->header;
        shown.kvs = &leader->kv;
        shown.n_kvs = 1;
        if (leader->kv && leader->kv->mod_revision != *shown_revision) {
            *shown_revision = leader->kv->mod_revision;
            ctl_show(ctl, &ctl_printer_get, &shown);
            fflush(ctl->out);
        }
        protobuf_c_message_free_unpacked(response, NULL);
    }
}

/* Runs until a signal terminates the program. Once connected, it waits out any outage. */
static bool observe(struct ctl *ctl, struct ctl_error *ret_error)
{
    struct client *client = NULL;
    struct client_stream *stream = NULL;
    struct client_error why;
    int64_t shown_revision = 0;
    signal(SIGINT, exit_on_signal);
    signal(SIGTERM, exit_on_signal);
    if (!ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &client, ret_error))
        return false;
    for (bool is_first = true;; is_first = false) {
        if (client_stream_open(client, &client_election_observe, &stream, &why)) {
            leaders_show(ctl, stream, &shown_revision, &why);
            client_stream_close(stream);
        } else if (is_first) {
            break;
        }
        bool is_renewed =
            client_needs_login(client, why.message) && client_renew_token(client, &why);
        bool is_outage = why.code == GRPC_UNAVAILABLE || why.code == GRPC_DEADLINE_EXCEEDED;
        if (!is_renewed && (!is_outage || client_was_rejected(client)))
            break;
        client_skip_endpoint(client);
        clock_sleep_ms(OBSERVE_RETRY_MS);
    }
    client_close(client);
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "elect: observer lost\n\n%s", why.message);
}

static enum ctl_exit elect_run(struct ctl *ctl)
{
    struct ctl_error error;
    size_t count = ctl->args.argument_count;
    bool listens = ctl_flag_bool(&ctl->args, &listen_flag);
    const char *usage_error = NULL;
    if (count != 1 && count != 2)
        usage_error = "elect takes one election name argument and an optional proposal argument";
    else if (count == 1 && !listens)
        usage_error = "no proposal argument but -l not set";
    else if (count == 2 && listens)
        usage_error = "proposal given but -l is set";
    bool ok = usage_error == NULL || ctl_fail(&error, CTL_EXIT_BAD_ARGS, "%s", usage_error);
    ok = ok && ctl_printer_check(ctl, &ctl_printer_get, &error) &&
         (listens ? observe(ctl, &error) : campaign(ctl, &error));
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_lock_command = {
    .name = "lock",
    .arguments = "<name> [program argument...]",
    .summary = "Acquires a named lock and holds it until a program exits, or until interrupted",
    .details = "The program receives the lock's key in ETCD_LOCK_KEY and its revision in\n"
               "ETCD_LOCK_REV. Use '--' before a program that has flags:\n"
               "    holdfastctl lock nightly -- sh -c 'make backup'",
    .examples = "holdfastctl lock nightly-job ./job.sh",
    .is_etcd = true,
    .run = lock_run,
    .flags = CTL_COMMAND_FLAGS(&ttl_flag),
};

const struct ctl_command ctl_elect_command = {
    .name = "elect",
    .arguments = "<election> [proposal]",
    .summary = "Campaigns in a leader election and holds leadership until interrupted",
    .details = "With --listen, prints the current leader and each new one.",
    .is_etcd = true,
    .run = elect_run,
    .flags = CTL_COMMAND_FLAGS(&listen_flag),
};
