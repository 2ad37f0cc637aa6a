/* rolling-restart: restarts the members one at a time, the leader last, and only while all others
 * are healthy. */
#include "tools/ctl/cluster/rolling.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "base/buffer.h"
#include "base/escape.h"
#include "tools/ctl/cluster/conversion.h"
#include "tools/ctl/cluster/member_command.h"
#include "tools/ctl/cluster/restart_check.h"
#include "tools/ctl/cluster/state.h"
#include "tools/ctl/commands.h"

static const struct flag unit_flag =
    FLAG("unit", FLAG_TEXT, "", "systemd unit to restart on each machine, over ssh");
static const struct flag skip_space_check_flag = FLAG(
    "skip-space-check", FLAG_BOOL, "false",
    "restart even if a node lacks the disk space to convert its store to this version's format");

enum { POLL_MS = 200, TIMEOUT_MS = 120000, DOWN_TIMEOUT_MS = 10000 };

/* Signals only interrupt the wait, so that no member is left in maintenance. */
static volatile sig_atomic_t is_interrupted;

static void on_signal(int number)
{
    (void)number;
    is_interrupted = 1;
}

/* Builds the command template from the arguments or from --unit. */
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

/* The member being restarted. The command (`reboot`, for example) may return long before the member
 * stops. All members look healthy until then, but the next one must not be restarted yet. */
struct restarted {
    uint64_t id;
    uint64_t start_s; /* process start time before the command; 0: unknown */
    bool was_down;
    uint64_t conversion_ms; /* how long it may stay down to convert its store */
};

static bool has_restarted(const struct ctl *ctl, const struct restarted *r)
{
    if (r->was_down || r->start_s == 0)
        return true;
    uint64_t start_s = ctl_state_start_time_s(ctl, r->id);
    return start_s != 0 && start_s != r->start_s;
}

/* Checks all voters and, if r is not NULL, records whether that member has gone down. Returns false
 * if the cluster does not respond. */
static bool cluster_check(const struct ctl *ctl, struct restarted *r,
                          struct restart_check *ret_restart_check, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, ret_error);
    if (!state)
        return false;
    *ret_restart_check = restart_check_of(state, r ? r->id : 0);
    for (size_t i = 0; i < state->n_members && r; i++)
        if (state->members[i]->id == r->id && !state->members[i]->is_up)
            r->was_down = true;
    return true;
}

bool rolling_wait_until_healthy(const struct ctl *ctl, struct ctl_error *ret_error)
{
    static const struct {
        uint32_t timeout_ms;
        const char *hint;
    } rules[] = {
        [RESTART_CHECK_BEHIND] = { TIMEOUT_MS, "try again when it has caught up" },
        [RESTART_CHECK_DOWN] = { DOWN_TIMEOUT_MS, "repair it first" },
    };
    uint64_t start_ms = clock_now_ms();
    struct restart_check restart_check;
    for (enum restart_check_type reported = RESTART_CHECK_OK;; reported = restart_check.type) {
        if (!cluster_check(ctl, NULL, &restart_check, ret_error))
            return false;
        if (is_interrupted)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "interrupted");
        if (restart_check.type == RESTART_CHECK_OK)
            return true;
        if (clock_now_ms() - start_ms >= rules[restart_check.type].timeout_ms)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "%s; %s", restart_check.text,
                            rules[restart_check.type].hint);
        if (restart_check.type != reported)
            printf("%s; waiting for it\n", restart_check.text);
        fflush(stdout);
        clock_sleep_ms(POLL_MS);
    }
}

/* Start times are in whole seconds, so a restart could go unnoticed if the member had started
 * earlier in the same second. */
static bool wait_until_ready(const struct ctl *ctl, struct ctl_error *ret_error)
{
    enum { START_TIME_RESOLUTION_MS = 1000 };
    if (!rolling_wait_until_healthy(ctl, ret_error))
        return false;
    clock_sleep_ms(START_TIME_RESOLUTION_MS);
    return rolling_wait_until_healthy(ctl, ret_error);
}

