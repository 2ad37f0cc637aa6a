/* repository.h: objects by name, in a place outside the cluster.
 *
 * A URL names the place; repository.c lists the kinds:
 *   file:///srv/backup   a folder of a local or network file system
 *   s3://bucket/prefix   objects of S3, or of a server that speaks its protocol
 *   exec:COMMAND         anything else: a command keeps and returns them
 * Names are like relative paths: "cluster/line/log/0001.seg". An object appears as a whole or not
 * at all, and is durable when the call that put it returns REPOSITORY_OK.
 *
 * Owner:    the caller of repository_open.
 * Lifetime: open .. close; every put has ended before the close.
 * Thread:   one at a time per handle; several handles of one place may be in use at once. Every
 * call blocks, so the event loop uses them in jobs only. repository_cancel is for any thread.
 * Bounds:   memory is that of the caller's buffers, a few MiB for a put, and at most 33 MiB for
 *           a list, whatever the repository holds.
 * Errors:   an enum, and repository_error: one line that names the object and says what to do. */
#ifndef SERVER_BACKUP_REPOSITORY_REPOSITORY_H
#define SERVER_BACKUP_REPOSITORY_REPOSITORY_H

#include "base/assert.h"
#include "base/error.h"
#include "base/slice.h"

enum {
    REPOSITORY_NAME_BYTES_MAX = 512, /* with the NUL */
    /* Per listing: half a year of one segment per second, if `backup prune` never runs. */
    REPOSITORY_LIST_OBJECTS_MAX = 1 << 24,
};

#define REPOSITORY_ERRORS(X)                                                                      \
    X(REPOSITORY_OK, "ok")                                                                        \
    X(REPOSITORY_E_ABSENT, "the repository has no such object")                                   \
    X(REPOSITORY_E_EXISTS, "the repository has an object of this name already")                   \
    X(REPOSITORY_E_OBSTRUCTED, "the name is occupied by something that is not a readable object") \
    X(REPOSITORY_E_NAME, "this cannot be the name of an object")                                  \
    X(REPOSITORY_E_URL, "the URL of the repository is wrong")                                     \
    X(REPOSITORY_E_DENIED, "the repository denies access")                                        \
    X(REPOSITORY_E_LOCKED, "the repository still has to keep the object")                         \
    X(REPOSITORY_E_FULL, "the repository is full")                                                \
    X(REPOSITORY_E_UNAVAILABLE, "the repository cannot be reached; the call may be repeated")     \
    X(REPOSITORY_E_UNSUITED, "the repository cannot keep an existing object from being replaced") \
    X(REPOSITORY_E_IO, "the repository failed")                                                   \
    X(REPOSITORY_E_TOO_LARGE, "the object is larger than expected")                               \
    X(REPOSITORY_E_CANCELLED, "the call was cancelled")                                           \
    X(REPOSITORY_E_NOMEM, "out of memory")

#define REPOSITORY_ENUM_ENTRY(name, text) name,
enum repository_err { REPOSITORY_ERRORS(REPOSITORY_ENUM_ENTRY) };
#undef REPOSITORY_ENUM_ENTRY

const char *repository_strerror(enum repository_err err);

/* Replaces all but printable ASCII with '?', so that text from a repository is safe to print. */
void repository_text_sanitize(char *text);

struct repository;

/* Makes nothing: a folder that does not exist may be a disk that is not mounted. `error` is
 * written only after an error. */
enum repository_err repository_open(struct repository **ret_repository, const char *url,
                                    struct error *error) MUST_USE;

void repository_close(struct repository *repository); /* NULL is fine */

/* The keys with which objects are sealed. The repository only remembers them, for whoever packs and
 * unpacks what it holds. Borrowed; NULL at first. */
struct backup_keys;
void repository_keys_set(struct repository *repository, const struct backup_keys *keys);
const struct backup_keys *repository_keys(const struct repository *repository);

/* What the last failed call met, in printable ASCII. Valid until the next call. */
const char *repository_error(const struct repository *repository);

