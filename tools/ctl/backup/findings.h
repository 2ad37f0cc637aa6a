/* findings.h: how `backup check`, `verify` and `drill` keep the damage record (damage.h).
 *
 * Thread:   one; blocking.
 * Errors:   a record that cannot be stored is only a warning, since a check needs no write access.
 */
#ifndef TOOLS_CTL_BACKUP_FINDINGS_H
#define TOOLS_CTL_BACKUP_FINDINGS_H

#include "backup/format/damage.h"
#include "tools/ctl/backup/source.h"

/* Call after source_open, even if that has failed, and then call findings_end. */
void findings_begin(const struct source *s, bool is_open, struct damage_check *check);

/* Call after replaying a plan, while s->error says why that failed. Only a state hash that differs
 * counts as damage here: files are for verify.h to judge, and the rest is this machine's fault. */
void findings_on_replay(const struct source *s, struct damage_check *check, const struct plan *plan,
                        bool ok);

/* Verifies what the catalog covers, to tell whether and where a restore has met damage. */
void findings_diagnose(struct source *s, struct damage_check *check);

/* Stores the outcome, and warns of what remains unresolved. */
void findings_end(const struct source *s, const struct damage_check *check);

/* Describes each unresolved failure and what resolves it. Returns their number. */
size_t findings_describe(const struct damage_record *record,
                         void (*visit)(void *owner, const char *text), void *owner);

#endif
