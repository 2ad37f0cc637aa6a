/* place.h: where the objects of the archive are in a repository.
 *
 *   <cluster>/<line>/line                         what the line is (ArchiveLine)
 *   <cluster>/<line>/log/<first index>.seg        entries of the log (segment.h)
 *   <cluster>/<line>/hours/<first>-<last>.tar     many segments in one file (hour.h)
 *   <cluster>/<line>/tail/<number>                the log tail of a demoted member (tail.h)
 *   <cluster>/<line>/base/<index>/<file>          a complete state (base.h)
 *   <cluster>/<line>/base/<index>/manifest        written last: the base is complete
 *   <cluster>/<line>/mark/<name>                  a moment that is kept (mark.h)
 *   <cluster>/<line>/proof/<ms since 1970>        somebody has opened the backup (proof.h)
 *   <cluster>/<line>/claim/<number>               who may take over (server/archive/claim.h)
 *   <cluster>/<line>/<note>/<number>              what `backup prune` remembers (note.h)
 * A state is named after its last entry, not after its revision: leases and users change without
 * one. The cluster's id has 16 hexadecimal digits, an index 20 decimal ones. So names sort like
 * what they stand for.
 *
 * A parser accepts a name only if formatting its result yields exactly that name. Otherwise a
 * planted alias would list an object twice, or list one that does not exist.
 *
 * Thread:   any; no state. */
#ifndef SERVER_BACKUP_PLACE_H
#define SERVER_BACKUP_PLACE_H

#include "server/machine/log_slot.h"
#include "server/repository/repository.h"

enum { PLACE_LINE_BYTES_MAX = LOG_SLOT_LINE_BYTES_MAX - 17 }; /* without the cluster's id */

enum { PLACE_CLAIM_MAX = 9999 }; /* the number of a claim has four digits */

struct place_line {
    uint64_t cluster_id;
    char name[PLACE_LINE_BYTES_MAX + 1];
};

/* False: the name is too long, so it is none of a line. */
bool place_line_of(uint64_t cluster_id, const char *name, struct place_line *ret_line);

/* A line as one text: "1c5e9a07d3b2f481/20261221T040102Z-0badcafe". */
struct place_text {
    char text[LOG_SLOT_LINE_BYTES_MAX + 1];
};
struct place_text place_line_text(const struct place_line *line);
bool place_parse_line(const char *text, struct place_line *ret_line);

struct place_name {
    char text[REPOSITORY_NAME_BYTES_MAX];
};

/* "" for folder: the line's own. Ends with a slash. */
struct place_name place_folder(const struct place_line *line, const char *folder);
struct place_name place_line_object(const struct place_line *line);
struct place_name place_segment(const struct place_line *line, uint64_t first_index);
/* A file of the log. */
struct place_log {
    uint64_t first_index;
    uint64_t last_index; /* of many segments; 0: it is a single one, which says so itself */
};
struct place_name place_log(const struct place_line *line, struct place_log log);
struct place_name place_base_file(const struct place_line *line, uint64_t index, const char *file);
struct place_name place_base_manifest(const struct place_line *line, uint64_t index);
struct place_name place_mark(const struct place_line *line, const char *name);
struct place_name place_proof(const struct place_line *line, uint64_t wall_ms);
struct place_name place_note(const struct place_line *line, const char *note, uint64_t number);
struct place_name place_claim(const struct place_line *line, uint32_t number);

/* False: it is not the folder of a cluster. */
bool place_read_cluster(const char *folder, uint64_t *ret_cluster_id);
/* The name's line. False: it is in no line. */
bool place_read_line(const char *name, struct place_line *ret_line);
/* False: it is no segment's, no file's of many segments, no file's of a complete state, no
 * manifest's, or no claim's. */
bool place_read_segment(const char *name, uint64_t *ret_first_index);
bool place_read_hour(const char *name, struct place_log *ret_log);
bool place_read_base_file(const char *name, uint64_t *ret_index);
bool place_read_base(const char *name, uint64_t *ret_index);
bool place_read_claim(const char *name, uint32_t *ret_number);
/* The number of a verification record or note in this folder of its timeline. False: the name is
 * not of that form, or the number is above INT64_MAX. */
bool place_read_numbered(const char *name, const char *folder, uint64_t *ret_number);

#endif