/* The running call and all later ones end soon with REPOSITORY_E_CANCELLED; closing still works. */
void repository_cancel(struct repository *repository);

/* ---- putting ---- */

enum repository_mode {
    REPOSITORY_IF_ABSENT, /* of several writers one succeeds, the others get REPOSITORY_E_EXISTS */
    REPOSITORY_REPLACE,
};

enum repository_err repository_put(struct repository *repository, const char *name,
                                   enum repository_mode mode, struct slice bytes) MUST_USE;

/* Stores a new object; every object of the archive is written with this function. "Already exists"
 * is never success on a guess, so whatever has the name is read back:
 *   REPOSITORY_OK            the name holds exactly these bytes, from this call or an earlier one
 *   REPOSITORY_E_EXISTS      it holds another object, which counts only if the caller verifies it
 *   REPOSITORY_E_OBSTRUCTED  it is occupied by a directory, a link or an unreadable file
 * Retrying helps with neither error: the caller needs another name, or fails. Encryption is
 * randomized, so a retry after any other error should pass the same bytes. */
enum repository_err repository_create(struct repository *repository, const char *name,
                                      struct slice bytes) MUST_USE;

/* For objects that do not fit in memory: begin, any number of writes, then commit or abort, both of
 * which free the put. After a failed write only abort may follow. Several puts may be open. */
struct repository_put;

enum repository_err repository_put_begin(struct repository *repository, const char *name,
                                         enum repository_mode mode, struct repository_put **ret_put)
    MUST_USE;
enum repository_err repository_put_write(struct repository_put *put, struct slice bytes) MUST_USE;
enum repository_err repository_put_commit(struct repository_put *put) MUST_USE;
void repository_put_abort(struct repository_put *put); /* NULL is fine */

/* ---- getting ---- */

struct repository_got {
    size_t size;    /* read; less than asked for only where the object ends */
    uint64_t total; /* bytes of the whole object */
};

/* Reads up to `size` bytes from `offset` on. An offset behind the end reads nothing. */
enum repository_err repository_get(struct repository *repository, const char *name, uint64_t offset,
                                   uint8_t *to, size_t size, struct repository_got *ret_got)
    MUST_USE;

/* Reads a whole object; the caller frees *ret_bytes. REPOSITORY_E_TOO_LARGE past size_max. */
enum repository_err repository_get_whole(struct repository *repository, const char *name,
                                         size_t size_max, uint8_t **ret_bytes, size_t *ret_size)
    MUST_USE;

/* ---- listing and removing ---- */

struct repository_entry {
    const char *name; /* valid during the call */
    uint64_t bytes;
};

/* Returns false to end the list. It may use other handles of the repository, but not this one. */
typedef bool repository_visit_fn(void *owner, const struct repository_entry *entry);

/* Visits the objects whose names begin with `prefix` and come after `after`, in the order of their
 * names' bytes. Both may be "". This holds even for a hostile server: other names and invalid ones
 * are skipped, and a listing fails if it is out of order or exceeds REPOSITORY_LIST_OBJECTS_MAX.
 * Names and sizes are not authenticated. */
enum repository_err repository_list(struct repository *repository, const char *prefix,
                                    const char *after, repository_visit_fn *visit, void *owner)
    MUST_USE;

/* Visits the folders directly below `prefix`, which is "" or ends with a slash, in the same order
 * and under the same limit. Their names include the prefix and end with a slash; empty folders may
 * be among them. The cost is at most linear in the number of objects. After an error, the names
 * that were visited are valid but incomplete. `after` is "" or the name of such a folder. */
enum repository_err repository_list_folders(struct repository *repository, const char *prefix,
                                            const char *after, repository_visit_fn *visit,
                                            void *owner) MUST_USE;

/* Removing what is not there succeeds. After a power cut a removed object may be back. */
enum repository_err repository_remove(struct repository *repository, const char *name) MUST_USE;

/* For how many days the place keeps each new object, whoever wants to remove or replace it. 0: for
 * none. */
enum repository_err repository_lock_days(struct repository *repository, uint32_t *ret_days)
    MUST_USE;

#endif
