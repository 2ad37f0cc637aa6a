/* reexec.h: the process executes its own program again, as if a supervisor had started it.
 *
 * The pid stays the same, so a supervisor notices nothing. Descriptors are closed, which releases
 * the locks on the data directory. What the process has changed about itself since reexec_note
 * is restored: the signals that are blocked or ignored, and the limit of open files. Nice value,
 * scheduling and CPUs belong to a thread, and the kernel keeps those of the thread that executes
 * the program. So it is always the main thread that does this. */
#ifndef SERVER_DAEMON_REEXEC_H
#define SERVER_DAEMON_REEXEC_H

/* Call in the main thread, before it changes anything. Both arguments remain the caller's, and must
 * stay valid until the process ends. program: "/proc/self/exe", except in tests. */
void reexec_note(const char *program, char **arguments);

/* May be called in any thread; async-signal-safe. If the program cannot be executed, the process
 * ends with EXIT_CODE_REPAIR, and its supervisor starts it again. */
_Noreturn void reexec(void);

#endif
