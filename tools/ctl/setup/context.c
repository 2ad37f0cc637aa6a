#include "tools/ctl/setup/context.h"

#include <limits.h>
#include <stdlib.h>
#include <unistd.h>

#include "backup/repository/portable.h"
#include "server/daemon/options.h"
#include "tools/ctl/backup/new_member.h"
#include "tools/ctl/backup/source.h"
#include "tools/ctl/cli/region.h"
#include "tools/ctl/setup/document.h"
#include "tools/ctl/setup/files.h"

static const struct {
    const struct flag *flag;
    const struct flag *partner; /* the value is useless if the user overrides this flag */
    bool is_path;
} keys[CONTEXT_KEY_COUNT] = {
    [CONTEXT_ENDPOINTS] = { &ctl_endpoints_flag, &ctl_socket_flag, false },
    [CONTEXT_STANDBY_ENDPOINTS] = { &ctl_standby_endpoints_flag, &ctl_endpoints_flag, false },
    [CONTEXT_CACERT] = { &ctl_cacert_flag, &ctl_cacert_flag, true },
    [CONTEXT_CERT] = { &ctl_cert_flag, &ctl_key_flag, true },
    [CONTEXT_KEY] = { &ctl_key_flag, &ctl_cert_flag, true },
    [CONTEXT_REPOSITORY] = { &source_repository_flag, &source_repository_flag, false },
    [CONTEXT_KEYS] = { &source_keys_flag, &source_repository_flag, true },
};

/* Returns whether the file exists. */
static bool file_find(const char *dir, const char *name, char ret_path[PATH_MAX])
{
    return snprintf(ret_path, PATH_MAX, "%s/%s", dir, name) < PATH_MAX &&
           access(ret_path, F_OK) == 0;
}

/* ---- context.yaml ---- */

/* Puts the directory in front of a relative path, which is part of the value. */
static bool path_resolve(char value[CONTEXT_VALUE_BYTES], const char *path, const char *dir)
{
    char resolved[CONTEXT_VALUE_BYTES];
    if (path == NULL || path[0] == '/' || path[0] == '\0')
        return true;
    int size =
        snprintf(resolved, sizeof resolved, "%.*s%s/%s", (int)(path - value), value, dir, path);
    memcpy(value, resolved, sizeof resolved);
    return size < CONTEXT_VALUE_BYTES;
}

static bool value_set(struct context *c, enum context_key key, const char *dir, const char *text)
{
    char *value = c->values[key];
    bool ok = snprintf(value, CONTEXT_VALUE_BYTES, "%s", text) < CONTEXT_VALUE_BYTES;
    if (keys[key].is_path)
        return ok && path_resolve(value, value, dir);
    for (enum portable_file file = 0; file < PORTABLE_FILE_COUNT; file++)
        ok = ok && path_resolve(value, (const char *)portable_path(value, file).data, dir);
    return ok;
}

static bool entry_read(struct document *doc, const char *name, const yaml_node_t *value,
                       void *owner)
{
    const struct files *dir = doc->context;
    struct error *error = doc->error;
    const char *text = document_scalar(doc, value);
    if (text == nullptr)
        return error_set(error, "expected \"name: value\"; separate endpoints with commas");
    for (enum context_key k = 0; k < CONTEXT_KEY_COUNT; k++)
        if (strcmp(name, keys[k].flag->name) == 0)
            return value_set(owner, k, dir->dir, text) || error_set(error, "the value is too long");
    error_set(error, "unknown key \"%.60s\"; the keys are", name);
    for (enum context_key k = 0; k < CONTEXT_KEY_COUNT; k++)
        error_append(error, "%s %s", k > 0 ? "," : "", keys[k].flag->name);
    return false;
}

bool context_read(const char *dir, struct context *ret_context, struct ctl_error *ret_error)
{
    struct files files = { .dir = dir[0] != '\0' ? dir : "/" };
    struct error why;
    struct document doc = { .context = &files, .error = &why };
    const struct slice text = files_get(&files, CONTEXT_FILE);
    memset(ret_context, 0, sizeof *ret_context);
    if (error_is_set(&files.problem))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%s", files.problem.message);
    return document_read(&doc, text, "endpoints: 10.0.0.1:2379", entry_read, ret_context) ||
           ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "%.300s: line %zu: %s",
                    files_path(&files, CONTEXT_FILE), doc.line, why.message);
}

/* ---- holdfast.yaml ---- */

