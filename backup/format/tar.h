/* tar.h: the subset of the tar format (POSIX ustar) that bundles need: a sequence of regular files.
 * Standard `tar` can read the output.
 *
 * Thread:   any; no state. */
#ifndef BACKUP_FORMAT_TAR_H
#define BACKUP_FORMAT_TAR_H

#include "base/buffer.h"

enum { TAR_BLOCK_BYTES = 512, TAR_NAME_BYTES_MAX = 100 };

/* Returns false, and adds nothing, if out of memory. */
bool tar_add(struct buffer *archive, const char *name, struct slice content) MUST_USE;
bool tar_end(struct buffer *archive) MUST_USE;

enum tar_found { TAR_FILE, TAR_END, TAR_DAMAGED };

/* Consumes the next file of the archive. *ret_content points into the archive. */
enum tar_found tar_next(struct slice *archive, struct slice *ret_content);

#endif
