#include "tools/ctl/backup/new_member.h"

const struct flag new_member_data_dir_flag =
    FLAG("data-dir", FLAG_TEXT, "", "where to (default NAME.etcd)");
const struct flag new_member_name_flag = FLAG("name", FLAG_TEXT, "default", "of this member");
const struct flag new_member_cluster_flag = FLAG(
    "initial-cluster", FLAG_TEXT, "default=http://localhost:2380", "all members, as for holdfastd");
const struct flag new_member_token_flag =
    FLAG("initial-cluster-token", FLAG_TEXT, "etcd-cluster", "as for holdfastd");
const struct flag new_member_peer_urls_flag =
    FLAG("initial-advertise-peer-urls", FLAG_TEXT, "http://localhost:2380",
         "of this member, as in --initial-cluster");
const struct flag new_member_bump_flag =
    FLAG("bump-revision", FLAG_INT, "1000000000",
         "how much higher revisions go on; the history before counts as compacted");
const struct flag new_member_encryption_key_flag =
    FLAG("encryption-key", FLAG_TEXT, "", "of the data directory, as for holdfastd");

struct directory_options new_member_directory(const struct ctl *ctl, struct loop *loop,
                                              const char *data_dir)
{
    return (struct directory_options){
        .loop = loop,
        .data_dir = data_dir,
        .name = ctl_flag_text(&ctl->args, &new_member_name_flag),
        .initial_cluster = ctl_flag_text(&ctl->args, &new_member_cluster_flag),
        .initial_cluster_token = ctl_flag_text(&ctl->args, &new_member_token_flag),
        .initial_advertise_peer_urls = ctl_flag_text(&ctl->args, &new_member_peer_urls_flag),
        .encryption_key = ctl_flag_text(&ctl->args, &new_member_encryption_key_flag),
    };
}
