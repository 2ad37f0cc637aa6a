/* pager.h: reads a range of keys one page at a time.
 *
 * Owner:    the caller. The range's bounds are borrowed; each page is in the caller's arena.
 * Thread:   one.
 * Bounds:   holds one key. */
#ifndef TOOLS_CTL_CLI_PAGER_H
#define TOOLS_CTL_CLI_PAGER_H

#include "tools/ctl/cli/run.h"

struct ctl_pager {
    Etcdserverpb__RangeRequest request; /* for the next page; the caller may set its revision */
    bool has_more;
    uint8_t *key; /* owned; the request's key after the first page */
};

/* Computes the range end that covers all keys with `prefix`. ret_end must hold prefix.size + 1
 * bytes. */
struct slice ctl_prefix_end(struct slice prefix, uint8_t *ret_end);

struct ctl_pager ctl_pager_of(struct slice first, struct slice end, int64_t page_keys);
void ctl_pager_done(struct ctl_pager *p); /* accepts a zeroed pager */

/* Returns the next page and moves past it, or returns NULL on failure. Requires has_more. */
const Etcdserverpb__RangeResponse *ctl_pager_read(struct ctl_pager *p, struct client *client,
                                                  struct arena *arena, struct ctl_error *ret_error)
    MUST_USE;

/* Moves past a page that the caller has requested itself. Returns false if out of memory. */
bool ctl_pager_advance(struct ctl_pager *p, const Etcdserverpb__RangeResponse *page) MUST_USE;

#endif
