/* object.h: the objects that 1.0.0-rc.1 stored in a repository, and their conversion. Internal.
 *
 * They are backup files of format 2, which has the layout of format 3, and their names have no sort
 * keys. Each is verified and decrypted, and then encrypted and signed again. A conversion stores
 * only what the new repository lacks, and fails if that has another object under the same name.
 *
 * Thread:   that of the two handles; blocking.
 * Errors:   false, with a message in rc1_transfer.error that names the object. */
#ifndef TOOLS_CTL_CONVERT_OBJECT_H
#define TOOLS_CTL_CONVERT_OBJECT_H

#include "backup/format/object.h"
#include "backup/format/object_path.h"
#include "tools/ctl/convert/repository.h"

struct rc1_transfer {
    const struct rc1_repository_options *options;
    struct repository *from, *to;
    bool is_damaged; /* the failure is due to what the old repository holds */
    struct error error;
};

/* ---- name.c ---- */

enum rc1_kind : uint8_t {
    RC1_OTHER, /* not part of an archive, or needless in the new one */
    RC1_RECORD,
    RC1_HEARTBEAT,
    RC1_SEGMENT, /* or a log tail */
    RC1_BUNDLE,
    RC1_BASE,    /* the manifest, which stands for all files of its base backup */
    RC1_HEADER,  /* any other backup file; none of those has content */
    RC1_TEXT,    /* is copied as it is */
    RC1_WITNESS, /* a record of one */
};

struct rc1_name {
    enum rc1_kind kind;
    struct object_path old, converted;
    uint64_t id;     /* of the cluster or the witness */
    uint64_t number; /* of a timeline record, or a witness's */
    uint64_t bytes;  /* the old object's size, if it was listed */
};

struct rc1_name rc1_name_parse(const char *name);
struct rc1_name rc1_name_of_record(uint64_t cluster_id, uint64_t number);
struct rc1_name rc1_name_of_witness(uint64_t id, uint64_t number);

/* ---- object.c ---- */

struct rc1_object {
    Holdfastpb__ArchiveObject *head;
    uint8_t *content;
    size_t size;
    bool has_own_signer; /* it was signed with the key that signs the new objects */
};

#define RC1_FOREIGN_TEXT "the file was not written by 1.0.0-rc.1"

/* Reports damage in the old repository. Returns false. */
bool rc1_damaged(struct rc1_transfer *t, const char *name, const char *what);

/* Reads a whole file of the old repository. The caller frees *ret_bytes. */
bool rc1_file_get(struct rc1_transfer *t, const char *name, uint8_t **ret_bytes, size_t *ret_size)
    MUST_USE;

/* Stores a file in the new one, unless the name is taken. */
bool rc1_file_put(struct rc1_transfer *t, const char *name, struct slice bytes) MUST_USE;

/* These two also refuse keys with which the new object would be less protected than the old one.
 * Call rc1_object_done even after a failure. */
bool rc1_object_unpack(struct rc1_transfer *t, const char *name, struct slice file,
                       struct rc1_object *ret_object) MUST_USE;
bool rc1_object_get(struct rc1_transfer *t, const char *name, struct rc1_object *ret_object)
    MUST_USE;
void rc1_object_done(struct rc1_object *object);

/* Sets *ret_bytes to the size of the new repository's object, or to 0 if it has none. Fails if that
 * has another header. */
bool rc1_object_find(struct rc1_transfer *t, const char *name,
                     const Holdfastpb__ArchiveObject *head, uint64_t *ret_bytes) MUST_USE;

/* Adds the stored size to *bytes, unless that is NULL. */
bool rc1_object_put(struct rc1_transfer *t, const char *name, const Holdfastpb__ArchiveObject *head,
                    struct slice content, uint64_t *bytes) MUST_USE;

/* ---- the conversions ---- */

/* archive.c: converts an object of any kind, without regard to the others. */
bool rc1_convert(struct rc1_transfer *t, const struct rc1_name *name) MUST_USE;

/* base.c: converts the files of a base backup, and then its manifest. */
bool rc1_base_convert(struct rc1_transfer *t, const struct rc1_name *manifest) MUST_USE;

struct rc1_witness {
    uint64_t id;
    uint64_t newest; /* its record's number */
    bool has_first;  /* record 0 */
};

/* witness.c: checks that a witness can be moved, without writing anything; and moves it. */
bool rc1_witness_check(struct rc1_transfer *t, const struct rc1_witness *witness) MUST_USE;
bool rc1_witness_move(struct rc1_transfer *t, const struct rc1_witness *witness) MUST_USE;

#endif
