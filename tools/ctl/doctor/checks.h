/* checks.h: the rules of `doctor`, as a pure function from the members' responses to findings.
 *
 * Findings go into the support bundle, so their text is built only from constants, numbers, and the
 * members' names, zones and versions. It never quotes an error, which may contain a URL.
 *
 * Owner:    the caller. The report does not point into the input.
 * Thread:   any; no state.
 * Bounds:   DOCTOR_FINDINGS_MAX is more than the rules can produce. Long messages are truncated. */
#ifndef TOOLS_CTL_DOCTOR_CHECKS_H
#define TOOLS_CTL_DOCTOR_CHECKS_H

#include "tools/ctl/cluster/top.h"

/* In order of severity. An unknown result ranks above a warning, because it may hide a failure. */
enum doctor_status { DOCTOR_OK, DOCTOR_WARNING, DOCTOR_UNKNOWN, DOCTOR_FAILED, DOCTOR_STATUSES };
extern const char *const doctor_status_names[DOCTOR_STATUSES];

enum { DOCTOR_FINDINGS_MAX = 24 * QUORUM_MEMBERS_MAX, DOCTOR_MESSAGE_BYTES = 256 };

/* A member read its clock at some time between request and response, so its offset from the
 * caller's clock is a range. Only differences between members matter: any clock will do. */
struct doctor_clock {
    bool is_known;
    int64_t offset_ms_min;
    int64_t offset_ms_max;
};

/* The cluster that an endpoint belongs to. Two that were bootstrapped with the same flags differ
 * only in their history, which is 0 if the endpoint is down, blank or a standby. */
struct doctor_endpoint {
    uint64_t cluster_id;
    uint64_t history;
};

struct doctor_endpoints {
    struct doctor_endpoint items[CTL_ENDPOINT_COUNT_MAX]; /* in the order of --endpoints */
    size_t count;
};

struct doctor_finding {
    const char *check;
    enum doctor_status status;
    char message[DOCTOR_MESSAGE_BYTES];
    const char *fix; /* empty for DOCTOR_OK */
};

struct doctor_report {
    enum doctor_status status; /* the worst of the findings */
    size_t count;
    struct doctor_finding findings[DOCTOR_FINDINGS_MAX];
};

/* Runs all checks. Each yields either one DOCTOR_OK finding, or one or more others. `clocks` has an
 * item for each member of `cluster`. */
void doctor_check(const struct top *cluster, const struct doctor_clock *clocks,
                  const struct doctor_endpoints *endpoints, struct doctor_report *ret_report);

#endif
