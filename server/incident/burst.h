/* burst.h: divides the requests that delete or overwrite keys into bursts, and lists the large
 * ones.
 *
 * A stream is what one user deletes, or overwrites, under one directory. A request counts towards
 * its own directory and each one above it, up to the deepest that has many changes of its own. A
 * burst is a stretch of a stream with one pace: it ends at a pause, or where a CUSUM test (Page,
 * 1954) finds that the pace has changed. Steady traffic is therefore one endless burst, and it is
 * not even listed if it only changes a few keys, or keys that it has created.
 *
 * Owner:    the detector.
 * Thread:   one at a time.
 * Bounds:   BURST_STREAMS streams. A new one replaces a small one, whose changes still count
 *           towards the directories above it. The last BURST_RUNS runs. Nothing here fails. */
#ifndef SERVER_INCIDENT_BURST_H
#define SERVER_INCIDENT_BURST_H

#include "server/incident/list.h"

enum {
    BURST_KEYS_MIN = 20,
    BURST_STREAMS = 2048,
    BURST_RUNS = 512,
    BURST_SEEN_BITS = 1024,
    BURST_LOSSES_MS = 3600 * 1000, /* an incident's losses happen this soon after it begins */
};

/* What a request has changed, which tells new work from repetition. */
struct victims {
    int64_t created, written; /* the oldest key, and the oldest value that was overwritten */
    uint64_t hash;            /* of the first key */
};

/* A stretch of a stream. */
struct tally {
    int64_t first_revision, last_revision;
    uint64_t first_ms, last_ms;
    uint64_t quiet_ms; /* a longer pause ends it */
    uint64_t requests;
    uint64_t counts[INCIDENT_COUNTS];
};

/* The mean logarithm of the gaps between requests, which a few pauses hardly affect. */
struct pace {
    double sum, gaps;
};

enum stream_role {
    STREAM_FREE,
    STREAM_SMALL, /* its requests also count towards the directory above */
    STREAM_MINOR, /* likewise, for good: it is one of many that a job changes at once */
    STREAM_MAJOR,
};

struct stream {
    uint64_t hash;
    enum stream_role role;
    bool deletes;
    uint64_t id;         /* of the current burst's incident; 0: none yet */
    struct extent place; /* only the prefix and the user */
    struct tally burst;
    struct tally previous; /* the burst without its last request */
    struct pace pace;
    double usual_gap;
    uint64_t seen[BURST_SEEN_BITS / 64]; /* a Bloom filter of the burst's keys */
    /* Unless it is 0, the pace may have fallen (> 0) or risen (< 0) after `head`. */
    double evidence;
    struct tally head;
    int64_t tail_revision;
    uint64_t tail_ms;
    struct pace tail_pace;
    uint64_t tail_counts[INCIDENT_COUNTS]; /* repeated changes, unless the burst ends at `head` */
};

/* Changes to leased keys that one user made in one directory without a pause. */
struct leased_run {
    uint64_t hash;
    bool deletes;
    struct extent extent;
};

struct bursts {
    struct incidents list; /* the draft */
    uint32_t live;         /* streams */
    struct stream streams[BURST_STREAMS];
    struct stream *ended[BURST_STREAMS];
    struct leased_run runs[BURST_RUNS]; /* a ring */
    uint64_t run_count;
    uint16_t latest_runs[BURST_RUNS]; /* indexes into `runs`, by hash */
};

/* `b` must be zeroed. Continues the incidents that are ongoing. */
void bursts_init(struct bursts *b, const struct incidents *list);

/* Adds one revision, in order. */
void bursts_add(struct bursts *b, const struct incident *request, const struct victims *victims);

/* Adds a change to a leased key, with the user, time and revision of `request`. It never counts,
 * but an incident spans it if its job seems to have begun or ended there. */
void bursts_add_leased(struct bursts *b, const struct extent *request, struct slice directory,
                       bool deletes);

/* Brings the list up to date, given that all requests until then have been added. */
void bursts_settle(struct bursts *b, uint64_t wall_ms);

#endif
