#include "proto/readiness.h"

#define BLOCKED "cannot be promoted: "
#define UNWRITABLE "would reject writes once promoted: "

const char *readiness_text(enum readiness_state state)
{
    static const char *const texts[READINESS_STATES] = {
        [READINESS_UNCHECKED] = "has not reported whether it can be promoted",
        [READINESS_READY] = "is ready for promotion",
        [READINESS_STALE] = "has not completed a recent promotion check",
        [READINESS_UNREADABLE] = BLOCKED "it cannot read the archive",
        [READINESS_UNWRITABLE] = BLOCKED "it cannot write to its repository",
        [READINESS_KEYS] = BLOCKED "its --backup-keys are wrong or missing",
        [READINESS_TIMELINE] = BLOCKED "its timeline is not the current one in its repository",
        [READINESS_GAP] = BLOCKED "the archive's log is incomplete",
        [READINESS_DIVERGED] = BLOCKED "its data has diverged from the cluster's",
        [READINESS_AUTH] = BLOCKED "it refuses clients",
        [READINESS_GROUP] = BLOCKED "it lacks a majority of its group",
        [READINESS_QUOTA] = UNWRITABLE "the data fills a quota in its group",
        [READINESS_DISK] = UNWRITABLE "its disk is nearly full",
        [READINESS_READ_ONLY] = UNWRITABLE "the cluster has a READONLY alarm",
    };
    return texts[state];
}

Holdfastpb__Readiness readiness_encode(const struct readiness_report *report)
{
    Holdfastpb__Readiness pb = HOLDFASTPB__READINESS__INIT;
    pb.state = report->state;
    pb.unready_ms = report->unready_ms;
    pb.passed_age_ms = report->passed_age_ms;
    pb.behind_ms = report->behind_ms;
    pb.failover_ms = report->failover_ms;
    pb.term = report->term;
    pb.group_size = report->group_size;
    pb.is_streaming = report->is_streaming;
    pb.is_archive_silent = report->is_archive_silent;
    return pb;
}

struct readiness_report readiness_decode(const Holdfastpb__Readiness *pb)
{
    if (!pb || pb->state >= READINESS_STATES)
        return (struct readiness_report){ .passed_age_ms = UINT64_MAX };
    return (struct readiness_report){ .state = (enum readiness_state)pb->state,
                                      .unready_ms = pb->unready_ms,
                                      .passed_age_ms = pb->passed_age_ms,
                                      .behind_ms = pb->behind_ms,
                                      .failover_ms = pb->failover_ms,
                                      .term = pb->term,
                                      .group_size = pb->group_size,
                                      .is_streaming = pb->is_streaming,
                                      .is_archive_silent = pb->is_archive_silent };
}
