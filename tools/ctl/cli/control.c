#include "tools/ctl/cli/control.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "rpc/wire/addr.h"

static bool is_listening(const char *path)
{
    struct io_addr addr;
    if (!addr_of_path(path, &addr))
        return false;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool is_open = fd >= 0 && connect(fd, (const struct sockaddr *)&addr.sa, addr.sa_size) == 0;
    if (fd >= 0)
        close(fd);
    return is_open;
}

static void use(struct ctl *ctl, const char *path, const char *name)
{
    snprintf(ctl->control, sizeof ctl->control, "unix://%s%s", path, name);
    ctl->args.endpoints[0] = slice_of_text(ctl->control);
    ctl->args.endpoint_count = 1;
}

bool ctl_control_choose(struct ctl *ctl, const char *default_path, struct ctl_error *ret_error)
{
    const struct ctl_args *args = &ctl->args;
    const char *path = ctl_flag_text(args, &ctl_socket_flag);
    struct stat st;
    if (path[0] == '\0') {
        bool is_explicit = ctl_flag_is_given(args, &ctl_endpoints_flag) ||
                           ctl_flag_is_given(args, &ctl_user_flag) ||
                           ctl_flag_is_given(args, &ctl_cert_flag) ||
                           ctl_flag_is_given(args, &ctl_auth_jwt_token_flag) ||
                           ctl_flag_is_given(args, &ctl_discovery_srv_flag);
        if (!is_explicit && default_path && is_listening(default_path))
            use(ctl, default_path, "");
        return true;
    }
    if (ctl_flag_is_given(args, &ctl_endpoints_flag))
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        "specify either --socket or --endpoints, not both");
    if (stat(path, &st) != 0)
        return ctl_fail(ret_error, CTL_EXIT_BAD_CONNECTION, "--socket: %s: %s", path,
                        strerror(errno));
    use(ctl, path, S_ISDIR(st.st_mode) ? "/member/control.sock" : "");
    return true;
}
