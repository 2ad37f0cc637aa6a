/* start_over.h: the value of --start-over, which says what a bootstrap may give up.
 *
 * It names a history and its current timeline. A history that is restored later continues on a
 * higher timeline, so a flag that is left in a service file cannot discard it a second time.
 *
 * Pure. */
#ifndef STATE_MEMBERS_START_OVER_H
#define STATE_MEMBERS_START_OVER_H

#include <stdbool.h>
#include <stdint.h>

struct start_over {
    uint64_t history;  /* 0: the flag is not set */
    uint32_t timeline; /* 0: the history has no timeline record */
};

/* Lower timelines are included, because a lagging member or a rolled-back repository reports one.
 */
static inline bool start_over_covers(struct start_over flag, uint64_t history, uint32_t timeline)
{
    return history != 0 && history == flag.history && timeline <= flag.timeline;
}

/* "--start-over=1c5e9a07d3b2f481:3" */
struct start_over_text {
    char text[48];
};
struct start_over_text start_over_format(uint64_t history, uint32_t timeline);

/* Parses "HISTORY:TIMELINE". Returns false, and leaves *ret_flag unchanged, for anything else. */
bool start_over_parse(const char *text, struct start_over *ret_flag);

#endif
