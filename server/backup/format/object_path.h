/* object_path.h: where the objects of the archive are in a repository.
 *
 *   <cluster>/<line>/timeline                         what the line is (ArchiveTimeline)
 *   <cluster>/<line>/log/<first index>.seg        entries of the log (segment.h)
 *   <cluster>/<line>/bundles/<first>-<last>.tar     many segments in one file (bundle.h)
 *   <cluster>/<line>/tail/<number>                the log tail of a demoted member (tail.h)
 *   <cluster>/<line>/base/<index>/<file>          a complete state (base.h)
 *   <cluster>/<line>/base/<index>/manifest        written last: the base is complete
 *   <cluster>/<line>/restore-points/<name>                  a moment that is kept (restore_point.h)
 *   <cluster>/<line>/verifications/<ms since 1970>        somebody has opened the backup
 * (verification.h) <cluster>/<line>/claim/<number>               who may take over
 * (server/backup/archiver/claim.h) <cluster>/<line>/<note>/<number>              what `backup
 * prune` remembers (note.h) A state is named after its last entry, not after its revision: leases
 * and users change without one. The cluster's id has 16 hexadecimal digits, an index 20 decimal
 * ones. So names sort like what they stand for.
 *
 * A parser accepts a name only if formatting its result yields exactly that name. Otherwise a
 * planted alias would list an object twice, or list one that does not exist.
 *
 * Thread:   any; no state. */
#ifndef SERVER_BACKUP_FORMAT_OBJECT_PATH_H
#define SERVER_BACKUP_FORMAT_OBJECT_PATH_H

#include "server/backup/repository/repository.h"
#include "server/machine/log_slot.h"

enum { TIMELINE_NAME_BYTES_MAX = LOG_SLOT_TIMELINE_BYTES_MAX - 17 }; /* without the cluster's id */

enum { PATH_CLAIM_MAX = 9999 }; /* the number of a claim has four digits */

struct timeline_id {
    uint64_t cluster_id;
    char name[TIMELINE_NAME_BYTES_MAX + 1];
};

/* False: the name is too long, so it is none of a line. */
bool timeline_id_of(uint64_t cluster_id, const char *name, struct timeline_id *ret_timeline);

/* A line as one text: "1c5e9a07d3b2f481/20261221T040102Z-0badcafe". */
struct timeline_text {
    char text[LOG_SLOT_TIMELINE_BYTES_MAX + 1];
};
struct timeline_text timeline_id_text(const struct timeline_id *timeline);
bool timeline_id_parse(const char *text, struct timeline_id *ret_timeline);

struct object_path {
    char text[REPOSITORY_NAME_BYTES_MAX];
};

/* "" for folder: the line's own. Ends with a slash. */
struct object_path path_folder(const struct timeline_id *timeline, const char *folder);
struct object_path path_timeline_object(const struct timeline_id *timeline);
struct object_path path_segment(const struct timeline_id *timeline, uint64_t first_index);
/* A file of the log. */
struct path_log {
    uint64_t first_index;
    uint64_t last_index; /* of many segments; 0: it is a single one, which says so itself */
};
struct object_path path_log(const struct timeline_id *timeline, struct path_log log);
struct object_path path_base_file(const struct timeline_id *timeline, uint64_t index,
                                  const char *file);
struct object_path path_base_manifest(const struct timeline_id *timeline, uint64_t index);
struct object_path path_restore_point(const struct timeline_id *timeline, const char *name);
struct object_path path_verification(const struct timeline_id *timeline, uint64_t wall_ms);
struct object_path path_note(const struct timeline_id *timeline, const char *note, uint64_t number);
struct object_path path_claim(const struct timeline_id *timeline, uint32_t number);

/* False: it is not the folder of a cluster. */
bool path_parse_cluster(const char *folder, uint64_t *ret_cluster_id);
/* The name's line. False: it is in no line. */
bool path_parse_timeline(const char *name, struct timeline_id *ret_timeline);
/* False: it is no segment's, no file's of many segments, no file's of a complete state, no
 * manifest's, or no claim's. */
bool path_parse_segment(const char *name, uint64_t *ret_first_index);
bool path_parse_bundle(const char *name, struct path_log *ret_log);
bool path_parse_base_file(const char *name, uint64_t *ret_index);
bool path_parse_base(const char *name, uint64_t *ret_index);
bool path_parse_claim(const char *name, uint32_t *ret_number);
/* The number of a verification record or note in this folder of its timeline. False: the name is
 * not of that form, or the number is above INT64_MAX. */
bool path_parse_numbered(const char *name, const char *folder, uint64_t *ret_number);

#endif
