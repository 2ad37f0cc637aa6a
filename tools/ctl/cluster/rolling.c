/* Restarts one member after the other, the leader last, and only while all others are healthy. */
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>

#include "base/buffer.h"
#include "tools/ctl/cluster/member_command.h"
#include "tools/ctl/cluster/restart_check.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

static const struct flag unit_flag =
    FLAG("unit", FLAG_TEXT, "", "the systemd unit to restart on each machine, over ssh");

enum { LOOK_MS = 200, PATIENCE_MS = 120000, DOWN_PATIENCE_MS = 10000 };

/* Ctrl-C ends the waiting, so that nobody stays in maintenance. */
static volatile sig_atomic_t is_over;

static void on_signal(int number)
{
    (void)number;
    is_over = 1;
}

static void rest(void)
{
    struct timespec time = { 0, LOOK_MS * 1000000L };
    nanosleep(&time, NULL);
}

/* The command for any member: the words that were given, or one that restarts a systemd unit. */
static bool template_make(const struct ctl *ctl, char to[MEMBER_COMMAND_BYTES_MAX],
                          struct ctl_error *ret_error)
{
    struct slice unit = ctl_flag_slice(&ctl->args, &unit_flag);
    if ((unit.size > 0) == (ctl->args.argument_count > 0))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "rolling-restart takes the command that restarts a member, such as "
                        "'ssh {host} systemctl restart holdfast', or --unit holdfast");
    struct buffer command = buffer_text(to, MEMBER_COMMAND_BYTES_MAX);
    buffer_add_text(&command, unit.size > 0 ? "ssh {host} sudo systemctl restart " : "");
    buffer_add(&command, unit);
    for (size_t i = 0; i < ctl->args.argument_count; i++)
        buffer_add_format(&command, "%s%s", i > 0 ? " " : "", ctl_argument(ctl, i));
    return !command.has_overflowed ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "the command is too long");
}

/* Who is restarted. The command may end long before the member does: `reboot`, for one. Until then
 * all are well, and the next one must not go. */
struct restarted {
    uint64_t id;
    uint64_t began_s; /* its process, before the command; 0: not known */
    bool was_gone;
};

static bool is_new(const struct ctl *ctl, const struct restarted *r)
{
    if (r->was_gone || r->began_s == 0)
        return true;
    uint64_t began_s = ctl_state_began_s(ctl, r->id);
    return began_s != 0 && began_s != r->began_s;
}

/* Looks at all voters, and, if r is not NULL, whether the member that is restarted has gone.
 * False: the cluster does not answer. */
static bool look(const struct ctl *ctl, struct restarted *r,
                 struct restart_check *ret_restart_check, struct ctl_error *ret_error)
{
    Holdfastpb__ClusterStateResponse *state = NULL;
    if (!ctl_state_get(ctl, &state, ret_error))
        return false;
    *ret_restart_check = restart_check_of(state);
    for (size_t i = 0; i < state->n_members && r; i++)
        if (state->members[i]->id == r->id && !state->members[i]->is_up)
            r->was_gone = true;
    protobuf_c_message_free_unpacked(&state->base, NULL);
    return true;
}

/* Before the first restart: waits for members that are behind the others, or have just started. */
static bool wait_until_well(const struct ctl *ctl, struct ctl_error *ret_error)
{
    static const struct {
        uint32_t patience_ms;
        const char *then;
    } rules[] = {
        [RESTART_CHECK_BEHIND] = { PATIENCE_MS, "try again when it has caught up" },
        [RESTART_CHECK_DOWN] = { DOWN_PATIENCE_MS, "repair it first" },
    };
    uint64_t began_ms = client_now_ms();
    struct restart_check restart_check;
    for (enum restart_check_type told = RESTART_CHECK_NOTHING;; told = restart_check.type) {
        if (!look(ctl, NULL, &restart_check, ret_error))
            return false;
        if (is_over)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "interrupted");
        if (restart_check.type == RESTART_CHECK_NOTHING)
            return true;
        if (client_now_ms() - began_ms >= rules[restart_check.type].patience_ms)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s; %s", restart_check.text,
                            rules[restart_check.type].then);
        if (restart_check.type != told)
            printf("%s; waiting for it\n", restart_check.text);
        fflush(stdout);
        rest();
    }
}

