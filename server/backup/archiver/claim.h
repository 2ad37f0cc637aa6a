/* claim.h: only one cluster may take over from another one.
 *
 * Standbys in several places may be promoted within the same seconds. They do not see each other,
 * only the repository. So each first puts a claim into the folder of the line that it wants to
 * continue. A claim is an object that is created only if it is absent, so one standby gets it, and
 * does so before its cluster takes a write. The others stay standbys, and follow.
 *
 *   <cluster>/<line>/claim/1   s1 may take over from the cluster that writes this line
 *   <cluster>/<line>/claim/2   s1 never came up, and the operator has put s7 in its place
 *
 * The newest claim counts:
 * - A standby that dies after its claim finds it again when it is promoted once more.
 * - If the one that has the claim never comes up, only the operator can know that. He names it
 *   (`standby promote --instead-of`), and the next claim takes its place.
 * - A standby that is promoted without the archive has no claim. Its cluster puts one when it
 *   begins its own line (upload.c). If another such cluster was faster, it waits for that one's
 *   timeline record.
 * - A claim is only an intent, and may turn up long after it was cancelled or its write failed. It
 *   can hold up a promotion or archiving, but only a timeline record fences a running cluster.
 * - Each repository has claims of its own. Those of the first --backup-repository count, so all
 *   standbys have to follow that one.
 * - In a signed repository, a claim counts only if the cluster's key signed it for this line and
 *   number. Anything else in the folder is skipped, so planted or copied files fence nobody.
 * Each claim also begins an era (server/members/era.h), and so does a cluster without one. So
 * entries of two such clusters are not taken for the same, and a cluster knows its own claim.
 * A cluster that won its claim before it began never gives way to an earlier era.
 *
 * Thread:   that of the repository's handle; blocks.
 * Errors:   false, and one line in `error`. */
#ifndef SERVER_BACKUP_ARCHIVER_CLAIM_H
#define SERVER_BACKUP_ARCHIVER_CLAIM_H

#include "base/error.h"
#include "server/backup/format/object_path.h"

enum { CLAIM_NAME_BYTES = 64, CLAIM_URL_BYTES = 256 };

struct claim {
    uint32_t number;     /* 0: there is none */
    uint64_t standby_id; /* of the process that has it */
    char name[CLAIM_NAME_BYTES];
    char peer_url[CLAIM_URL_BYTES];
    uint64_t first_term; /* of its cluster */
    uint64_t claimed_ms;
};

/* Fills what people read. Longer names are cut. */
void claim_sign(struct claim *claim, const char *name, const char *peer_url);

/* For the operator of another standby: why that is not promoted, and what to do. */
void claim_explain(const struct claim *claim, bool is_promoted, struct error *text);

/* The newest claim of a line. */
bool claim_find(struct repository *r, const struct timeline_id *timeline, struct claim *ret_claim,
                struct error *error) MUST_USE;

/* Puts `ours` if there is no claim, or if `instead_of` names the one who has it. Its number is set
 * here, and its first term is raised behind that of the claim before. *ret_claim is the one that
 * counts then. */
bool claim_take(struct repository *r, const struct timeline_id *timeline, const struct claim *ours,
                const char *instead_of, struct claim *ret_claim, struct error *error) MUST_USE;

/* The first term for a standby that has applied `term`. One that replaces another gets a later era
 * even if the other's claim is hidden from it. */
uint64_t claim_first_term(uint64_t term, const char *instead_of);

/* For a promoted cluster that begins its timeline. It gives way to the timeline record of another
 * promotion that it does not overrule (era_overrules). Otherwise it puts its claim if that is
 * missing, and fails while another running cluster has one. */
bool claim_confirm(struct repository *r, const struct timeline_id *timeline,
                   const struct claim *ours, bool *ret_gives_way, struct error *error) MUST_USE;

/* Fails if claim_take would fail now, or would return another standby's claim. It writes nothing,
 * so it cannot detect an error that only a write provokes. */
bool claim_check(struct repository *r, const struct timeline_id *timeline, uint64_t standby_id,
                 const char *instead_of, struct error *error) MUST_USE;

#endif