/* Waits until r has restarted and all voters are healthy. */
static bool wait_for_restart(const struct ctl *ctl, struct restarted *r,
                             struct ctl_error *ret_error)
{
    uint64_t end_ms = clock_now_ms() + TIMEOUT_MS + r->conversion_ms;
    for (;;) {
        struct restart_check restart_check;
        if (cluster_check(ctl, r, &restart_check, ret_error)) {
            if (restart_check.type != RESTART_CHECK_OK)
                ctl_fail(ret_error, CTL_EXIT_ERROR, "%s; not restarting the remaining members",
                         restart_check.text);
            else if (!has_restarted(ctl, r))
                ctl_fail(ret_error, CTL_EXIT_ERROR, "the command did not restart the member");
            else
                return true;
        }
        if (is_interrupted || clock_now_ms() >= end_ms)
            return false;
        clock_sleep_ms(POLL_MS);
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
    struct restarted restarted = { member->id, ctl_state_start_time_s(ctl, member->id), false,
                                   conversion_ms_max(ctl, member->id) };
    if (!ctl_maintenance_set(ctl, member->id, true, ret_error))
        return false;
    int status = system(command);
    bool ok = status != -1 && WIFEXITED(status) && WEXITSTATUS(status) == 0;
    if (!ok)
        ctl_fail(ret_error, CTL_EXIT_ERROR,
                 "the command failed for %s; not restarting the remaining members", member->name);
    ok = ok && wait_for_restart(ctl, &restarted, ret_error);
    if (ok) {
        output_object(ctl->result, NULL);
        ctl_state_output_member(ctl->result, member);
        output_close(ctl->result);
    }
    struct ctl_error why;
    if (!ctl_maintenance_set(ctl, member->id, false, &why)) {
        printf(
            "%s is still in maintenance (%s). To clear it, run: holdfastctl maintenance %s off\n",
            member->name, why.cause.message, SHELL_WORD(member->name));
        return ok && ctl_fail(ret_error, CTL_EXIT_ERROR, "not restarting the remaining members");
    }
    if (ok)
        printf("%s: up and caught up\n", member->name);
    return ok && (!is_interrupted || ctl_fail(ret_error, CTL_EXIT_ERROR, "interrupted"));
}

static bool space_check(const struct ctl *ctl, struct ctl_error *ret_error)
{
    struct error why;
    return ctl_flag_bool(&ctl->args, &skip_space_check_flag) ||
           conversion_check_space(ctl, ctl_flag_slice(&ctl->args, &ctl_standby_endpoints_flag),
                                  &why) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "%s. If the nodes keep their version, pass --skip-space-check", why.message);
}

static enum ctl_exit rolling_restart_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    char template[MEMBER_COMMAND_BYTES_MAX];
    if (!template_make(ctl, template, &error))
        return ctl_report(ctl, &error);
    const struct sigaction action = { .sa_handler = on_signal };
    sigaction(SIGINT, &action, NULL);
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
    if (!wait_until_ready(ctl, &error) || !space_check(ctl, &error))
        return ctl_report(ctl, &error);
    const Holdfastpb__ClusterStateResponse *state = ctl_state_get(ctl, &arena, &error);
    if (!state)
        return ctl_report(ctl, &error);
    bool ok = state->n_members == 1 || member_command_has_placeholder(template) ||
              ctl_fail(&error, CTL_EXIT_BAD_ARGS,
                       "the command must contain {name}, {host} or {id}, or it would restart the "
                       "same member every time");
    output_list(ctl->result, "restarted");
    for (int leader_too = 0; leader_too < 2 && ok; leader_too++)
        for (size_t i = 0; i < state->n_members && ok; i++)
            if ((state->members[i]->id == state->leader) == leader_too)
                ok = restart(ctl, template, state->members[i], &error);
    output_close(ctl->result);
    return ok ? CTL_EXIT_SUCCESS : ctl_report(ctl, &error);
}

const struct ctl_command ctl_rolling_restart_command = {
    .name = "rolling-restart",
    .arguments = "<command>",
    .summary = "Restarts the members one at a time, the leader last",
    .details = "{host}, {name} and {id} in the command are replaced for each member. These two\n"
               "commands are equivalent:\n"
               "    holdfastctl rolling-restart 'ssh {host} sudo systemctl restart holdfast'\n"
               "    holdfastctl rolling-restart --unit holdfast\n"
               "Waits for each member to catch up before continuing, and stops at the first error.",
    .is_action = true,
    .run = rolling_restart_run,
    .flags = CTL_COMMAND_FLAGS(&unit_flag, &skip_space_check_flag),
};
