/* sandbox.h: drops the privileges that a member never needs, to limit the damage of a compromise.
 *
 * Child processes cannot gain privileges. Of root's capabilities, only those for accessing other
 * users' files, binding ports below 1024 and locking memory are kept. System calls that affect
 * other processes, the kernel, its clock or its mounts fail with EPERM, and so does creating a
 * namespace. Landlock blocks /proc/PID/mem for all processes but this one and its descendants.
 * execve stays allowed, because the process restarts itself after damage (reexec.h).
 *
 * Thread: the main thread, before any other starts. Threads and child processes inherit the
 * sandbox. */
#ifndef SERVER_DAEMON_SANDBOX_H
#define SERVER_DAEMON_SANDBOX_H

/* Each field is 0, or -errno if the kernel could not apply the restriction. */
struct sandbox_result {
    int privileges; /* capabilities and system calls */
    int landlock;
};

/* Applies as much as the kernel supports. */
struct sandbox_result sandbox_enter(void);

#endif