/* After a restart: waits until r has restarted and all voters are healthy. */
static bool wait_for_restart(const struct ctl *ctl, struct restarted *r,
                             struct ctl_error *ret_error)
{
    uint64_t end_ms = client_now_ms() + PATIENCE_MS;
    for (;;) {
        struct restart_check restart_check;
        if (look(ctl, r, &restart_check, ret_error)) {
            if (restart_check.type != RESTART_CHECK_NOTHING)
                ctl_fail(ret_error, CTL_EXIT_ERROR, "%s, so no other member is restarted",
                         restart_check.text);
            else if (!is_new(ctl, r))
                ctl_fail(ret_error, CTL_EXIT_ERROR, "the command has not restarted the member");
            else
                return true;
        }
        if (is_over || client_now_ms() >= end_ms)
            return false;
        rest();
    }
}

static bool restart(const struct ctl *ctl, const char *template,
                    const Holdfastpb__MemberState *member, struct ctl_error *ret_error)
{
    char command[MEMBER_COMMAND_BYTES_MAX];
    const char *refusal = member_command_make(template, member, command);
    if (refusal)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s", refusal);
    printf("%s: %s\n", member->name, command);
    fflush(stdout);
    struct restarted restarted = { member->id, ctl_state_began_s(ctl, member->id), false };
    if (!ctl_maintenance_set(ctl, member->id, true, ret_error))
        return false;
    int status = system(command);
    bool ok = status != -1 && WIFEXITED(status) && WEXITSTATUS(status) == 0;
    if (!ok)
        ctl_fail(ret_error, CTL_EXIT_ERROR, "the command failed for %s, so it stops here",
                 member->name);
    ok = ok && wait_for_restart(ctl, &restarted, ret_error);
    struct ctl_error why;
    if (!ctl_maintenance_set(ctl, member->id, false, &why)) {
        printf("%s is still in maintenance (%s). To end that: holdfastctl maintenance %s off\n",
               member->name, why.cause.message, member->name);
        return ok && ctl_fail(ret_error, CTL_EXIT_ERROR, "no other member is restarted");
    }
    if (ok)
        printf("%s: up, and has caught up\n", member->name);
    return ok && (!is_over || ctl_fail(ret_error, CTL_EXIT_ERROR, "interrupted"));
}

static enum ctl_exit rolling_restart_run(struct ctl *ctl)
{
    struct ctl_error error;
    Holdfastpb__ClusterStateResponse *state = NULL;
    char template[MEMBER_COMMAND_BYTES_MAX];
    if (!template_make(ctl, template, &error))
        return ctl_report(ctl, &error);
    const struct sigaction action = { .sa_handler = on_signal };
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
    if (!wait_until_well(ctl, &error) || !ctl_state_get(ctl, &state, &error))
        return ctl_report(ctl, &error);
    bool ok = true;
    for (int leader_too = 0; leader_too < 2 && ok; leader_too++)
        for (size_t i = 0; i < state->n_members && ok; i++)
            if ((state->members[i]->id == state->leader) == leader_too)
                ok = restart(ctl, template, state->members[i], &error);
    protobuf_c_message_free_unpacked(&state->base, NULL);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_rolling_restart_command = {
    .name = "rolling-restart",
    .arguments = "<command>",
    .summary = "Restarts one member after the other, the leader last",
    .details = "{host}, {name} and {id} in the command become the member's. These are equal:\n"
               "    holdfastctl rolling-restart 'ssh {host} sudo systemctl restart holdfast'\n"
               "    holdfastctl rolling-restart --unit holdfast\n"
               "It goes on when the member has caught up, and stops where something is wrong.",
    .run = rolling_restart_run,
    .flags = CTL_COMMAND_FLAGS(&unit_flag),
};
