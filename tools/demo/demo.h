/* demo.h: the two modes of holdfast-demo, and its output.
 *
 * Thread: the main one.
 * Errors: an exit code; the cause has been printed. */
#ifndef TOOLS_DEMO_DEMO_H
#define TOOLS_DEMO_DEMO_H

#include <stdbool.h>

#include "tools/demo/node.h"

/* Runs three nodes, kills the leader and then a follower with kill -9 under load, and checks the
 * data. Returns 0 when all checks held. */
int demo_story_run(struct demo_nodes *nodes);

/* Runs three nodes until Ctrl-C. */
int demo_cluster_run(struct demo_nodes *nodes);

/* Whether Ctrl-C or SIGTERM came. */
bool demo_is_interrupted(void);

/* Pauses between two checks of a changing state. A signal ends the pause early. */
void demo_poll_pause(void);

/* Waits for one second, or until Ctrl-C, SIGTERM or the end of a node. */
void demo_wait_signal(void);

enum demo_mood { DEMO_PLAIN, DEMO_BOLD, DEMO_GOOD, DEMO_BAD };

/* Prints one line with the time since the start. Colours are used only on a terminal. */
void demo_say(enum demo_mood mood, const char *format, ...) PRINTF_FORMAT(2, 3);

/* Waits until every node answers and one of them leads. */
struct demo_node *demo_wait_ready(struct demo_nodes *nodes, uint64_t *ret_term);

#endif
