#include "server/daemon/sandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/audit.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/landlock.h>
#include <linux/sched.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#if defined(__x86_64__)
enum { ARCHITECTURE = (int)AUDIT_ARCH_X86_64 };
#elif defined(__aarch64__)
enum { ARCHITECTURE = (int)AUDIT_ARCH_AARCH64 };
#else
#error "sandbox.c: add this machine's AUDIT_ARCH"
#endif

/* ---- system calls ---- */

static const uint16_t refused[] = {
#ifndef __SANITIZE_ADDRESS__ /* LeakSanitizer needs ptrace */
    SYS_ptrace,
#endif
    SYS_process_vm_readv, SYS_process_vm_writev, SYS_kcmp, SYS_pidfd_getfd,
    /* mounts and namespaces */
    SYS_mount, SYS_umount2, SYS_pivot_root, SYS_chroot, SYS_move_mount, SYS_open_tree, SYS_fsopen,
    SYS_fsconfig, SYS_fsmount, SYS_fspick, SYS_mount_setattr, SYS_setns, SYS_unshare,
    SYS_open_by_handle_at, SYS_mknodat,
    /* the kernel */
    SYS_bpf, SYS_perf_event_open, SYS_userfaultfd, SYS_init_module, SYS_finit_module,
    SYS_delete_module, SYS_kexec_load, SYS_reboot, SYS_swapon, SYS_swapoff, SYS_acct, SYS_quotactl,
    SYS_syslog, SYS_add_key, SYS_request_key, SYS_keyctl,
    /* clock and host name */
    SYS_settimeofday, SYS_clock_settime, SYS_clock_adjtime, SYS_adjtimex, SYS_sethostname,
    SYS_setdomainname
};

enum { REFUSED_COUNT = sizeof refused / sizeof refused[0] };

#define LOAD(field)                     BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, field))
#define SKIP_IF(test, value, count)     BPF_JUMP(BPF_JMP | (test) | BPF_K, value, count, 0)
#define SKIP_UNLESS(test, value, count) BPF_JUMP(BPF_JMP | (test) | BPF_K, value, 0, count)
#define FAIL_WITH(error)                BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | (error))
#define ALLOW                           BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW)

enum {
    X32_CALLS = 0x40000000, /* the x32 ABI on x86_64; unused on aarch64 */
    NEW_NAMESPACES = CLONE_NEWUSER | CLONE_NEWNS | CLONE_NEWPID | CLONE_NEWNET | CLONE_NEWIPC |
                     CLONE_NEWUTS | CLONE_NEWCGROUP,
};

/* Runs before the list of refused calls, and leaves the call's number in the accumulator. */
static const struct sock_filter prologue[] = {
    LOAD(arch),
    SKIP_IF(BPF_JEQ, (uint32_t)ARCHITECTURE, 1),
    FAIL_WITH(EPERM),
    LOAD(nr),
    SKIP_UNLESS(BPF_JGE, X32_CALLS, 1),
    FAIL_WITH(EPERM),
    /* The flags of clone3 are in memory, where a filter cannot see them. ENOSYS makes the C library
     * fall back to clone. */
    SKIP_UNLESS(BPF_JEQ, SYS_clone3, 1),
    FAIL_WITH(ENOSYS),
    SKIP_UNLESS(BPF_JEQ, SYS_clone, 4),
    LOAD(args[0]), /* the low word: both architectures are little-endian */
    SKIP_UNLESS(BPF_JSET, NEW_NAMESPACES, 1),
    FAIL_WITH(EPERM),
    ALLOW,
};

static int filter_install(void)
{
    struct sock_filter code[sizeof prologue / sizeof prologue[0] + 2 * REFUSED_COUNT + 1];
    size_t n = 0;
    for (; n < sizeof prologue / sizeof prologue[0]; n++)
        code[n] = prologue[n];
    for (size_t i = 0; i < REFUSED_COUNT; i++) {
        code[n++] = (struct sock_filter)SKIP_UNLESS(BPF_JEQ, refused[i], 1);
        code[n++] = (struct sock_filter)FAIL_WITH(EPERM);
    }
    code[n++] = (struct sock_filter)ALLOW;
    const struct sock_fprog program = { .len = (unsigned short)n, .filter = code };
    /* Without this flag, older kernels enable costly speculation mitigations for the process. */
    return syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_SPEC_ALLOW,
                   &program) == 0
               ? 0
               : -errno;
}

/* ---- capabilities ---- */

static int capabilities_drop(void)
{
    static const uint32_t kept[] = { CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH, CAP_NET_BIND_SERVICE,
                                     CAP_IPC_LOCK };
    struct __user_cap_header_struct header = { .version = _LINUX_CAPABILITY_VERSION_3 };
    struct __user_cap_data_struct now[_LINUX_CAPABILITY_U32S_3];
    uint32_t mask[_LINUX_CAPABILITY_U32S_3] = { 0 };
    for (size_t i = 0; i < sizeof kept / sizeof kept[0]; i++)
        mask[CAP_TO_INDEX(kept[i])] |= CAP_TO_MASK(kept[i]);
    if (syscall(SYS_capget, &header, now) != 0)
        return -errno;
    for (size_t i = 0; i < _LINUX_CAPABILITY_U32S_3; i++) {
        now[i].permitted &= mask[i];
        now[i].effective &= mask[i];
        now[i].inheritable &= mask[i];
    }
    return syscall(SYS_capset, &header, now) == 0 ? 0 : -errno;
}

/* ---- other processes ---- */

/* Landlock denies moving files between directories unless a rule allows it. */
static int renames_allow(int ruleset_fd)
{
    const struct landlock_path_beneath_attr everywhere = {
        .allowed_access = LANDLOCK_ACCESS_FS_REFER,
        .parent_fd = open("/", O_PATH | O_CLOEXEC),
    };
    if (everywhere.parent_fd < 0)
        return -errno;
    long rc =
        syscall(SYS_landlock_add_rule, ruleset_fd, LANDLOCK_RULE_PATH_BENEATH, &everywhere, 0);
    int err = rc == 0 ? 0 : -errno;
    close(everywhere.parent_fd);
    return err;
}

/* A process in a Landlock domain fails the kernel's ptrace check for every process outside it, and
 * that check guards /proc/PID/mem, environ and fd. Only the domain itself is needed, so it
 * restricts no file access. Kernels before 5.19 lack LANDLOCK_ACCESS_FS_REFER and reject it. */
static int domain_enter(void)
{
    const struct landlock_ruleset_attr rules = { .handled_access_fs = LANDLOCK_ACCESS_FS_REFER };
    int fd = (int)syscall(SYS_landlock_create_ruleset, &rules, sizeof rules, 0);
    if (fd < 0)
        return -errno;
    int err = renames_allow(fd);
    /* E2BIG: domains nest only 16 deep, and the process has inherited one from each restart. */
    if (err == 0 && syscall(SYS_landlock_restrict_self, fd, 0) != 0 && errno != E2BIG)
        err = -errno;
    close(fd);
    return err;
}

struct sandbox_result sandbox_enter(void)
{
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0)
        return (struct sandbox_result){ .privileges = -errno, .landlock = -errno };
    struct sandbox_result result = { .landlock = domain_enter() };
    int capabilities = capabilities_drop();
    int filter = filter_install();
    result.privileges = capabilities != 0 ? capabilities : filter;
    return result;
}
