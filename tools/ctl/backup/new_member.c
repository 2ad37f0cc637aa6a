#include "tools/ctl/backup/new_member.h"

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
