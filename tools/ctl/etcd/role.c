#include <string.h>

#include "base/escape.h"
#include "tools/ctl/cli/call.h"
#include "tools/ctl/cli/pager.h"
#include "tools/ctl/cli/text.h"
#include "tools/ctl/commands.h"
#include "tools/ctl/etcd/requests.h"
#include "tools/ctl/etcd/role.h"

enum { PREFIX_BYTES_MAX = 2048 };

static const struct flag prefix_flag =
    FLAG("prefix", FLAG_BOOL, "false", "cover all keys with the prefix <key>");
static const struct flag from_key_flag = FLAG(
    "from-key", FLAG_BOOL, "false", "cover all keys greater than or equal to <key>, in byte order");

static bool add_fill(const struct ctl *ctl, void *request, struct ctl_error *ret_error)
{
    (void)ret_error;
    ((Etcdserverpb__AuthRoleAddRequest *)request)->name = pb_string(ctl_argument(ctl, 0));
    return true;
}

static const struct ctl_call add = {
    .method = &client_auth_role_add,
    .printer = &ctl_printer_success,
    .argument_min = 1,
    .argument_max = 1,
    .usage_error = "role add command requires role name as its argument",
    .fill = add_fill,
    .success_text = "Role %1 created",
};

static bool delete_fill(const struct ctl *ctl, void *request, struct ctl_error *ret_error)
{
    (void)ret_error;
    ((Etcdserverpb__AuthRoleDeleteRequest *)request)->role = pb_string(ctl_argument(ctl, 0));
    return true;
}

static const struct ctl_call deletion = {
    .method = &client_auth_role_delete,
    .printer = &ctl_printer_success,
    .argument_min = 1,
    .argument_max = 1,
    .usage_error = "role delete command requires role name as its argument",
    .fill = delete_fill,
    .success_text = "Role %1 deleted",
};

/* ---- list ---- */

static void list_simple(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__AuthRoleListResponse *r = result;
    for (size_t i = 0; i < r->n_roles; i++)
        fprintf(ctl->out, "%s\n", TERMINAL_TEXT(r->roles[i]));
}

static void list_fields(const struct ctl *ctl, const void *result)
{
    const Etcdserverpb__AuthRoleListResponse *r = result;
    ctl_field_header(ctl, r->header);
    fputs("\"Roles\" :", ctl->out);
    for (size_t i = 0; i < r->n_roles; i++) {
        fputc(' ', ctl->out);
        text_print_quoted(ctl->out, slice_of_text(r->roles[i]));
    }
    fputc('\n', ctl->out);
}

static const struct ctl_printer list_printer = CTL_MESSAGE_PRINTER(list_simple, list_fields);

static const struct ctl_call list = {
    .method = &client_auth_role_list,
    .printer = &list_printer,
    .usage_error = "role list command requires no arguments",
};

/* ---- get ---- */

static bool range_is_open(ProtobufCBinaryData end)
{
    return end.len == 1 && end.data[0] == '\0';
}

static bool range_is_prefix(ProtobufCBinaryData key, ProtobufCBinaryData end)
{
    uint8_t expected[PREFIX_BYTES_MAX];
    return key.len > 0 && key.len < sizeof expected &&
           slice_equal(ctl_prefix_end(slice_of_pb(key), expected), slice_of_pb(end));
}

static void print_permissions(const struct ctl *ctl, const Etcdserverpb__AuthRoleGetResponse *r,
                              Authpb__Permission__Type access)
{
    for (size_t i = 0; i < r->n_perm; i++) {
        const Authpb__Permission *p = r->perm[i];
        if (p->permtype != access && p->permtype != AUTHPB__PERMISSION__TYPE__READWRITE)
            continue;
        fputs(p->range_end.len == 0 ? "\t" : "\t[", ctl->out);
        text_print_safe(ctl->out, slice_of_pb(p->key));
        if (range_is_open(p->range_end)) {
            fputs(", <open ended>", ctl->out);
        } else if (p->range_end.len > 0) {
            fputs(", ", ctl->out);
            text_print_safe(ctl->out, slice_of_pb(p->range_end));
            fputc(')', ctl->out);
        }
        if (range_is_prefix(p->key, p->range_end)) {
            fputs(" (prefix ", ctl->out);
            text_print_safe(ctl->out, slice_of_pb(p->key));
            fputc(')', ctl->out);
        }
        fputc('\n', ctl->out);
    }
}

