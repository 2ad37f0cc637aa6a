/* sandbox.h: gives up what a member never needs, so that somebody who takes it over gets less.
 *
 * No program that this process starts gains privileges. Of root's capabilities those stay that are
 * needed for files of other owners, ports below 1024 and locked memory. System calls that reach
 * into other processes, the kernel, its clock or its mounts fail with EPERM, and so does creating a
 * namespace. Landlock closes /proc/PID/mem of all processes but this one and its descendants.
 * Starting programs stays possible: after damage, the process restarts itself (reexec.h).
 *
 * Thread: the first one, before there are others: they inherit all of it, and so do programs. */
#ifndef SERVER_DAEMON_SANDBOX_H
#define SERVER_DAEMON_SANDBOX_H

/* Each is 0, or -errno where the kernel cannot do it. */
struct sandbox_result {
    int privileges; /* capabilities and system calls */
    int landlock;
};

/* Applies as much as the kernel supports. */
struct sandbox_result sandbox_enter(void);

#endif
