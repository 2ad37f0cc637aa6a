#include <inttypes.h>
#include <string.h>

#include "tools/ctl/cli/call.h"
#include "tools/ctl/commands.h"

#include "auth.pb-c.h"

/* ---- status ---- */

static void status_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__AuthStatusResponse *r = result;
    fprintf(ctl->out, "Authentication Status: %s\nAuthRevision: %" PRIu64 "\n",
            r->enabled ? "true" : "false", r->authrevision);
}

static const struct ctl_printer status_printer = CTL_MESSAGE_PRINTER(status_simple, NULL);

static const struct ctl_call status = {
    .method = &client_auth_status,
    .printer = &status_printer,
    .usage_error = "auth status command does not accept any arguments",
};

/* ---- enable, disable ---- */

static enum ctl_exit enable_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    Etcdserverpb__AuthEnableRequest enable = ETCDSERVERPB__AUTH_ENABLE_REQUEST__INIT;
    Etcdserverpb__AuthRoleAddRequest role = ETCDSERVERPB__AUTH_ROLE_ADD_REQUEST__INIT;
    Etcdserverpb__AuthUserGrantRoleRequest grant = ETCDSERVERPB__AUTH_USER_GRANT_ROLE_REQUEST__INIT;
    role.name = pb_string("root");
    grant.user = pb_string("root");
    grant.role = pb_string("root");
    bool ok =
        ctl->args.argument_count == 0 ||
        ctl_fail(&error, CTL_EXIT_BAD_ARGS, "auth enable command does not accept any arguments");
    if (ok && !ctl_call(ctl, &client_auth_enable, &enable.base, &arena, &error)) {
        /* The root user needs the root role. Create and grant it, as etcdctl does. */
        ok = strcmp(error.cause.message, "etcdserver: root user does not have root role") == 0 &&
             ctl_call(ctl, &client_auth_role_add, &role.base, &arena, &error) &&
             ctl_call(ctl, &client_auth_user_grant_role, &grant.base, &arena, &error) &&
             ctl_call(ctl, &client_auth_enable, &enable.base, &arena, &error);
    }
    if (!ok) {
        enum ctl_exit code = ctl_report(ctl, &error);
        if (strstr(error.cause.message, "root user does not exist"))
            fputs("\nadd it first: `holdfastctl user add root`\n", ctl->errors);
        return code;
    }
    fputs("Authentication Enabled\n", ctl->out);
    return CTL_EXIT_SUCCESS;
}

static enum ctl_exit disable_run(struct ctl *ctl)
{
    CTL_ARENA(arena);
    struct ctl_error error;
    Etcdserverpb__AuthDisableRequest request = ETCDSERVERPB__AUTH_DISABLE_REQUEST__INIT;
    bool ok =
        ctl->args.argument_count == 0 ||
        ctl_fail(&error, CTL_EXIT_BAD_ARGS, "auth disable command does not accept any arguments");
    if (!ok || !ctl_call(ctl, &client_auth_disable, &request.base, &arena, &error))
        return ctl_report(ctl, &error);
    fputs("Authentication Disabled\n", ctl->out);
    return CTL_EXIT_SUCCESS;
}

const struct ctl_command ctl_auth_enable_command = {
    .name = "auth enable",
    .summary = "Enables authentication and RBAC; the root user must exist",
    .is_etcd = true,
    .run = enable_run,
};

const struct ctl_command ctl_auth_disable_command = {
    .name = "auth disable",
    .summary = "Disables authentication and RBAC",
    .is_etcd = true,
    .run = disable_run,
};

const struct ctl_command ctl_auth_status_command = {
    .name = "auth status",
    .summary = "Prints whether authentication is enabled",
    .is_etcd = true,
    .call = &status,
};
