/* context.h: the defaults that tell holdfastctl which cluster it works on.
 *
 * A context is a directory with either context.yaml, whose keys are flag names and whose paths are
 * relative to that directory, or the holdfast.yaml of a node on this machine.
 *
 * Lifetime: the values that ctl_context_apply sets last until the process exits.
 * Thread:   main, at startup; blocking.
 * Bounds:   CONTEXT_VALUE_BYTES per value.
 * Errors:   struct ctl_error. */
#ifndef TOOLS_CTL_SETUP_CONTEXT_H
#define TOOLS_CTL_SETUP_CONTEXT_H

#include "tools/ctl/cli/run.h"

#define CONTEXT_FILE      "context.yaml"
#define CONTEXT_NODE_FILE "holdfast.yaml"
#define CONTEXT_NODE_DIR  "/etc/holdfast"

enum { CONTEXT_VALUE_BYTES = 8192 };

enum context_key {
    CONTEXT_ENDPOINTS,
    CONTEXT_STANDBY_ENDPOINTS,
    CONTEXT_CACERT,
    CONTEXT_CERT,
    CONTEXT_KEY,
    CONTEXT_REPOSITORY,
    CONTEXT_KEYS,
    CONTEXT_KEY_COUNT,
};

struct context {
    char values[CONTEXT_KEY_COUNT][CONTEXT_VALUE_BYTES]; /* "": not set */
};

/* Reads the directory's context.yaml, and resolves its paths. */
bool context_read(const char *dir, struct context *ret_context, struct ctl_error *ret_error)
    MUST_USE;

/* Sets the flags that neither the command line nor the environment has set, from --context, or else
 * from ~/.config/holdfast or /etc/holdfast. Those two are ignored if the user has named a server
 * that they do not know. */
bool ctl_context_apply(struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;

#endif
