/* store_copy.h: lets the commands that read a snapshot file accept a copy of a Holdfast member's
 * member/snap/db, which is an LMDB file (layout_is_store_file).
 *
 * Thread: the main thread; blocking. */
#ifndef TOOLS_CTL_ETCD_STORE_COPY_H
#define TOOLS_CTL_ETCD_STORE_COPY_H

#include "tools/ctl/commands.h"

/* Verifies the file, and exports it as a snapshot to an unnamed temporary file, which the caller
 * closes. If the damage makes LMDB crash, prints the error and exits. */
bool ctl_store_copy_export(const char *path, int *ret_fd, struct ctl_error *ret_error) MUST_USE;

#endif
