#include "base/log_limit.h"

#include "base/checksum.h"

bool log_limit_allows(struct log_limit *limit, struct slice text, uint64_t now_ms)
{
    uint64_t hash = checksum(text, 0);
    bool is_same = limit->count > 0 && hash == limit->text_hash;
    if (is_same && now_ms - limit->logged_ms < LOG_LIMIT_MS)
        return false;
    if (limit->count == 0 || now_ms - limit->window_ms >= LOG_LIMIT_MS) {
        limit->window_ms = now_ms;
        limit->count = 0;
    }
    if (limit->count == LOG_LIMIT_PER_MINUTE)
        return false;
    limit->count++;
    limit->text_hash = hash;
    limit->logged_ms = now_ms;
    return true;
}
