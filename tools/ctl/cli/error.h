/* error.h: a command's error: the message to print after "Error: ", and the exit code.
 *
 * Ownership and bounds are those of base/error.h. */
#ifndef TOOLS_CTL_CLI_ERROR_H
#define TOOLS_CTL_CLI_ERROR_H

#include "base/error.h"

/* The exit codes of etcdctl (etcd: pkg/cobrautl/error.go). Scripts depend on them. */
enum ctl_exit {
    CTL_EXIT_SUCCESS = 0,
    CTL_EXIT_ERROR = 1,
    CTL_EXIT_BAD_CONNECTION = 2,
    CTL_EXIT_INVALID_INPUT = 3, /* input of txn */
    CTL_EXIT_BAD_FEATURE = 4,   /* the flag does not accept this value */
    CTL_EXIT_INTERRUPTED = 5,
    CTL_EXIT_IO = 6,
    CTL_EXIT_BAD_ARGS = 128,
};

struct ctl_error {
    enum ctl_exit code;
    struct error cause;
};

/* Fills *ret_error. Always returns false, for use in `return ctl_fail(...)`. */
bool ctl_fail(struct ctl_error *ret_error, enum ctl_exit code, const char *format, ...)
    PRINTF_FORMAT(3, 4);

#endif
