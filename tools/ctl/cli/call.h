/* call.h: commands that make a single RPC: they build a request from the arguments and print the
 * response. */
#ifndef TOOLS_CTL_CLI_CALL_H
#define TOOLS_CTL_CLI_CALL_H

#include "base/assert.h"
#include "tools/ctl/cli/show.h"

struct ctl_call {
    const struct client_method *method;
    const struct ctl_printer *printer;
    size_t argument_min;
    size_t argument_max;
    const char *usage_error; /* the error for too few or too many arguments */

    /* Points the initialized request's fields at the arguments. NULL: the request stays empty. */
    bool (*fill)(const struct ctl *ctl, void *request, struct ctl_error *ret_error);

    /* Prints a hint after the error of a failed call. NULL: none. */
    void (*explain)(const struct ctl *ctl, const void *request, const struct ctl_error *error);

    /* Prints more after the response of a successful call. NULL: nothing. */
    void (*annotate)(struct ctl *ctl);

    const char *success_text;   /* for the printers below; %1 and %2 are the arguments */
    const char *failure;        /* prefix for a failed call's error; NULL: none */
    enum ctl_exit failure_code; /* 0: CTL_EXIT_ERROR */
};

/* -w simple prints `success_text`; -w fields prints the response header. */
extern const struct ctl_printer ctl_printer_success;

/* Runs args.command->call. */
enum ctl_exit ctl_call_run(struct ctl *ctl);

/* Parse a hexadecimal ID, with the error texts of Go's strconv.ParseInt and ParseUint. */
bool ctl_lease_parse(const char *text, int64_t *ret_id, struct ctl_error *ret_error) MUST_USE;
bool ctl_member_parse(const char *text, uint64_t *ret_id, struct ctl_error *ret_error) MUST_USE;

#endif
