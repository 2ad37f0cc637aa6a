#include "tools/ctl/etcd/offline.h"

#include <unistd.h>

#include "storage/disk/layout.h"

const struct flag ctl_offline_data_dir_flag =
    FLAG("data-dir", FLAG_TEXT, "", "data directory of a stopped member");

enum { PATH_BYTES_MAX = 4096 };

static bool file_exists(const char *data_dir, const char *name)
{
    char path[PATH_BYTES_MAX];
    int size = snprintf(path, sizeof path, "%s/%s", data_dir, name);
    return size > 0 && (size_t)size < sizeof path && access(path, F_OK) == 0;
}

static bool belongs_to_etcd(const char *data_dir)
{
    char member_dir[PATH_MAX];
    struct error ignored;
    return layout_member_dir(data_dir, member_dir, &ignored) && layout_has_etcd_data(member_dir);
}

enum ctl_exit ctl_offline_run(struct ctl *ctl)
{
    struct ctl_error error;
    const char *data_dir = ctl_flag_text(&ctl->args, &ctl_offline_data_dir_flag);
    if (data_dir[0] == '\0')
        ctl_fail(&error, CTL_EXIT_ERROR, "required flag(s) \"data-dir\" not set");
    else if (belongs_to_etcd(data_dir))
        ctl_fail(&error, CTL_EXIT_ERROR,
                 "%s is an etcd data directory: use etcd's own etcdutl, or convert it with "
                 "`holdfastctl snapshot restore`",
                 data_dir);
    else if (!file_exists(data_dir, "member/identity") && !file_exists(data_dir, "identity"))
        ctl_fail(&error, CTL_EXIT_ERROR, "%s is not a Holdfast data directory", data_dir);
    else
        return CTL_EXIT_SUCCESS;
    return ctl_report(ctl, &error);
}
