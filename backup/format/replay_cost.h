/* replay_cost.h: decides when a base backup is worth taking before its interval has passed.
 *
 * A restore or a new standby loads the newest base backup and replays the log after it. Each
 * segment of that log costs a key exchange and two signatures, however small it is, so the log of a
 * quiet day can take far longer than the data itself. Another base backup is due once the replay is
 * estimated to take longer than the load, and at least REPLAY_COST_MS_MIN.
 *
 * The budget: at most REPLAY_COST_BASES_MAX base backups per interval, and the early ones store no
 * more than the log does, plus REPLAY_COST_BYTES_PER_DAY. The last one stands in for the next.
 *
 * Thread: any; no clock, no I/O. */
#ifndef BACKUP_FORMAT_REPLAY_COST_H
#define BACKUP_FORMAT_REPLAY_COST_H

#include <stdint.h>

constexpr uint64_t REPLAY_COST_MS_MIN = 3000;
constexpr uint64_t REPLAY_COST_BASES_MAX = 12;
constexpr uint64_t REPLAY_COST_BYTES_PER_DAY = 1 << 30;

struct backup_bytes {
    uint64_t raw;
    uint64_t stored; /* after compression */
};

/* The newest base backup, and the log after it. */
struct replay_work {
    struct backup_bytes base;
    struct backup_bytes log; /* a lower bound will do */
    uint64_t entries;
    uint64_t age_ms; /* of the base backup */
    bool is_encrypted;
};

bool replay_cost_needs_base(const struct replay_work *work, uint64_t interval_ms);

#endif
