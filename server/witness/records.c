#include "server/witness/records.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/format/keys.h"
#include "backup/format/object.h"
#include "backup/repository/probe.h"

enum {
    NAME_BYTES = 64,
    NUMBER_DIGITS = 20,
    APPEND_ATTEMPTS = 3, /* each further one means that another candidate has won a vote */
};

struct name {
    char text[NAME_BYTES];
};

static struct name name_in(uint64_t witness, const char *leaf)
{
    struct name name;
    snprintf(name.text, sizeof name.text, "witness/%016" PRIx64 "/%s", witness, leaf);
    return name;
}

static struct name name_of(uint64_t witness, uint64_t number)
{
    char digits[NUMBER_DIGITS + 1];
    snprintf(digits, sizeof digits, "%020" PRIu64, number);
    return name_in(witness, digits);
}

static bool repository_failed(const struct repository *r, struct error *error)
{
    return repository_explain(r, error);
}

/* ---- one record ---- */

bool witness_record_unpack(const struct backup_keys *keys, struct slice bytes,
                           struct witness_record *ret_record, struct error *error)
{
    Holdfastpb__ArchiveObject *head;
    enum container_err err =
        object_header(keys, bytes, HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_WITNESS, &head);
    if (err != CONTAINER_OK)
        return error_set(error, "%s", container_strerror(err));
    const Holdfastpb__ArchiveWitness *m = head->witness;
    bool is_vote = m->term > 0;
    bool is_valid = m->n_half <= RAFT_MEMBERS_MAX && (m->n_half > 0) == is_vote &&
                    !(is_vote && (m->number == 0 || m->is_closing));
    if (is_valid) {
        *ret_record = (struct witness_record){
            .witness = m->id,
            .number = m->number,
            .vote = { .term = m->term, .half.count = (uint32_t)m->n_half },
            .is_closing = m->is_closing,
            .is_loaded = true,
            .needs_keys = !keys_can_verify(keys) && container_is_signed(bytes),
        };
        for (size_t i = 0; i < m->n_half; i++)
            ret_record->vote.half.ids[i] = m->half[i];
    }
    object_header_free(head);
    return is_valid || error_set(error, "%s", container_strerror(CONTAINER_E_DAMAGED));
}

/* A record that was copied to another name is intact, but not valid there. */
static bool record_get(struct repository *r, uint64_t number, struct witness_record *record,
                       struct error *error)
{
    uint8_t bytes[CONTAINER_PREFIX_BYTES];
    struct repository_got got;
    struct witness_record read;
    struct name name = name_of(record->witness, number);
    if (repository_get(r, name.text, 0, bytes, sizeof bytes, &got) != REPOSITORY_OK)
        return repository_failed(r, error);
    if (!witness_record_unpack(repository_keys(r), slice_of(bytes, got.size), &read, error)) {
        error_wrap(error, "%s", name.text);
        return false;
    }
    if (read.witness != record->witness || read.number != number)
        return error_set(error, "%s is a copy of another record", name.text);
    *record = read;
    return true;
}

/* On success, `record` becomes *newest. A put that the repository client has repeated finds its own
 * bytes, and succeeds. */
static enum repository_err record_put(struct repository *r, struct witness_record record,
                                      struct witness_record *newest, struct error *error)
{
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveWitness m = HOLDFASTPB__ARCHIVE_WITNESS__INIT;
    m.id = record.witness = newest->witness;
    m.number = record.number;
    m.term = record.vote.term;
    m.half = record.vote.half.ids;
    m.n_half = record.vote.half.count;
    m.is_closing = record.is_closing;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_WITNESS;
    head.witness = &m;
    uint8_t *bytes;
    size_t size;
    if (!object_pack(repository_keys(r), &head, NULL, 0, &bytes, &size))
        return FAIL(error, REPOSITORY_E_NOMEM, "out of memory");
    enum repository_err err =
        repository_create(r, name_of(m.id, m.number).text, slice_of(bytes, size));
    free(bytes);
    newest->is_obstructed |= err == REPOSITORY_E_OBSTRUCTED;
    if (err != REPOSITORY_OK)
        return FAIL(error, err, "%s", repository_error(r));
    *newest = record;
    newest->is_loaded = true;
    return REPOSITORY_OK;
}

/* ---- finding the newest ---- */

struct listing {
    uint64_t witness;
    uint64_t known;
    bool has_known;
    bool has_any;
    uint64_t newest;
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct listing *l = owner;
    uint64_t number = strtoull(strrchr(entry->name, '/') + 1, NULL, 10);
    if (number == UINT64_MAX || strcmp(entry->name, name_of(l->witness, number).text) != 0)
        return true;
    l->has_known = l->has_known || number == l->known;
    l->has_any = true;
    l->newest = number;
    return true;
}

/* Starts at the cached record, to see that it still exists. A listing that is out of date is
 * harmless, because the next put then finds its number taken. */
