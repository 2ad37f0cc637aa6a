/* call.h: commands that make one call: the arguments become a request, and the answer is shown. */
#ifndef TOOLS_CTL_CLI_CALL_H
#define TOOLS_CTL_CLI_CALL_H

#include "base/assert.h"
#include "tools/ctl/cli/show.h"

struct ctl_call {
    const struct client_method *method;
    const struct ctl_form *form;
    size_t argument_min;
    size_t argument_max;
    const char *misuse; /* the error for too few or too many arguments */

    /* Sets the initialised request's fields to views of the arguments. NULL: the request stays
     * empty. */
    bool (*fill)(const struct ctl *ctl, void *request, struct ctl_error *ret_error);

    /* Prints further help after the error of a failed call. NULL: none. */
    void (*explain)(const struct ctl *ctl, const void *request, const struct ctl_error *error);

    const char *says;    /* text for the forms below; %1 is the first argument, %2 the second */
    const char *failure; /* prefix for a failed call's error; NULL: none */
    enum ctl_exit failure_code; /* 0: CTL_EXIT_ERROR */
};

/* -w simple prints the text `says`, -w fields the response's header. */
extern const struct ctl_form ctl_form_said;

/* The same without -w fields. */
extern const struct ctl_form ctl_form_said_only;

/* Runs args.command->call. */
enum ctl_exit ctl_call_run(struct ctl *ctl);

/* Like Go's strconv.ParseInt and ParseUint with base 16, whose errors are shown. */
bool ctl_lease_parse(const char *text, int64_t *ret_id, struct ctl_error *ret_error) MUST_USE;
bool ctl_member_parse(const char *text, uint64_t *ret_id, struct ctl_error *ret_error) MUST_USE;

#endif
