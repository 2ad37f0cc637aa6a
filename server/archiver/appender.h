/* appender.h: appends this node's applied entries to a timeline's log. It is the only writer of log
 * segments: the leader (ship.c), a follower at shutdown (drain.h), a standby that is ahead of the
 * archive and a demoted member decide only when to append, and what to do about a conflict.
 *
 * Several of them may run at once, on different nodes. These rules keep the log intact:
 *   - A segment is named after its first entry, and is stored only if that name is free.
 *   - It is stored only while its predecessor exists. A repository that was rolled back has lost
 * its newest segments, and another one would hide that gap from the next leader.
 *   - If another writer came first, its segment is compared with this node's log before the
 *     appender continues after it.
 *   - A segment records the revision and the state hash after its last entry, and no restore could
 *     get past wrong ones. A leader therefore waits for node_confirm. Other nodes may have no
 * quorum to ask, and omit both if their state is in doubt.
 *
 * Owner:    the caller (embedded); zeroed initially.
 * Lifetime: appender_open .. appender_close, which must not be called while the job runs.
 * Thread:   the loop's, except for appender_put, which blocks.
 * Bounds:   memory: one segment, twice during compression. */
#ifndef SERVER_ARCHIVER_APPENDER_H
#define SERVER_ARCHIVER_APPENDER_H

#include "backup/format/segment.h"
#include "server/node/log_reader.h"

enum { APPENDER_SEGMENT_BYTES_MAX = 4 << 20 };

enum appender_state {
    APPENDER_CLOSED,
    APPENDER_IDLE,
    APPENDER_CONFIRMING, /* `batch` is borrowed, and waits for node_confirm */
    APPENDER_PUTTING,    /* the job has `batch` */
    APPENDER_COMPARING,  /* `theirs` with the log */
};

enum append_step {
    APPEND_WAIT,    /* nothing to do before a later turn */
    APPEND_AGAIN,   /* call appender_turn in the next turn */
    APPEND_PUT,     /* call appender_put in a job, and then appender_put_done */
    APPEND_STORED,  /* `end` is now this node's segment */
    APPEND_ADOPTED, /* `end` is now another writer's; closed if that is ahead of this node */
    /* After the following, the appender is closed. append_explain describes them. */
    APPEND_TRIMMED,
    APPEND_LOST,
    APPEND_DIVERGED,
    APPEND_UNCHAINED, /* `theirs` has the right entries, but follows another segment than `end` */
    APPEND_OBSTRUCTED,
};

struct appender {
    enum appender_state state;
    struct segment end; /* the archive matches this node's log up to here; survives the close */
    struct log_reader *log;
    /* Internal. */
    struct node *node;
    struct log_reader_batch batch;
    uint64_t borrowed_ms;
    uint64_t own_checksum; /* of this node's entries up to the log's next index */
    /* Owned by the job while it runs. */
    struct segment segment;
    struct segment theirs; /* the segment found under the name of ours */
    uint64_t stored_bytes; /* of `segment` */
    enum append_step outcome;
};

/* `end` is the timeline's last segment. If its first_index is 0, it is only a position, such as a
 * base backup's, and need not exist. Returns false if out of memory. */
bool appender_open(struct appender *a, struct node *node, struct segment end) MUST_USE;
void appender_close(struct appender *a); /* accepts a closed one */

/* Begins the next segment, or continues what is in progress. No segment extends across cut_index;
 * 0: no such entry. */
enum append_step appender_turn(struct appender *a, uint64_t cut_index, uint64_t now_ms);

/* Returns false if the repository fails. The same entries are then offered again. */
bool appender_put(struct appender *a, struct repository *r, struct error *error) MUST_USE;
enum append_step appender_put_done(struct appender *a, bool ok);

/* Returns false, and says why, if this step is a failure. */
bool append_explain(const struct appender *a, enum append_step step, struct error *error);

#endif