void ctl_print_role(const struct ctl *ctl, const char *name,
                    const Etcdserverpb__AuthRoleGetResponse *r)
{
    /* The root role has full access without any grants. */
    const char *all = strcmp(name, "root") == 0 && r->n_perm == 0 ? "\t[, <open ended>\n" : "";
    fprintf(ctl->out, "Role %s\nKV Read:\n%s", TERMINAL_TEXT(name), all);
    print_permissions(ctl, r, AUTHPB__PERMISSION__TYPE__READ);
    fprintf(ctl->out, "KV Write:\n%s", all);
    print_permissions(ctl, r, AUTHPB__PERMISSION__TYPE__WRITE);
}

static void get_simple(const struct ctl *ctl, const void *result)
{
    ctl_print_role(ctl, ctl_argument(ctl, 0), result);
}

static void get_fields(const struct ctl *ctl, const void *result)
{
    static const char *const names[] = { "READ", "WRITE", "READWRITE" };
    const Etcdserverpb__AuthRoleGetResponse *r = result;
    ctl_field_header(ctl, r->header);
    for (size_t i = 0; i < r->n_perm; i++) {
        unsigned type = (unsigned)r->perm[i]->permtype;
        fprintf(ctl->out, "\"PermType\" :  %s\n", type < 3 ? names[type] : "UNKNOWN");
        ctl_field_quoted(ctl, "Key", slice_of_pb(r->perm[i]->key));
        ctl_field_quoted(ctl, "RangeEnd", slice_of_pb(r->perm[i]->range_end));
    }
}

static const struct ctl_printer get_printer = CTL_MESSAGE_PRINTER(get_simple, get_fields);

static bool get_fill(const struct ctl *ctl, void *request, struct ctl_error *ret_error)
{
    (void)ret_error;
    ((Etcdserverpb__AuthRoleGetRequest *)request)->role = pb_string(ctl_argument(ctl, 0));
    return true;
}

static const struct ctl_call get = {
    .method = &client_auth_role_get,
    .printer = &get_printer,
    .argument_min = 1,
    .argument_max = 1,
    .usage_error = "role get command requires role name as its argument",
    .fill = get_fill,
};

/* ---- permissions ---- */

/* Parses KEY [END], starting at argument `first`, with the flags --prefix and --from-key. The range
 * end may point into static memory. */
static bool range_fill(const struct ctl *ctl, size_t first, ProtobufCBinaryData *ret_key,
                       ProtobufCBinaryData *ret_end, struct ctl_error *ret_error)
{
    static uint8_t end[PREFIX_BYTES_MAX];
    static const uint8_t lowest[1] = { 0 };
    bool prefix = ctl_flag_bool(&ctl->args, &prefix_flag);
    bool from_key = ctl_flag_bool(&ctl->args, &from_key_flag);
    struct slice key = ctl->args.arguments[first];
    if (prefix && from_key)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--from-key and --prefix flags are mutually exclusive");
    if (ctl->args.argument_count > first + 1)
        *ret_end = pb_of_slice(ctl->args.arguments[first + 1]);
    if (prefix || from_key) {
        if (ctl->args.argument_count > first + 1)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "unexpected endkey argument with %s flag",
                            prefix ? "--prefix" : "--from-key");
        if (key.size >= sizeof end)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "the key is too long");
        *ret_end =
            pb_of_slice(prefix && key.size > 0 ? ctl_prefix_end(key, end) : slice_of(lowest, 1));
    }
    *ret_key = pb_of_slice(key.size == 0 ? slice_of(lowest, 1) : key);
    return true;
}

