/* doctor.h: the command `doctor`, with which `apply` ends.
 *
 * Thread: main; blocking. */
#ifndef TOOLS_CTL_DOCTOR_DOCTOR_H
#define TOOLS_CTL_DOCTOR_DOCTOR_H

#include "tools/ctl/cli/run.h"

/* Gives a cluster that has just been changed some time to settle, and prints the findings. Returns
 * false if no node responds, or if a check has failed that is not about speed. */
bool doctor_check_change(const struct ctl *ctl) MUST_USE;

#endif
