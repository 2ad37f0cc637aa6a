/* damage.h: the damage record, which holds the failed verifications that are not resolved yet.
 *
 * It says two things. `latest` means that a check has found the latest state unrestorable, and that
 * none has shown otherwise since. A new base backup does not show that, because whatever damaged
 * the last one may have damaged it too. `ranges` are the parts of the history in which damage was
 * found. They remain after a new base backup, since older recovery targets still need them.
 *
 * A finding is resolved only by a check that examines the same place at least as deeply, and finds
 * nothing wrong there. Neither clocks nor the order of successes and failures matter.
 *
 * A cluster has one record for all its timelines, so a failover forgets nothing. Objects are never
 * overwritten, so each change is a new version, and a reader lists and reads only the newest (A1).
 * Like a verification record, it is not signed: the operator's key cannot sign.
 *
 * Owner:    the caller; plain data.
 * Thread:   that of the repository handle; damage_load, damage_check_begin and _end block.
 * Bounds:   one range per timeline, which grows to include all damage there. Of more than
 *           DAMAGE_RANGES_MAX timelines, the oldest is forgotten until a check finds it again.
 * Errors:   as in repository.h. */
#ifndef BACKUP_FORMAT_DAMAGE_H
#define BACKUP_FORMAT_DAMAGE_H

#include "backup/format/object_path.h"

enum { DAMAGE_RANGES_MAX = 16 };

/* How closely a check looks. Each includes the earlier ones. The numbers are stored. */
enum damage_depth {
    DEPTH_NONE,
    DEPTH_NAMES,      /* listings, manifests and headers */
    DEPTH_SIGNATURES, /* whole files, without decrypting them */
    DEPTH_CONTENT,
    DEPTH_REPLAY, /* the state that the files yield, and its hash */
};

/* A range of log entries. A base backup counts as the entry after it, the first that needs it. */
struct damage {
    enum damage_depth depth;
    uint32_t timeline; /* its number */
    uint64_t first_index;
    uint64_t last_index;
    uint64_t found_ms; /* only for display */
};

struct damage_record {
    uint64_t version;     /* 0: the repository has none */
    struct damage latest; /* DEPTH_NONE: no failure */
    struct damage ranges[DAMAGE_RANGES_MAX];
    size_t count;
};

/* A record that cannot be parsed yields a failure of the latest state, which any verification
 * resolves. Leaves *ret_record unchanged after an error. */
enum repository_err damage_load(struct repository *r, uint64_t cluster_id,
                                struct damage_record *ret_record) MUST_USE;

/* Returns when the oldest range was found, or 0 if there is none. */
uint64_t damage_ranges_found_ms(const struct damage_record *record);

/* Whether a restore from this base backup would still meet the failure of the latest state. */
bool damage_needs_base(const struct damage_record *record, uint32_t timeline, uint64_t base_index);

/* One run of a tool. The functions that take it accept NULL, except for the first and the last. */
struct damage_check {
    uint64_t cluster_id;
    uint64_t now_ms;
    uint32_t current;          /* the timeline that holds the latest state; 0: it is not checked */
    bool keeps_ranges;         /* set by the caller: the run expects less than a default one */
    struct damage_record left; /* what was recorded at the start, less what has been examined */
    struct damage_record found;
};

/* Call before reading anything that the check will report as examined. */
void damage_check_begin(struct damage_check *check, struct repository *r, uint64_t cluster_id,
                        uint32_t current, uint64_t now_ms);

/* Reports damage. base_index is that of the timeline's newest base backup, or UINT64_MAX if a
 * restore of the latest state does not meet this damage anyway. */
void damage_found(struct damage_check *check, struct damage damage, uint64_t base_index);

/* Reports that all damage in this range, as far as this depth reveals it, goes to damage_found. */
void damage_examined(struct damage_check *check, struct damage range);
/* Likewise for the timeline's newest base backup and the log after it. */
void damage_examined_latest(struct damage_check *check, uint32_t timeline, enum damage_depth depth);

/* Stores the outcome if it differs from the record, and returns what then stands. If another check
 * has changed the record meanwhile, this one resolves nothing, since it may have looked earlier. */
enum repository_err damage_check_end(const struct damage_check *check, struct repository *r,
                                     struct damage_record *ret_record) MUST_USE;

#endif
