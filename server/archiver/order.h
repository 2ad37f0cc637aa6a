/* order.h: ties an operator's order (a promotion, a switchover or `unfence`) to its command.
 *
 * An order that waits for a broken repository would otherwise take effect whenever that is
 * repaired, by which time the cluster that it deposes may be healthy again. The command therefore
 * renews its order like a lease. A request can also be delayed for any length of time, in the
 * socket of a paused process or in a log without a quorum, so nothing irrevocable is done before
 * the first renewal has shown that the command is still there.
 *
 * Thread:   any; no I/O. Times are those of one node's monotonic clock. */
#ifndef SERVER_ARCHIVER_ORDER_H
#define SERVER_ARCHIVER_ORDER_H

#include <stdbool.h>
#include <stdint.h>

enum {
    ORDER_TTL_MS = 15000, /* outlasts two requests that time out */
    ORDER_RENEW_MS = 3000,
};

/* All zeros: it has lapsed. */
struct order {
    uint64_t lapses_ms;
    bool is_renewed;
};

static inline struct order order_begin(uint64_t now_ms)
{
    return (struct order){ .lapses_ms = now_ms + ORDER_TTL_MS };
}

static inline bool order_has_lapsed(const struct order *order, uint64_t now_ms)
{
    return now_ms >= order->lapses_ms;
}

/* Does not revive an order that has lapsed. */
static inline void order_renew(struct order *order, uint64_t now_ms)
{
    if (!order_has_lapsed(order, now_ms))
        *order = (struct order){ .lapses_ms = now_ms + ORDER_TTL_MS, .is_renewed = true };
}

static inline bool order_is_confirmed(const struct order *order, uint64_t now_ms)
{
    return order->is_renewed && !order_has_lapsed(order, now_ms);
}

#endif
