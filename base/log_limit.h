/* log_limit.h: rate-limits log messages that a client or peer can trigger at will.
 *
 * A new message is logged immediately, and a repeated one at most once a minute. The total is
 * capped at LOG_LIMIT_PER_MINUTE, so alternating errors cannot flood the log either. A zeroed
 * struct is ready for use.
 * Thread: one at a time. */
#ifndef BASE_LOG_LIMIT_H
#define BASE_LOG_LIMIT_H

#include "base/slice.h"

enum { LOG_LIMIT_MS = 60000, LOG_LIMIT_PER_MINUTE = 16 };

struct log_limit {
    uint64_t text_hash; /* checksum of the last text that was logged */
    uint64_t logged_ms;
    uint64_t window_ms; /* when the current minute began */
    uint32_t count;     /* lines logged in that minute; 0: none ever */
};

/* Returns whether to log this text now, and if so, records it as logged. now_ms is monotonic. */
bool log_limit_allows(struct log_limit *limit, struct slice text, uint64_t now_ms);

/* Makes the next message count as new, because the condition has cleared. The cap still applies. */
static inline void log_limit_forget(struct log_limit *limit)
{
    limit->text_hash = 0;
}

#endif
