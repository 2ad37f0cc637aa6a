/* reexec.h: restarts the process by re-executing its program, as if a supervisor had started it.
 *
 * The PID stays the same, so a supervisor notices nothing. Descriptors are closed, which releases
 * the locks on the data directory. The blocked and ignored signals and the open file limit are
 * restored to their state at reexec_init. Nice value, scheduling policy and CPU affinity are per
 * thread, and the new program inherits those of the thread that calls execve, so the main thread
 * always makes the call. */
#ifndef SERVER_DAEMON_REEXEC_H
#define SERVER_DAEMON_REEXEC_H

/* Call in the main thread, before it changes any process state. Both arguments are borrowed until
 * the process exits. `program` is "/proc/self/exe", except in tests. */
void reexec_init(const char *program, char **arguments);

/* May be called from any thread; async-signal-safe. If the program cannot be executed, exits with
 * EXIT_CODE_RESTART so that the supervisor restarts it. */
_Noreturn void reexec(void);

#endif
