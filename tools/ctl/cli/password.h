/* password.h: reads passwords, and hides those on the command line. */
#ifndef TOOLS_CTL_CLI_PASSWORD_H
#define TOOLS_CTL_CLI_PASSWORD_H

#include "tools/ctl/cli/run.h"

enum { CTL_PASSWORD_BYTES_MAX = CTL_USER_BYTES_MAX };

/* Asks on the terminal, without showing what is typed. */
bool ctl_password_ask(const char *prompt, char *ret_password, struct ctl_error *ret_error) MUST_USE;

/* Asks twice for the user's new password. */
bool ctl_password_choose(const char *user, char *ret_password, struct ctl_error *ret_error)
    MUST_USE;

/* Sets the user and password of the run. The password comes from --password, from --user
 * "name:password", or from the terminal. */
bool ctl_user_parse(struct ctl *ctl, struct ctl_error *ret_error) MUST_USE;

/* Hides the passwords that the command line has (secret.h). */
void ctl_passwords_hide(struct ctl_args *args);

/* Reads the first word of a stream. */
void ctl_password_read(FILE *in, char *ret_password);

#endif
