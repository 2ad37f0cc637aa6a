/* identity.h: the credentials of one identity, shared by all handles of a process.
 *
 * Token services have low quotas: Azure's serves five requests at a time, and a restore has sixteen
 * handles. So an identity has one fetch at a time, on a thread of its own, and all who need the
 * result wait for that one. Credentials whose lifetime is known are renewed in the background, five
 * minutes before they expire. No request waits for that, or notices if it fails.
 *
 * The store has the last word on whether credentials are valid (identity_replace), which covers
 * revocation, a rotated file and a wrong clock.
 *
 * Owner:    each identity_open takes a reference. The last identity_close erases the credentials.
 * Thread:   any. The calls block while there are no usable credentials, and the last identity_close
 *           for up to a second, while it cancels a renewal.
 * Errors:   as in token.h. The callers retry; a transient failure is reported to all of them for a
 *           moment, so that their retries do not add up. */
#ifndef BACKUP_REPOSITORY_IDENTITY_H
#define BACKUP_REPOSITORY_IDENTITY_H

#include "backup/repository/token.h"

enum identity_option : uint8_t {
    IDENTITY_FILE,
    IDENTITY_CA,
    IDENTITY_PROFILE, /* this and the following only for S3 */
    IDENTITY_STS,
    IDENTITY_REGION,
    IDENTITY_OPTION_COUNT,
};

/* Two sources that are equal are one identity, since a process has one environment. */
struct identity_source {
    /* *ret_credentials is zeroed on entry. */
    bool (*fetch)(const struct identity_source *source, const struct token_client *client,
                  struct credentials *ret_credentials, struct error *error);
    const char *options[IDENTITY_OPTION_COUNT]; /* each may be NULL */
    uint64_t (*now_ms)(void);                   /* monotonic */
};

struct identity;

/* Copies the source, and fetches nothing yet. Returns NULL if out of memory. */
struct identity *identity_open(const struct identity_source *source);
void identity_close(struct identity *identity); /* accepts NULL */

/* Copies the current credentials. Setting *is_cancelled also aborts the fetch that the call is
 * waiting for, in case that hangs; the other callers then start another. */
bool identity_get(struct identity *identity, const atomic_bool *is_cancelled,
                  struct credentials *ret_credentials, struct error *error) MUST_USE;

/* Likewise, after the store has rejected *credentials: fetches them again, unless another handle
 * has already. */
bool identity_replace(struct identity *identity, const atomic_bool *is_cancelled,
                      struct credentials *credentials, bool *ret_are_new, struct error *error)
    MUST_USE;

#endif
