/* rc1_directory.h: lets `apply` adopt the directory that `init` of 1.0.0-rc.1 wrote.
 *
 * That has the same CA, keys and certificates as today's (tools/ctl/setup/deployment.h), but the
 * operator edited each machine's holdfast.yaml. Adoption derives cluster.yaml and the ledger from
 * those files. It only adds files, the ledger last, so it can be repeated after an interruption.
 *
 * Thread:   main; blocking.
 * Errors:   false, with a message in deployment.error. */
#ifndef TOOLS_CTL_SETUP_RC1_DIRECTORY_H
#define TOOLS_CTL_SETUP_RC1_DIRECTORY_H

#include "tools/ctl/setup/deployment.h"

/* Call these after deployment_open. */
bool rc1_operator_dir_is_old(struct deployment *d);

/* Also prints the next step. A dry run only prints the description. */
bool rc1_operator_dir_adopt(struct deployment *d) MUST_USE;

#endif
