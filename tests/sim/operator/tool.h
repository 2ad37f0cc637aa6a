/* tool.h: runs the real holdfastctl inside the simulation.
 *
 * The linker redirects its gRPC client, its clock and its repository here (SIM_WRAP in
 * tools/make/test.mk). While the command waits, the simulation runs. A command that only reads the
 * repository takes no virtual time, and faults do not affect it.
 *
 * Thread: the simulator's; one command at a time. */
#ifndef TESTS_SIM_OPERATOR_TOOL_H
#define TESTS_SIM_OPERATOR_TOOL_H

#include "tests/sim/scenario_run.h"

enum { TOOL_INTERRUPTED = -1 };

struct tool_options {
    struct scenario_run *run;
    void (*advance)(void *owner, uint64_t for_ms); /* runs the simulation */
    void *owner;
    uint64_t patience_ms; /* then the command is killed; 0: it only reads the repository */
    uint32_t hidden;      /* bit mask of the hosts that the command cannot reach */
};

struct tool_result {
    int code;           /* the exit code, or TOOL_INTERRUPTED */
    const char *output; /* stdout and stderr; valid until the next command */
};

/* `line` has the arguments, separated by single spaces. */
struct tool_result tool_run(const struct tool_options *options, const char *line);

#endif
