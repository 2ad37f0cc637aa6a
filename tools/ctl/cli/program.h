/* program.h: runs other programs, for the events of a watch and under a lock. */
#ifndef TOOLS_CTL_CLI_PROGRAM_H
#define TOOLS_CTL_CLI_PROGRAM_H

#include "tools/ctl/cli/run.h"

/* Runs a program to its end. `words` is its command line. Its environment is `variables`
 * ("NAME=value", up to a NULL) and then our own. False: the program could not be started, was ended
 * by a signal, or failed with the exit code in ret_error. The error's text is the same as Go's. */
bool ctl_program_run(const struct slice *words, size_t word_count, char *const *variables,
                     struct ctl_error *ret_error) MUST_USE;

/* Starts a server that is then to be ended. Words end with NULL. It does not get the flags in our
 * environment (ETCD_…): with them it would write to the cluster's archive. False: it cannot be
 * started. */
bool ctl_program_begin(char **words, int *ret_pid);
bool ctl_program_has_ended(int pid);
void ctl_program_end(int pid); /* kills it, if it still runs */

#endif
