/* policy.h: least-privilege IAM policies for a repository on S3, and the lifecycle rules that they
 * depend on. docs/backup.md#protect-the-backup explains how to install them.
 *
 * No policy can destroy a version, so whatever an intruder deletes or overwrites remains readable
 * until the lifecycle rule expires it. That period begins with the attack, whereas an object lock
 * begins with the upload, and has long run out for the older objects that a restore needs.
 *
 * Thread:   main. Strings last as in str.h. */
#ifndef TOOLS_CTL_SETUP_POLICY_H
#define TOOLS_CTL_SETUP_POLICY_H

#include "tools/ctl/setup/files.h"

/* Put files whose names begin with `dir`, which is "" or ends with a slash. They send no request,
 * and return false, having done nothing, unless the URL is a valid one of S3. */
bool policy_put_for_backup(struct files *files, const char *dir, const char *url);
bool policy_put_for_witness(struct files *files, const char *dir, const char *url);

/* Tells the operator what those files are for. */
const char *policy_advice(const char *path);

#endif