static bool records_list(struct repository *r, const struct witness_record *cached,
                         struct listing *ret_listing, struct error *error)
{
    *ret_listing = (struct listing){ .witness = cached->witness, .known = cached->number };
    struct name after = { "" };
    if (cached->number > 0)
        after = name_of(cached->witness, cached->number - 1);
    return repository_list(r, name_in(cached->witness, "").text, after.text, on_name,
                           ret_listing) == REPOSITORY_OK ||
           repository_failed(r, error);
}

static bool missing_report(uint64_t witness, uint64_t number, struct error *error)
{
    return error_set(error,
                     "%s is missing: --witness names another repository, or the witness has "
                     "lost records, and the leader will replace it once both sites are up",
                     name_of(witness, number).text);
}

/* Unlike a listing, a read is never out of date. */
static bool presence_check(struct repository *r, struct witness_record *newest, uint64_t number,
                           struct error *error)
{
    uint8_t byte;
    struct repository_got got;
    enum repository_err err =
        repository_get(r, name_of(newest->witness, number).text, 0, &byte, sizeof byte, &got);
    newest->is_lost = err == REPOSITORY_E_ABSENT;
    if (newest->is_lost)
        return missing_report(newest->witness, number, error);
    return err == REPOSITORY_OK || repository_failed(r, error);
}

static bool newest_load(struct repository *r, struct witness_record *newest, struct error *error)
{
    struct listing l;
    newest->is_lost = false;
    if (!records_list(r, newest, &l, error))
        return false;
    if (!l.has_known)
        return presence_check(r, newest, newest->number, error) &&
               missing_report(newest->witness, newest->number, error);
    bool is_cached = newest->is_loaded && l.newest == newest->number;
    if (!is_cached && !record_get(r, l.newest, newest, error))
        return false;
    /* An unsigned record would make the witness unusable for good, even once the keys are back. */
    if (newest->needs_keys && !newest->is_closing)
        return error_set(error, "the witness's records are signed, but this member has no "
                                "--backup-keys: restart it with its key file");
    return !newest->is_closing ||
           error_set(error, "the witness was closed: the leader has replaced it, or this cluster "
                            "has a successor "
                            "after a restore, a promotion or --force-new-cluster");
}

/* ---- operations ---- */

/* A repository checks permission before it finds that the object exists. The object is not a
 * record, so that a late put cannot recreate one. */
static bool permission_check(struct repository *r, uint64_t witness, struct error *error)
{
    enum repository_err err = repository_put(r, name_in(witness, "probe").text,
                                             REPOSITORY_IF_ABSENT, slice_of_text("probe"));
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS || repository_failed(r, error);
}

bool witness_records_create(struct repository *r, struct witness_record *newest,
                            struct error *error)
{
    return probe_recall(r, error) == PROBE_PASSED &&
           record_put(r, (struct witness_record){ 0 }, newest, error) == REPOSITORY_OK;
}

bool witness_records_probe(struct repository *r, struct witness_record *newest, struct error *error)
{
    if (!newest_load(r, newest, error) || !presence_check(r, newest, 0, error))
        return false;
    /* Skipping the number would let two candidates win. */
    if (newest->is_obstructed)
        return error_set(error,
                         "%s can be neither stored nor read, so the witness cannot vote until "
                         "the leader has replaced it",
                         name_of(newest->witness, newest->number + 1).text);
    return permission_check(r, newest->witness, error);
}

bool witness_records_repeat(struct repository *r, struct witness_record *newest,
                            struct error *error)
{
    if (!newest_load(r, newest, error))
        return false;
    struct witness_record repeated = { .number = newest->number + 1, .vote = newest->vote };
    return record_put(r, repeated, newest, error) == REPOSITORY_OK;
}

bool witness_records_vote(struct repository *r, struct witness_record *newest,
                          const struct raft_witness_ask *ask, bool *ret_is_granted,
                          struct error *error)
{
    ASSERT(ask->witness == newest->witness);
    enum repository_err err = REPOSITORY_E_EXISTS;
    for (int i = 0; i < APPEND_ATTEMPTS && err == REPOSITORY_E_EXISTS; i++) {
        if (!newest_load(r, newest, error))
            return false;
        *ret_is_granted = raft_witness_grants(&newest->vote, ask);
        if (!*ret_is_granted || ask->pre_vote)
            return true;
        struct witness_record vote = { .number = newest->number + 1, .vote = ask->vote };
        err = record_put(r, vote, newest, error);
    }
    return err == REPOSITORY_OK;
}

/* The newest record need not be readable: the successor may sign with other keys. */
bool witness_records_close(struct repository *r, struct witness_record *newest, struct error *error)
{
    struct listing l;
    if (!records_list(r, newest, &l, error))
        return false;
    if (!l.has_any || (record_get(r, l.newest, newest, error) && newest->is_closing))
        return true;
    struct witness_record closing = { .number = l.newest + 1, .is_closing = true };
    return record_put(r, closing, newest, error) == REPOSITORY_OK;
}
