/* survey.h: what an unused data directory contains, and which of several is the best one to
 * continue from after the quorum was lost. Nothing is changed.
 *
 * Blocking.
 * Thread:   any. Texts of a survey live in its arena until survey_done. */
#ifndef SERVER_DAEMON_SURVEY_H
#define SERVER_DAEMON_SURVEY_H

#include "base/error.h"
#include "base/io.h"
#include "server/members/membership.h"
#include "storage/disk/keyring.h"

enum { SURVEY_KEYS_MAX = 5 };

struct survey {
    const char *dir;
    struct error why; /* why it cannot be used; unset: it can */
    bool is_closed;   /* in use, or its key is missing: it may well be the best one */
    uint64_t cluster_id;
    uint64_t member_id;
    struct raft_pos last; /* of the log */
    uint64_t commit;      /* known to be committed; there may be more */
    int64_t revision;     /* in the store; the log may contain newer ones */
    uint64_t last_ms;     /* Unix time of the last entry; 0: the log in memory is empty */
    struct slice keys[SURVEY_KEYS_MAX]; /* those written last, newest first */
    size_t key_count;
    struct membership members; /* in the store; empty if it was never flushed */
    struct arena arena;
};

/* `owner`: keys for encrypted directories; it may have none. */
void survey_take(struct survey *s, struct io *io, const char *dir,
                 const struct keyring_owner *owner);
void survey_done(struct survey *s);

/* Returns the survey with the longest log of the newest term, as an election would decide. NULL:
 * none can be used, or they belong to different clusters (*ret_mixed). */
const struct survey *survey_best(const struct survey *all, size_t count, bool *ret_mixed);

#endif
