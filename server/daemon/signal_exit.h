/* signal_exit.h: ends the process after SIGTERM or SIGINT, with the exit status that etcd has.
 *
 * The process dies of the signal, so that scripts can tell a stop from a removal, after which it
 * exits with 0. The exception is PID 1, which cannot be killed in this way and exits with 0.
 *
 * Thread: the main thread. */
#ifndef SERVER_DAEMON_SIGNAL_EXIT_H
#define SERVER_DAEMON_SIGNAL_EXIT_H

/* Async-signal-safe. Other threads may still be running. */
_Noreturn void signal_exit_now(int signal_number);

/* For a process that has released all its resources. */
_Noreturn void signal_exit_clean(int signal_number);

#endif
