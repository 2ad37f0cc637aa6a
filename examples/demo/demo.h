/* demo.h: the two modes of holdfast-demo, and its output.
 *
 * Thread: the main thread.
 * Errors: an exit code, after printing the cause. */
#ifndef EXAMPLES_DEMO_DEMO_H
#define EXAMPLES_DEMO_DEMO_H

#include <stdbool.h>

#include "examples/demo/node.h"

/* Runs three nodes under load, kills the leader and then a follower with kill -9, and verifies the
 * data. Returns 0 if all checks pass. */
int demo_scenario_run(struct demo_nodes *nodes);

/* Runs three nodes until Ctrl-C. */
int demo_cluster_run(struct demo_nodes *nodes);

/* Returns whether SIGINT or SIGTERM was received. */
bool demo_is_interrupted(void);

/* Sleeps for one polling interval, or until a signal arrives. */
void demo_poll_pause(void);

/* Waits for one second, or until SIGINT, SIGTERM or the exit of a node. */
void demo_wait_signal(void);

enum demo_style { DEMO_PLAIN, DEMO_BOLD, DEMO_GOOD, DEMO_BAD };

/* Prints a line, prefixed with the elapsed time. Colours are used only on a terminal. */
void demo_print(enum demo_style style, const char *format, ...) PRINTF_FORMAT(2, 3);

/* Waits until every node responds, and returns the leader. */
struct demo_node *demo_wait_ready(struct demo_nodes *nodes, uint64_t *ret_term);

#endif
