/* report.h: prints the findings of `doctor`, and its support bundle.
 *
 * Thread:   any; no state.
 * Errors:   the caller checks the stream. */
#ifndef TOOLS_CTL_DOCTOR_REPORT_H
#define TOOLS_CTL_DOCTOR_REPORT_H

#include <stdio.h>

#include "server/health/health.h"

void doctor_print_text(FILE *out, const struct health *report);
void doctor_print_json(FILE *out, const struct health *report);

/* Prints one JSON object with the report and the members' statistics. It has only the fields on an
 * allowlist, so a field that is added to a response stays out until it has been reviewed. */
void doctor_print_bundle(FILE *out, const struct health *report);

#endif
