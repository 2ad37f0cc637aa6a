/* flows.h: summarizes traffic by client and by prefix.
 *
 * A summary lists whatever has FLOW_PERCENT_MIN of any one count, so that a busy reader cannot hide
 * a writer. Summaries can be concatenated and summarized again, as those of the members are.
 *
 * Owner:  the caller. A flow borrows its names.
 * Thread: any; no state.
 * Bounds: a summary has at most FLOWS_MAX flows. */
#ifndef SERVER_HEALTH_FLOWS_H
#define SERVER_HEALTH_FLOWS_H

#include "base/arena.h"
#include "base/buffer.h"
#include "operations.pb-c.h"

/* As in holdfastpb.Flow. */
enum flow_count : uint8_t {
    FLOW_REQUESTS,
    FLOW_WRITTEN_BYTES,
    FLOW_SENT_BYTES,
    FLOW_WATCHES,
    FLOW_SLOW_REQUESTS,
    FLOW_COUNTS,
};

constexpr size_t FLOW_PERCENT_MIN = 3;
constexpr size_t FLOWS_MAX = FLOW_COUNTS * (100 / FLOW_PERCENT_MIN) + 1;
constexpr size_t FLOW_USER_BYTES_MAX = 64;
constexpr size_t FLOW_PREFIX_BYTES_MAX = 128;

struct flow {
    struct slice user;
    struct slice address; /* empty: other clients */
    struct slice prefix;
    double counts[FLOW_COUNTS];
};

/* Combines the counts into a rough cost, in bytes. */
static inline double flow_load(const double counts[static FLOW_COUNTS])
{
    constexpr double request_bytes = 1 << 10;
    constexpr double slow_request_bytes = 64 << 10;
    return counts[FLOW_REQUESTS] * request_bytes + counts[FLOW_WRITTEN_BYTES] +
           counts[FLOW_SENT_BYTES] + counts[FLOW_SLOW_REQUESTS] * slow_request_bytes;
}

/* These replace the flows with their summary, by descending load, and return its size. Small
 * clients are merged into one. A small prefix is merged into its parent (base/prefix.h), which
 * leaves the hierarchical heavy hitters (Cormode et al., 2003). */
size_t flows_by_client(struct flow *flows, size_t count);
size_t flows_by_prefix(struct flow *flows, size_t count);

/* Returns the sum of one count over the flows that are under the prefix. */
double flows_total(const struct flow *flows, size_t count, enum flow_count of, struct slice prefix);

/* Appends "alice at 10.0.0.7", escaped for a terminal. */
void flow_describe_client(struct buffer *text, const struct flow *flow);

struct flow flow_decode(const Holdfastpb__Flow *message);

/* Returns NULL if the arena is full. The message borrows the users and prefixes. */
Holdfastpb__Traffic *flows_encode(const struct flow *clients, size_t client_count,
                                  const struct flow *prefixes, size_t prefix_count,
                                  struct arena *arena);

#endif
