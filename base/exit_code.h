/* exit_code.h: the exit codes of holdfastd. Scripts and supervisors rely on them.
 *
 * After SIGTERM or SIGINT, the process dies of that signal (server/daemon/signal_exit.h). If a
 * removal is confirmed, it reports EXIT_CODE_REMOVED as 0, like etcd. Scripts then delete the data,
 * so a removal by --force-new-cluster, after which the data may be unique, keeps its own code. */
#ifndef BASE_EXIT_CODE_H
#define BASE_EXIT_CODE_H

enum exit_code {
    EXIT_CODE_OK = 0,
    EXIT_CODE_FAILURE = 1,      /* anything not listed below */
    EXIT_CODE_USAGE = 2,        /* invalid flag, variable or configuration file */
    EXIT_CODE_ADDRESS = 3,      /* cannot listen on an address */
    EXIT_CODE_FOREIGN_DATA = 4, /* the data directory belongs to another cluster or member */
    EXIT_CODE_LOCKED_DATA = 5,  /* another process is using the data directory */
    EXIT_CODE_NO_SPACE = 6,     /* the disk is full */
    EXIT_CODE_CORRUPT = 7,      /* durable data failed verification */
    EXIT_CODE_IO = 8,           /* disk I/O error */
    EXIT_CODE_KERNEL = 10,      /* io_uring, or a required operation, is unavailable */
    EXIT_CODE_VERSION = 11,     /* data or log in the format of another version */
    EXIT_CODE_REMOVED = 12,     /* this member was permanently removed from the cluster */
    EXIT_CODE_RESTART = 13,     /* a transition or repair needs a restart, and execve failed */
};

#endif
