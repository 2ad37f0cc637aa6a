/* readiness.h: a standby's dry run of a promotion, at --standby-check-interval and before a
 * switchover.
 *
 * A check takes the promotion's steps in the repository with the promotion's code (succeed.c), up
 * to the write of the timeline record. In its place it writes the object of write_probe.h, which
 * exists only once. Meanwhile it checks the group (group_check.h). It passes only if the new
 * cluster would then accept writes. Whatever the standby knows without asking, such as a failure to
 * follow the archive or a full disk, overrides a pass at once.
 *
 * Owner:    the standby (embedded).
 * Lifetime: readiness_init; readiness_stop before the node closes; readiness_done once
 *           readiness_is_idle.
 * Thread:   the loop's. The job has its own handle and thread, and shares no state with the
 *           standby's, so that it delays neither replication nor a promotion.
 * Bounds:   one check at a time, whose cost does not depend on the age of the archive (A1).
 * Errors:   they are the result. A check that hangs has failed, although it keeps running. */
#ifndef SERVER_STANDBY_READINESS_H
#define SERVER_STANDBY_READINESS_H

#include "backup/format/heartbeat.h"
#include "proto/readiness.h"
#include "server/archiver/successor.h"
#include "server/standby/archive_cursor.h"
#include "server/standby/group_check.h"
#include "server/standby/succeed.h"

struct standby;

struct readiness_result {
    enum readiness_state state;
    struct error why; /* unset unless readiness_is_blocked */
};

struct readiness {
    const struct standby *standby;
    struct repository_job job;
    struct group_check group;
    bool is_checking; /* the check that began last has no result yet */
    uint64_t began_ms;
    uint64_t due_ms;
    uint64_t retry_ms;            /* the delay after the last failure; 0: the last check passed */
    struct readiness_result last; /* of a check without --instead-of */
    bool ended_early;             /* ends_early of the last job */
    bool has_passed;
    uint64_t passed_ms; /* when the last check that passed began */
    uint64_t ready_ms;  /* when the standby was last ready, or started */
    uint64_t job_ms;    /* how long the last successful job took */
    uint64_t lease_ms;  /* that a promotion would wait for */
    /* For standby_check_promotion. Periodic checks leave its result alone. */
    struct {
        bool is_waiting;
        bool is_running;
        char instead_of[TIMELINE_WRITER_BYTES];
        struct error error;
        struct heartbeat heartbeat;
    } request;
    /* Owned by the job while it runs. */
    struct succeed_context context;
    struct promotion_view view;
    struct raft_pos applied;
    struct successor successor;
    struct heartbeat heartbeat;
    enum readiness_state found;
    bool ends_early; /* the archive's log, before its newest base backup */
};

void readiness_init(struct readiness *r, const struct standby *standby);
void readiness_turn_end(struct readiness *r, uint64_t now_ms);
void readiness_stop(struct readiness *r);
bool readiness_is_idle(const struct readiness *r);
void readiness_done(struct readiness *r);

/* Returns READINESS_QUOTA or READINESS_DISK if the node lacks the space to accept writes as a
 * member, and otherwise READINESS_READY. */
enum readiness_state readiness_capacity(const struct node *node);

/* Returns the current state. *ret_why is "" or the details, valid until the next turn. */
enum readiness_state readiness_judge(const struct readiness *r, const char **ret_why);

/* Fills in what the checks know of a report: its state, ages and estimate. */
struct readiness_report readiness_report(const struct readiness *r);

#endif
