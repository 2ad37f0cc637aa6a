/* output.h: the report of one of our own commands, as text or as one JSON object.
 *
 * A command describes each finding twice, side by side: with output_line for -w simple, and with
 * the other functions for -w json. Each function does nothing in the other format, so both formats
 * come from the same code path. docs/operations.md has the conventions of the JSON.
 *
 * An action, such as a restore, runs for a while and prints plans, progress and prompts that an
 * operator needs in either format. It prints them to standard output as usual, and adds its result
 * to ctl.result, which output_command_run begins and ends.
 *
 * Owner:    the caller (on the stack); this module for ctl.result. No argument is retained.
 * Thread:   one at a time.
 * Bounds:   objects and lists nest OUTPUT_DEPTH_MAX deep, which is asserted.
 * Errors:   write errors are checked once, when the program exits. */
#ifndef TOOLS_CTL_CLI_OUTPUT_H
#define TOOLS_CTL_CLI_OUTPUT_H

#include "tools/ctl/cli/run.h"

enum { OUTPUT_DEPTH_MAX = 8 };

struct output {
    const struct ctl *ctl;
    FILE *json; /* where the object goes */
    bool is_json;
    bool has_text; /* output_line prints */
    bool needs_comma;
    size_t depth;
    char closers[OUTPUT_DEPTH_MAX];
};

/* Runs ctl.args.command, and returns its exit code. For an action with -w json, it first redirects
 * file descriptor 1 to standard error for the rest of the process, so that neither a stray printf
 * nor a child process can corrupt the JSON. The original standard output receives exactly one
 * object, which has the field "error" if the action failed. */
enum ctl_exit output_command_run(struct ctl *ctl);

/* Begins a report. */
struct output output_begin(const struct ctl *ctl);

/* Closes whatever is open, so that the JSON is valid even if the command failed halfway. If `error`
 * is not NULL, it becomes the field "error" and is passed to ctl_report. Returns the exit code. */
enum ctl_exit output_end(struct output *o, const struct ctl_error *error);

/* Returns a copy of the invocation for code that prints progress as text. With -w json, that text
 * goes to standard error. */
struct ctl output_aside(const struct output *o);

/* Prints text, unless this is a report with -w json. The caller includes the newline. */
void output_line(const struct output *o, const char *format, ...) PRINTF_FORMAT(2, 3);

/* In all of the following, `name` is a constant that needs no escaping, or NULL inside a list. */

void output_object(struct output *o, const char *name);
void output_list(struct output *o, const char *name);
void output_close(struct output *o); /* the innermost object or list */

void output_null(struct output *o, const char *name);
void output_bool(struct output *o, const char *name, bool value);
void output_int(struct output *o, const char *name, int64_t value);
void output_uint(struct output *o, const char *name, uint64_t value);
void output_real(struct output *o, const char *name, double value);        /* must be finite */
void output_bytes(struct output *o, const char *name, struct slice bytes); /* in base64 */

/* These print null for "", NULL or 0. IDs are hexadecimal strings, because JSON parsers round large
 * numbers. Times are in RFC 3339 format. */
void output_text(struct output *o, const char *name, const char *text);
void output_id(struct output *o, const char *name, uint64_t id);
void output_time(struct output *o, const char *name, uint64_t unix_ms);

#endif