static bool grant_fill(const struct ctl *ctl, void *request, struct ctl_error *ret_error)
{
    static Authpb__Permission permission;
    static const char *const names[] = { "read", "write", "readwrite" };
    Etcdserverpb__AuthRoleGrantPermissionRequest *r = request;
    unsigned type = 0;
    authpb__permission__init(&permission);
    while (type < 3 && strcasecmp(ctl_argument(ctl, 1), names[type]) != 0)
        type++;
    if (type == 3)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "invalid permission type: %s",
                        ctl_argument(ctl, 1));
    permission.permtype = (Authpb__Permission__Type)type;
    r->name = pb_string(ctl_argument(ctl, 0));
    r->perm = &permission;
    return range_fill(ctl, 2, &permission.key, &permission.range_end, ret_error);
}

static const struct ctl_call grant = {
    .method = &client_auth_role_grant_permission,
    .printer = &ctl_printer_success,
    .argument_min = 3,
    .argument_max = CTL_ARGUMENT_COUNT_MAX,
    .usage_error =
        "role grant command requires role name, permission type, and key [endkey] as its "
        "argument",
    .fill = grant_fill,
    .success_text = "Role %1 updated",
};

static bool revoke_fill(const struct ctl *ctl, void *request, struct ctl_error *ret_error)
{
    Etcdserverpb__AuthRoleRevokePermissionRequest *r = request;
    r->role = pb_string(ctl_argument(ctl, 0));
    return range_fill(ctl, 1, &r->key, &r->range_end, ret_error);
}

static void revoke_simple(const struct ctl *ctl, const void *result)
{
    (void)result;
    struct ctl_error error;
    ProtobufCBinaryData key = { 0 };
    ProtobufCBinaryData end = { 0 };
    if (!range_fill(ctl, 1, &key, &end, &error))
        return;
    fputs(end.len == 0 ? "Permission of key " : "Permission of range [", ctl->out);
    text_print_safe(ctl->out, slice_of_pb(key));
    if (range_is_open(end)) {
        fputs(", <open ended>", ctl->out);
    } else if (end.len > 0) {
        fputs(", ", ctl->out);
        text_print_safe(ctl->out, slice_of_pb(end));
        fputc(')', ctl->out);
    }
    fprintf(ctl->out, " is revoked from role %s\n", TERMINAL_TEXT(ctl_argument(ctl, 0)));
}

static const struct ctl_printer revoke_printer =
    CTL_MESSAGE_PRINTER(revoke_simple, ctl_show_fields_header);

static const struct ctl_call revoke = {
    .method = &client_auth_role_revoke_permission,
    .printer = &revoke_printer,
    .argument_min = 2,
    .argument_max = CTL_ARGUMENT_COUNT_MAX,
    .usage_error =
        "role revoke-permission command requires role name and key [endkey] as its argument",
    .fill = revoke_fill,
};

const struct ctl_command ctl_role_add_command = {
    .name = "role add",
    .arguments = "<role>",
    .summary = "Adds an RBAC role with no permissions",
    .is_etcd = true,
    .call = &add,
};

const struct ctl_command ctl_role_delete_command = {
    .name = "role delete",
    .arguments = "<role>",
    .summary = "Deletes a role and revokes it from all users",
    .is_etcd = true,
    .call = &deletion,
};

const struct ctl_command ctl_role_get_command = {
    .name = "role get",
    .arguments = "<role>",
    .summary = "Prints the permissions of a role",
    .is_etcd = true,
    .call = &get,
};

const struct ctl_command ctl_role_list_command = {
    .name = "role list",
    .summary = "Lists all roles",
    .is_etcd = true,
    .call = &list,
};

const struct ctl_command ctl_role_grant_permission_command = {
    .name = "role grant-permission",
    .arguments = "<role> <read|write|readwrite> <key> [endkey]",
    .summary = "Grants a role read or write access to a key or range",
    .flags = CTL_COMMAND_FLAGS(&prefix_flag, &from_key_flag),
    .examples = "holdfastctl role grant-permission app readwrite app/ --prefix",
    .is_etcd = true,
    .call = &grant,
};

const struct ctl_command ctl_role_revoke_permission_command = {
    .name = "role revoke-permission",
    .arguments = "<role> <key> [endkey]",
    .summary = "Revokes a role's permission; the key or range must match the grant",
    .flags = CTL_COMMAND_FLAGS(&prefix_flag, &from_key_flag),
    .is_etcd = true,
    .call = &revoke,
};
