#include "tools/ctl/backup/new_member.h"

#include <fcntl.h>
#include <unistd.h>

#include "rpc/loop/loop.h"
#include "server/daemon/options.h"
#include "state/lifecycle/record.h"
#include "tools/ctl/cli/program.h"

const struct flag new_member_data_dir_flag =
    FLAG("data-dir", FLAG_TEXT, "", "data directory to create (default NAME.etcd)");
const struct flag new_member_name_flag =
    FLAG("name", FLAG_TEXT, "default", "name of the new member");
const struct flag new_member_cluster_flag =
    FLAG("initial-cluster", FLAG_TEXT, "default=http://localhost:2380",
         "all members of the new cluster, as for holdfastd");
const struct flag new_member_token_flag = FLAG("initial-cluster-token", FLAG_TEXT, "etcd-cluster",
                                               "token of the new cluster, as for holdfastd");
const struct flag new_member_peer_urls_flag =
    FLAG("initial-advertise-peer-urls", FLAG_TEXT, "http://localhost:2380",
         "peer URLs of the new member, as listed in --initial-cluster");
const struct flag new_member_bump_flag =
    FLAG("bump-revision", FLAG_INT, "1000000000",
         "amount to add to the revision; earlier revisions are marked compacted");
const struct flag new_member_encryption_key_flag = FLAG(
    "encryption-key", FLAG_TEXT, "", "key for encrypting the data directory, as for holdfastd");
const struct flag new_member_unit_flag =
    FLAG("unit", FLAG_TEXT, "", "restore the member on this machine, and start this systemd unit");

/* ---- the node on this machine ---- */

static bool is_local(const struct ctl *ctl)
{
    return ctl->node &&
           strcmp(ctl_flag_text(&ctl->args, &new_member_data_dir_flag), ctl->node->data_dir) == 0;
}

bool new_member_configure(struct ctl *ctl, bool is_default, struct ctl_error *ret_error)
{
    struct ctl_args *args = &ctl->args;
    const struct options *node = ctl->node;
    bool has_unit = ctl_flag_is_given(args, &new_member_unit_flag);
    if (node && (has_unit || is_default))
        ctl_flag_default(args, &new_member_data_dir_flag, node->data_dir);
    if (!is_local(ctl))
        return !has_unit ||
               ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "--unit restores the member in /etc/holdfast/holdfast.yaml: run it with "
                        "sudo on that member's machine, without --data-dir or --endpoints");
    ctl_flag_default(args, &new_member_name_flag, node->name);
    ctl_flag_default(args, &new_member_cluster_flag, node->initial_cluster);
    ctl_flag_default(args, &new_member_token_flag, node->initial_cluster_token);
    ctl_flag_default(args, &new_member_peer_urls_flag, node->initial_advertise_peer_urls);
    ctl_flag_default(args, &new_member_encryption_key_flag, node->encryption_key);
    return true;
}

/* Runs a shell command with one argument, "$1". */
static bool shell_run(const char *command, const char *argument, struct ctl_error *ret_error)
{
    const struct slice words[] = { slice_of_text("sh"), slice_of_text("-c"), slice_of_text(command),
                                   slice_of_text("sh"), slice_of_text(argument) };
    fflush(stdout);
    return ctl_program_run(words, sizeof words / sizeof words[0], (char *[]){ NULL }, ret_error);
}

bool new_member_stop(const struct ctl *ctl, struct loop *loop, const char *member_dir,
                     struct ctl_error *ret_error)
{
    static struct node_record record; /* large */
    const char *unit = ctl_flag_text(&ctl->args, &new_member_unit_flag);
    if (unit[0] == '\0')
        return true;
    if (record_load_in(loop_io(loop), AT_FDCWD, member_dir, &record) == 0 &&
        !record_is_blank(&record))
        return ctl_fail(
            ret_error, CTL_EXIT_ERROR,
            "this node has data, so nothing was changed. If `holdfastctl doctor` shows that the "
            "cluster must be restored, stop all members, and move %.300s aside",
            ctl->node->data_dir);
    return shell_run("systemctl stop \"$1\"", unit, ret_error) ||
           error_wrap(&ret_error->cause, "cannot stop %s", unit);
}

/* The service's user owns the data directory or, if root has just created that, its parent. If root
 * has created both, systemd changes their owner (StateDirectory). */
bool new_member_start(const struct ctl *ctl, struct ctl_error *ret_error)
{
    const char *unit = ctl_flag_text(&ctl->args, &new_member_unit_flag);
    if (is_local(ctl) && geteuid() == 0 &&
        !shell_run("cd \"$1\" && if [ -O . ]; then from=..; else from=.; fi && chown -hR "
                   "--reference=$from .",
                   ctl->node->data_dir, ret_error))
        return error_wrap(&ret_error->cause, "the data is restored, but still belongs to root");
    return unit[0] == '\0' ||
           shell_run("systemctl enable --now --no-block \"$1\"", unit, ret_error) ||
           error_wrap(&ret_error->cause, "the data is restored, but %s did not start", unit);
}

/* ---- any member ---- */

bool new_member_path(const char *data_dir, char ret_member_dir[PATH_MAX],
                     struct ctl_error *ret_error)
{
    struct error error;
    return (layout_member_dir(data_dir, ret_member_dir, &error) &&
            layout_check_dedicated(data_dir, &error)) ||
           ctl_fail(ret_error, CTL_EXIT_ERROR, "%s", error.message);
}

struct directory_options new_member_directory(const struct ctl *ctl, struct loop *loop,
                                              const char *member_dir)
{
    return (struct directory_options){
        .loop = loop,
        .member_dir = member_dir,
        .name = ctl_flag_text(&ctl->args, &new_member_name_flag),
        .initial_cluster = ctl_flag_text(&ctl->args, &new_member_cluster_flag),
        .initial_cluster_token = ctl_flag_text(&ctl->args, &new_member_token_flag),
        .initial_advertise_peer_urls = ctl_flag_text(&ctl->args, &new_member_peer_urls_flag),
        .encryption_key = ctl_flag_text(&ctl->args, &new_member_encryption_key_flag),
    };
}

void new_member_output(struct output *o, const char *data_dir, uint64_t member_id,
                       uint64_t cluster_id)
{
    output_text(o, "data_dir", data_dir);
    output_id(o, "member_id", member_id);
    output_id(o, "cluster_id", cluster_id);
}
