/* resolver.h: resolves host names, and remembers their last good addresses for the whole process.
 *
 * A disaster may take a name server with it, after which every lookup takes seconds or fails. Each
 * lookup therefore runs on a thread of its own, and finishes even if its caller has given up. If it
 * is slow or fails, callers get the previous addresses (RFC 8767). A response that the name does
 * not exist is no failure, and discards them.
 *
 * Thread:   any but the loop's. A call blocks briefly if the host has been resolved before, and
 *           otherwise until the lookup ends.
 * Bounds:   RESOLVER_HOSTS_MAX hosts, with one lookup each. The least recently resolved is evicted.
 * Errors:   as for addr_resolve_all. */
#ifndef RPC_WIRE_RESOLVER_H
#define RPC_WIRE_RESOLVER_H

#include <stdatomic.h>

#include "rpc/wire/addr.h"

enum { RESOLVER_HOSTS_MAX = 64 };

/* Whether the host is a name, as opposed to an address or the path of a socket. */
bool resolver_is_needed(const struct addr_url *url);

struct resolver_options {
    uint64_t reuse_ms;               /* the least time between lookups, once one has succeeded */
    const atomic_bool *is_cancelled; /* optional; ends the wait with EAI_AGAIN */
};

int resolver_lookup_with(const struct addr_url *url, struct resolver_options options,
                         struct addr_list *ret_list);

/* Always starts or joins a lookup, so that a healthy name server gives the current addresses. */
int resolver_lookup(const struct addr_url *url, struct addr_list *ret_list);

#endif
