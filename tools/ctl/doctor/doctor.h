/* doctor.h: the command `doctor`, with which `apply` ends.
 *
 * Thread: main; blocking. */
#ifndef TOOLS_CTL_DOCTOR_DOCTOR_H
#define TOOLS_CTL_DOCTOR_DOCTOR_H

#include "tools/ctl/cli/run.h"

/* Prints the findings, and returns doctor's exit code. A cluster that has just been changed gets up
 * to settle_ms to stop failing a check. */
enum ctl_exit doctor_examine(const struct ctl *ctl, uint64_t settle_ms);

#endif
