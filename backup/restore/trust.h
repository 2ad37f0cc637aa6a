/* trust.h: decides whether a reader may use a repository with the keys that it was given.
 *
 * With a signer, every object must carry that signer's signature (container.h), so removing or
 * replacing signatures achieves nothing. Without one, nothing can be authenticated. That is
 * acceptable only for a repository that was never meant to be signed, so any evidence to the
 * contrary, such as a key file or a signed timeline, is an error.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   false, with a message and a hint in `error`. */
#ifndef BACKUP_RESTORE_TRUST_H
#define BACKUP_RESTORE_TRUST_H

#include "backup/repository/repository.h"
#include "base/error.h"

/* Call before anything that was read from the repository is used or shown. */
bool trust_check(struct repository *r, struct error *error) MUST_USE;

/* Finds out whether any timeline in the repository is signed, by any key. Of a cluster with more
 * than 16 timelines, it reads only a sample (A1). */
bool trust_find_signed(struct repository *r, bool *ret_found, struct error *error) MUST_USE;

#endif
