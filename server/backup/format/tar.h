/* tar.h: the little of the tar format (POSIX ustar) that files of a backup need: plain files, one
 * after the other. The program `tar` reads what is written here.
 *
 * Thread:   any; no state. */
#ifndef SERVER_BACKUP_FORMAT_TAR_H
#define SERVER_BACKUP_FORMAT_TAR_H

#include "base/buffer.h"

enum { TAR_BLOCK_BYTES = 512, TAR_NAME_BYTES_MAX = 100 };

/* False: no memory, and nothing was added. */
bool tar_add(struct buffer *archive, const char *name, struct slice content) MUST_USE;
bool tar_end(struct buffer *archive) MUST_USE;

enum tar_found { TAR_FILE, TAR_END, TAR_DAMAGED };

/* Takes the next file off the archive. *ret_content is a view of it. */
enum tar_found tar_next(struct slice *archive, struct slice *ret_content);

#endif
