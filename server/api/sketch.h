/* sketch.h: a bounded sample of the last minute's traffic, from which that of any client or prefix
 * can be estimated.
 *
 * This is priority sampling (Duffield, Lund and Thorup, 2007). An event's priority is its load
 * divided by a random number in (0, 1], and the sample has those of the highest priority. Scaled by
 * the highest priority that was rejected, it gives an unbiased estimate of any subset's sum, which
 * is exact as long as nothing was rejected. Most events cost one random number and one comparison,
 * since only those that are kept need names. A counter for each name would need a hash for every
 * level of every key.
 *
 * Reads, writes and watch events are sampled separately, so that one kind cannot crowd out another.
 *
 * Owner:  the caller.
 * Thread: one.
 * Bounds: SKETCH_SAMPLES_MAX events, in about 450 kB. Names are truncated. */
#ifndef SERVER_API_SKETCH_H
#define SERVER_API_SKETCH_H

#include "rpc/wire/addr.h"
#include "server/health/flows.h"

enum sketch_kind : uint8_t { SKETCH_READS, SKETCH_WRITES, SKETCH_EVENTS, SKETCH_KINDS };

/* The oldest window is dropped as a whole, so the sample covers the last 45 to 60 seconds. */
constexpr uint64_t SKETCH_WINDOW_MS = 15'000;
constexpr size_t SKETCH_WINDOWS = 4;
constexpr size_t SKETCH_WINDOW_SAMPLES = 128; /* of each kind */
constexpr size_t SKETCH_SAMPLES_MAX = SKETCH_WINDOWS * SKETCH_KINDS * SKETCH_WINDOW_SAMPLES;

struct sketch_event {
    double counts[FLOW_COUNTS];
    struct addr_host host;
    bool has_key;
    uint8_t user_bytes;
    uint8_t key_bytes;
    uint8_t user[FLOW_USER_BYTES_MAX];
    uint8_t key[FLOW_PREFIX_BYTES_MAX];
};

struct sketch;

/* Returns NULL if out of memory. Release it with free(). */
struct sketch *sketch_new(void);

/* Returns NULL if the event is not sampled. Otherwise the caller fills in the result, which is
 * zeroed. An event that was not meant to count may be left so. `load` must be positive. */
struct sketch_event *sketch_offer(struct sketch *s, uint64_t now_ms, enum sketch_kind kind,
                                  double load);

/* Returns NULL if out of memory. The result points into the sketch, until the next offer. */
Holdfastpb__Traffic *sketch_summarize(const struct sketch *s, uint64_t now_ms, struct arena *arena);

#endif
