/* object_path.h: the names of archive objects in a repository. The timeline records (timelines.h)
 * are <cluster>/timelines/<number>, and the damage record (damage.h) is <cluster>/damage/<version>.
 * Below <cluster>/<timeline>/ are:
 *
 *   log/<first index>.seg          a log segment (segment.h)
 *   bundles/<first>-<last>.tar     a segment bundle (bundle.h)
 *   tail/<number>                  the log tail of a demoted member (tail.h)
 *   demoted/<member>               its demotion record (demotion_record.h)
 *   base/<index>/<file>            a file of a base backup (base.h)
 *   base/<index>/manifest          written last: the base backup is complete
 *   restore-points/<name>          a restore point (restore_point.h)
 *   verifications/<Unix ms>        a verification record (verification.h)
 *   heartbeats/<number>            a heartbeat (heartbeat.h)
 *   timeline                       the record of a timeline that is not in the chain
 *   <key>/<number>                 state kept by `backup prune` and `verify` (meta.h)
 *
 * A base backup is named after its last entry rather than its revision, because leases and users
 * change without a new revision. Cluster IDs have 16 hexadecimal digits, and indexes 20 decimal
 * digits. Each number above is preceded by a sort key, so that the newest object is listed first
 * (series.h). The key of a bundle is that of its last entry, and that of a timeline record has only
 * eight digits.
 *
 * No name continues that of a directory beside it with "-", "." or "+". SeaweedFS sorts a directory
 * without its slash, so it would list those two in the wrong order.
 *
 * A parser accepts a name only if formatting its result yields exactly that name. Otherwise a
 * planted alias would list an object twice, or list one that does not exist.
 *
 * Thread:   any; no state. */
#ifndef BACKUP_FORMAT_OBJECT_PATH_H
#define BACKUP_FORMAT_OBJECT_PATH_H

#include "backup/repository/repository.h"
#include "state/machine/slot.h"

enum { TIMELINE_NAME_BYTES_MAX = REPL_SLOT_TIMELINE_BYTES_MAX - 17 }; /* without the cluster ID */

enum { TIMELINE_NUMBER_MAX = 99999999 }; /* eight digits */

struct timeline_id {
    uint64_t cluster_id;
    char name[TIMELINE_NAME_BYTES_MAX + 1];
};

/* Returns false if the name is too long for a timeline. */
bool timeline_id_of(uint64_t cluster_id, const char *name, struct timeline_id *ret_timeline);

/* Returns the number at the start of the name; 0: the timeline is not in the chain. */
uint32_t timeline_number(const struct timeline_id *timeline);

/* A timeline ID as text: the cluster ID, a slash and the name. */
struct timeline_text {
    char text[REPL_SLOT_TIMELINE_BYTES_MAX + 1];
};
struct timeline_text timeline_id_text(const struct timeline_id *timeline);
bool timeline_id_parse(const char *text, struct timeline_id *ret_timeline);

struct object_path {
    char text[REPOSITORY_NAME_BYTES_MAX];
};

/* Returns a subdirectory of the timeline, or its own directory for "". Ends with a slash. */
struct object_path path_dir(const struct timeline_id *timeline, const char *dir);
/* Returns a name that sorts after every timeline with this number, and before all higher ones. */
struct object_path path_after_timelines(uint64_t cluster_id, uint32_t number);
struct object_path path_cluster(uint64_t cluster_id); /* ends with a slash */
struct object_path path_records(uint64_t cluster_id); /* ends with a slash */
struct object_path path_record(uint64_t cluster_id, uint32_t number);
struct object_path path_damage_dir(uint64_t cluster_id); /* ends with a slash */
struct object_path path_damage(uint64_t cluster_id, uint64_t version);
/* Returns the path of the record that started the timeline. */
struct object_path path_timeline_object(const struct timeline_id *timeline);
struct object_path path_segment(const struct timeline_id *timeline, uint64_t first_index);
/* A log file: a segment or a bundle. */
struct path_log {
    uint64_t first_index;
    uint64_t last_index; /* of a bundle; 0: a segment, whose header has the last index */
};
struct object_path path_log(const struct timeline_id *timeline, struct path_log log);
struct object_path path_base_file(const struct timeline_id *timeline, uint64_t index,
                                  const char *file);
struct object_path path_base_manifest(const struct timeline_id *timeline, uint64_t index);
struct object_path path_restore_point(const struct timeline_id *timeline, const char *name);
struct object_path path_verification(const struct timeline_id *timeline, uint64_t wall_ms);
struct object_path path_numbered(const struct timeline_id *timeline, const char *dir, uint64_t n);

/* Returns false if this is not the directory of a cluster. */
bool path_parse_cluster(const char *dir, uint64_t *ret_cluster_id);
/* Extracts the timeline from an object name. Returns false if the name is not in a timeline. */
bool path_parse_timeline(const char *name, struct timeline_id *ret_timeline);
/* Each returns false unless the name is that of a segment, a bundle, a base backup file, a manifest
 * or a timeline record, respectively. */
bool path_parse_segment(const char *name, uint64_t *ret_first_index);
bool path_parse_bundle(const char *name, struct path_log *ret_log);
bool path_parse_base_file(const char *name, uint64_t *ret_index);
bool path_parse_base(const char *name, uint64_t *ret_index);
bool path_parse_record(const char *name, uint32_t *ret_number);
bool path_parse_damage(const char *name, uint64_t *ret_version);
/* Extracts the number of a numbered object in this subdirectory of a timeline. Returns
 * false if the name has another form, or the number exceeds INT64_MAX. */
bool path_parse_numbered(const char *name, const char *dir, uint64_t *ret_number);

#endif
