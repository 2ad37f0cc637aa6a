/* claim.h: promotion claims, which ensure that a cluster has only one successor.
 *
 * Standbys in different regions may be promoted at the same time. They share nothing but the
 * repository, so each first stores a claim under the timeline that it wants to continue. A claim is
 * created with a conditional write, so exactly one standby wins it, before its cluster accepts any
 * write. The others remain standbys and follow the winner.
 *
 *   <cluster>/<timeline>/claim/1   s1 may succeed the cluster that writes this timeline
 *   <cluster>/<timeline>/claim/2   s1 never came up, so the operator promoted s7 instead
 *
 * The newest claim is authoritative:
 * - A standby that crashes after storing its claim finds it when it is promoted again.
 * - Only the operator can know that the holder will never come up. `standby promote --instead-of`
 *   names the holder, and stores the next claim.
 * - A standby that is promoted without the archive has no claim. Its cluster stores one when it
 *   starts its own timeline (upload.c). If another such cluster got there first, it waits for that
 *   cluster's timeline record.
 * - A claim is only an intent, and may appear long after it was cancelled or its write failed. It
 *   can delay a promotion or archiving, but only a timeline record fences a running cluster.
 * - Each repository has its own claims. Only those in the first --backup-repository count, so all
 *   standbys must follow that repository.
 * - In a signed repository, a claim counts only if the cluster's key signed it for this timeline
 *   and number. Anything else is skipped, so planted or copied files cannot fence a cluster.
 *
 * Every promotion, with or without a claim, starts an epoch (server/members/epoch.h). Entries of
 * two promoted clusters therefore cannot be confused, and a cluster recognizes its own claim. A
 * cluster that won its claim before it started never yields to an earlier epoch.
 *
 * Thread:   that of the repository handle; blocking.
 * Errors:   false, with a message in `error`. */
#ifndef SERVER_BACKUP_ARCHIVER_CLAIM_H
#define SERVER_BACKUP_ARCHIVER_CLAIM_H

#include "base/error.h"
#include "server/backup/format/object_path.h"

enum { CLAIM_NAME_BYTES = 64, CLAIM_URL_BYTES = 256 };

struct claim {
    uint32_t number;     /* 0: no claim */
    uint64_t standby_id; /* of the holder */
    char name[CLAIM_NAME_BYTES];
    char peer_url[CLAIM_URL_BYTES];
    uint64_t first_term; /* of the promoted cluster */
    uint64_t claimed_ms;
};

/* Sets the human-readable fields, truncating long values. */
void claim_set_holder(struct claim *claim, const char *name, const char *peer_url);

/* Explains to the operator of another standby why its promotion was refused, and what to do. */
void claim_explain(const struct claim *claim, bool is_promoted, struct error *text);

/* Finds the newest claim on a timeline. */
bool claim_find(struct repository *r, const struct timeline_id *timeline, struct claim *ret_claim,
                struct error *error) MUST_USE;

/* Stores `ours` if there is no claim, or if `instead_of` names the current holder. Assigns its
 * number, and raises its first term above that of the previous claim. *ret_claim is the claim in
 * effect afterwards. */
bool claim_take(struct repository *r, const struct timeline_id *timeline, const struct claim *ours,
                const char *instead_of, struct claim *ret_claim, struct error *error) MUST_USE;

/* Returns the first term for a standby that has applied `term`. A standby that replaces another
 * gets a later epoch, even if the other's claim is hidden from it. */
uint64_t claim_first_term(uint64_t term, const char *instead_of);

/* Called by a promoted cluster when it starts its timeline. Sets *ret_is_preempted if another
 * promotion has stored a timeline record that ours does not overrule (epoch_supersedes). Otherwise
 * stores our claim if it is missing, and fails while another running cluster holds one. */
bool claim_confirm(struct repository *r, const struct timeline_id *timeline,
                   const struct claim *ours, bool *ret_is_preempted, struct error *error) MUST_USE;

/* Fails if claim_take would fail now, or would return another standby's claim. It writes nothing,
 * so it cannot detect an error that only a write provokes. */
bool claim_check(struct repository *r, const struct timeline_id *timeline, uint64_t standby_id,
                 const char *instead_of, struct error *error) MUST_USE;

#endif
