/* gather.h: the MemberStats requests that collect the reports of all members (server/health).
 *
 * Owner:    a gathering frees itself when its last RPC ends, which may be after its call.
 * Thread:   the event loop.
 * Bounds:   one unit of BUDGET_MEMBER_RPCS and at most SERVICE_REPORT_BYTES_MAX for each member.
 * Errors:   a member that does not respond within SERVICE_GATHER_MS is left out. */
#ifndef SERVER_SERVICES_GATHER_H
#define SERVER_SERVICES_GATHER_H

#include "server/services/services.h"

enum { SERVICE_GATHER_MS = 1500, SERVICE_REPORT_BYTES_MAX = 512 << 10 };

void service_gather(struct api_call *call, const Holdfastpb__MemberStatsRequest *request);

/* Removes what requires the root role from a report, unless the caller has it. */
void service_report_redact(struct api_call *call, Holdfastpb__MemberStatsResponse *report);

#endif
