/* backup now: has the leader take a base backup, and waits for it. */
#include "base/number.h"
#include "operations.pb-c.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/commands.h"

static const struct flag timeout_flag =
    FLAG("timeout", FLAG_DURATION, "1h", "how long to wait for the base backup", .max = INT32_MAX);

enum {
    POLL_MS_MIN = 50,
    POLL_MS_MAX = 1000,
    FAILING_MS_MAX = 30000, /* outlasts an election, and several of the leader's retries */
};

struct wait {
    struct client *client;
    struct backup_keys keys; /* empty without --keys */
    Holdfastpb__BaseBackupRequest request;
    bool is_complete;
    struct error obstacle; /* from the last poll; it may pass */
};

static bool response_read(struct wait *w, const Holdfastpb__BaseBackupResponse *response,
                          struct ctl_error *ret_error)
{
    if (response->repositories == 0) {
        ctl_fail(
            ret_error, CTL_EXIT_ERROR,
            "the leader has no backup repository: start every member with --backup-repository");
        w->obstacle = ret_error->cause;
        return w->request.term != 0; /* a leader that is shutting down says the same */
    }
    if (!keys_are_used(&w->keys, slice_of_pb(response->recipients)))
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the leader does not encrypt to the keys in --keys: if they have changed, "
                        "restart every member with its new key file");
    w->request.term = response->term;
    w->request.index = response->index;
    w->is_complete = response->is_complete;
    error_set(&w->obstacle, "%s", response->error);
    return true;
}

/* Returns false if waiting cannot help. */
static bool leader_poll(struct wait *w, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    struct client_error why;
    const Holdfastpb__BaseBackupResponse *response =
        client_ask(w->client, &client_base_backup, &w->request.base, &arena, &why);
    if (!response) {
        ctl_error_of_call(&why, ret_error);
        w->obstacle = ret_error->cause;
        return w->request.term != 0 &&
               (why.code == GRPC_UNAVAILABLE || why.code == GRPC_DEADLINE_EXCEEDED);
    }
    return response_read(w, response, ret_error);
}

static bool base_await(struct wait *w, uint64_t timeout_ms, struct ctl_error *ret_error)
{
    uint64_t began_ms = clock_now_ms(), healthy_ms = began_ms;
    for (uint32_t pause_ms = POLL_MS_MIN; leader_poll(w, ret_error);) {
        if (w->is_complete)
            return true;
        uint64_t now_ms = clock_now_ms();
        bool is_failing = error_is_set(&w->obstacle);
        if (!is_failing)
            healthy_ms = now_ms;
        if (now_ms - began_ms >= timeout_ms || now_ms - healthy_ms >= FAILING_MS_MAX)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "the base backup is not complete: %.800s",
                            is_failing ? w->obstacle.message
                                       : "--timeout has passed, but the leader continues");
        clock_sleep_ms(pause_ms);
        pause_ms = (uint32_t)min_u64(pause_ms + POLL_MS_MIN, POLL_MS_MAX);
    }
    return false;
}

static enum ctl_exit backup_now_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct wait w = { .request = HOLDFASTPB__BASE_BACKUP_REQUEST__INIT };
    const char *keys = ctl_flag_text(&ctl->args, &source_keys_flag);
    /* A recovery key that is kept offline must not prevent a backup. */
    if (keys[0] != '\0' && !keys_read(&w.keys, keys, &error.cause)) {
        fprintf(ctl->errors, "Warning: cannot check the leader's keys: %s\n", error.cause.message);
        explicit_bzero(&w.keys, sizeof w.keys);
    }
    bool ok =
        ctl_client_open(ctl, ctl->args.endpoints, ctl->args.endpoint_count, &w.client, &error) &&
        base_await(&w, ctl_flag_ms(&ctl->args, &timeout_flag), &error);
    client_close(w.client);
    explicit_bzero(&w.keys, sizeof w.keys);
    if (!ok)
        return ctl_report(ctl, &error);
    fputs("The base backup is complete.\n", ctl->out);
    output_bool(ctl->result, "is_complete", true);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_backup_now_command = {
    .name = "backup now",
    .summary = "Takes a base backup and waits until it is complete",
    .details = "Succeeds once every repository has a base backup that began after this command.\n"
               "Fails if a repository keeps failing for 30 seconds. Requires the root role.\n"
               "Members read their keys at startup. With --keys, the command fails unless the\n"
               "leader encrypts to the keys in that file.",
    .examples = "holdfastctl backup now",
    .is_action = true,
    .run = backup_now_run,
    .flags = CTL_COMMAND_FLAGS(&source_keys_flag, &timeout_flag),
};
