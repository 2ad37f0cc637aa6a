/* Moves a witness to the new repository, so that it can never vote in both.
 *
 *   1. Append a closing record in the old one. Like a vote, it is stored only if its number is
 * free, so the record before it is the witness's last for good.
 *   2. Convert that last record.
 *   3. Convert record 0, without which a member takes the witness for lost.
 *
 * The closing record is in the new format, which 1.0.0-rc.1 cannot read and so cannot vote after.
 * That also tells it from a closing record of that version, which is converted like any other. Its
 * content is a hash of the new location, so that a repeated conversion cannot go elsewhere. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/bytes.h"
#include "base/checksum.h"
#include "tools/ctl/convert/object.h"

constexpr size_t LOCATION_BYTES = 8;

/* The options of a URL, such as its credentials, may differ between two runs. */
static struct slice location_of(const char *url, uint8_t bytes[LOCATION_BYTES])
{
    size_t size = text_has_prefix(url, "exec:") ? strlen(url) : strcspn(url, "?");
    const char *endpoint = strstr(url + size, "endpoint=");
    while (size > 0 && url[size - 1] == '/')
        size--;
    uint64_t sum = checksum(slice_of(url, size), 0);
    put_le64(bytes, endpoint ? checksum(slice_of(endpoint, strcspn(endpoint, "&")), sum) : sum);
    return slice_of(bytes, LOCATION_BYTES);
}

/* Finds out whether an earlier run has taken step 1. */
static bool closing_find(struct rc1_transfer *t, const struct rc1_witness *w, bool *ret_is_closed)
{
    uint8_t location[LOCATION_BYTES];
    struct rc1_object o = {};
    uint8_t *file;
    size_t size;
    const struct rc1_name name = rc1_name_of_witness(w->id, w->newest);
    if (!rc1_file_get(t, name.old.text, &file, &size))
        return false;
    *ret_is_closed = object_unpack(t->options->keys, slice_of(file, size),
                                   HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_WITNESS, LOCATION_BYTES,
                                   &o.head, &o.content, &o.size) == CONTAINER_OK;
    free(file);
    if (!*ret_is_closed)
        return true;
    bool is_ours = w->newest > 0 && o.size == LOCATION_BYTES;
    bool is_here =
        slice_equal(slice_of(o.content, o.size), location_of(t->options->new_url, location));
    rc1_object_done(&o);
    if (!is_ours)
        return rc1_damaged(t, name.old.text, RC1_FOREIGN_TEXT);
    return is_here ||
           error_set(&t->error,
                     "the witness %016" PRIx64 " has been converted into another repository, and "
                     "must not exist twice; repeat that conversion, or start both sites without "
                     "its records, and the leader will replace it",
                     w->id);
}

/* Reads a record, and checks that the new repository has no other in its place. */
static bool record_check(struct rc1_transfer *t, uint64_t id, uint64_t number, bool *ret_is_closing)
{
    const struct rc1_name name = rc1_name_of_witness(id, number);
    struct rc1_object o;
    bool ok = rc1_object_get(t, name.old.text, &o) &&
              (o.head->object_case == HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_WITNESS ||
               rc1_damaged(t, name.old.text, "the file is not a record of a witness")) &&
              rc1_object_find(t, name.converted.text, o.head, &(uint64_t){ 0 });
    *ret_is_closing = ok && o.head->witness->is_closing;
    rc1_object_done(&o);
    return ok;
}

static bool last_find(struct rc1_transfer *t, const struct rc1_witness *w, uint64_t *ret_last,
                      bool *ret_is_closed)
{
    bool is_moving = false;
    if (!closing_find(t, w, &is_moving))
        return false;
    *ret_last = w->newest - is_moving;
    if ((w->has_first && !record_check(t, w->id, 0, ret_is_closed)) ||
        !record_check(t, w->id, *ret_last, ret_is_closed))
        return false;
    *ret_is_closed |= is_moving;
    return true;
}

bool rc1_witness_check(struct rc1_transfer *t, const struct rc1_witness *witness)
{
    return last_find(t, witness, &(uint64_t){ 0 }, &(bool){ false });
}

static bool closing_put(struct rc1_transfer *t, uint64_t id, uint64_t number)
{
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveWitness record = HOLDFASTPB__ARCHIVE_WITNESS__INIT;
    uint8_t bytes[LOCATION_BYTES];
    const struct slice location = location_of(t->options->new_url, bytes);
    uint8_t *file;
    size_t size;
    record.id = id;
    record.number = number;
    record.is_closing = true;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_WITNESS;
    head.witness = &record;
    if (!object_pack(t->options->keys, &head, &location, 1, &file, &size))
        return error_set(&t->error, "out of memory");
    enum repository_err err =
        repository_create(t->from, rc1_name_of_witness(id, number).old.text, slice_of(file, size));
    free(file);
    if (err == REPOSITORY_E_EXISTS)
        return error_set(&t->error, "the witness has just voted, so its cluster is running; stop "
                                    "all members, and repeat this command");
    return err == REPOSITORY_OK ||
           error_set(&t->error, "cannot close the old witness: %s", repository_error(t->from));
}

bool rc1_witness_move(struct rc1_transfer *t, const struct rc1_witness *witness)
{
    uint64_t last = 0;
    bool is_closed = false;
    if (!last_find(t, witness, &last, &is_closed) ||
        (!is_closed && !closing_put(t, witness->id, last + 1)))
        return false;
    const struct rc1_name names[] = { rc1_name_of_witness(witness->id, last),
                                      rc1_name_of_witness(witness->id, 0) };
    return rc1_convert(t, &names[0]) && (!witness->has_first || rc1_convert(t, &names[1]));
}
