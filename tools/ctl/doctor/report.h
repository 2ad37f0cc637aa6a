/* report.h: prints the findings of `doctor`, and its support bundle.
 *
 * Thread:   any; no state.
 * Errors:   the caller checks the stream. */
#ifndef TOOLS_CTL_DOCTOR_REPORT_H
#define TOOLS_CTL_DOCTOR_REPORT_H

#include "tools/ctl/doctor/checks.h"

void doctor_print_text(FILE *out, const struct doctor_report *report);
void doctor_print_json(FILE *out, const struct doctor_report *report);

/* Prints one JSON object with the report and the members' statistics. It has only the fields on an
 * allowlist, so a field that is added to a response stays out until it has been reviewed. */
void doctor_print_bundle(FILE *out, const struct doctor_report *report, const struct top *cluster);

#endif