/* Leaves out a certificate that this user cannot use. */
static void context_of_node(const struct options *node, struct context *ret_context)
{
    const struct options_tls *tls = &node->client_tls;
    bool has_key = access(tls->key_file, R_OK) == 0;
    const char *const values[CONTEXT_KEY_COUNT] = {
        [CONTEXT_ENDPOINTS] = node->advertise_client_urls.texts[0],
        [CONTEXT_CACERT] = tls->ca_file,
        [CONTEXT_CERT] = has_key ? tls->cert_file : NULL,
        [CONTEXT_KEY] = has_key ? tls->key_file : NULL,
        [CONTEXT_REPOSITORY] = node->backup_repositories.texts[0],
        [CONTEXT_KEYS] = node->backup_keys,
    };
    for (enum context_key k = 0; k < CONTEXT_KEY_COUNT; k++)
        snprintf(ret_context->values[k], CONTEXT_VALUE_BYTES, "%s", values[k] ? values[k] : "");
}

/* ---- applying a context ---- */

/* Returns NULL if there is none. A restore of the local node ignores the user's context. */
static const char *default_dir(const struct ctl_args *args, char user_dir[PATH_MAX])
{
    char path[PATH_MAX];
    const char *home = getenv("HOME");
    if (home != NULL && !ctl_flag_is_given(args, &new_member_unit_flag) &&
        file_find(home, ".config/holdfast", user_dir))
        return user_dir;
    bool has_file = file_find(CONTEXT_NODE_DIR, CONTEXT_FILE, path) ||
                    file_find(CONTEXT_NODE_DIR, CONTEXT_NODE_FILE, path);
    return has_file && access(path, R_OK) == 0 ? CONTEXT_NODE_DIR : NULL;
}

static bool knows_server(const struct context *c, const struct ctl_args *args)
{
    return ctl_flag_is_given(args, &ctl_endpoints_flag) && args->endpoint_count > 0 &&
           (region_has(slice_of_text(c->values[CONTEXT_ENDPOINTS]), args->endpoints[0]) ||
            region_has(slice_of_text(c->values[CONTEXT_STANDBY_ENDPOINTS]), args->endpoints[0]));
}

static bool dir_read(const char *dir, struct context *ret_context, const struct options **ret_node,
                     struct ctl_error *ret_error)
{
    static struct options node;
    char path[PATH_MAX];
    if (file_find(dir, CONTEXT_FILE, path))
        return context_read(dir, ret_context, ret_error);
    if (!file_find(dir, CONTEXT_NODE_FILE, path))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "%.300s is not a context: name a directory that has " CONTEXT_FILE
                        ", such as the operator's from `holdfastctl init`",
                        dir);
    ret_error->code = CTL_EXIT_BAD_ARGS;
    if (!options_load(&node, path, &ret_error->cause))
        return error_append(&ret_error->cause, "; to bypass %.300s, pass --socket or --endpoints",
                            path);
    context_of_node(&node, ret_context);
    *ret_node = &node;
    return true;
}

bool ctl_context_apply(struct ctl *ctl, struct ctl_error *ret_error)
{
    static struct context context;
    struct ctl_args *args = &ctl->args;
    const struct options *node = NULL;
    char user_dir[PATH_MAX];
    bool is_named = ctl_flag_is_given(args, &ctl_context_flag);
    bool has_server = ctl_flag_is_given(args, &ctl_endpoints_flag) ||
                      ctl_flag_is_given(args, &ctl_socket_flag) ||
                      ctl_flag_is_given(args, &ctl_discovery_srv_flag);
    const char *dir =
        is_named ? ctl_flag_text(args, &ctl_context_flag) : default_dir(args, user_dir);
    if (dir == NULL || args->command->ignores_context)
        return true;
    bool is_read = dir_read(dir, &context, &node, ret_error);
    if (has_server && !is_named && !(is_read && knows_server(&context, args)))
        return true;
    if (!is_read)
        return false;
    ctl->node = node;
    for (enum context_key k = has_server ? CONTEXT_CACERT : 0; k < CONTEXT_KEY_COUNT; k++)
        if (context.values[k][0] != '\0' && !ctl_flag_is_given(args, keys[k].partner))
            ctl_flag_default(args, keys[k].flag, context.values[k]);
    return has_server ||
           ctl_endpoints_set(args, ctl_flag_slice(args, &ctl_endpoints_flag), ret_error);
}
