#include "server/backup/archiver/claim.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "server/backup/format/object.h"
#include "server/backup/format/timelines.h"
#include "server/members/epoch.h"

void claim_set_holder(struct claim *claim, const char *name, const char *peer_url)
{
    snprintf(claim->name, sizeof claim->name, "%s", name);
    snprintf(claim->peer_url, sizeof claim->peer_url, "%s", peer_url);
}

void claim_explain(const struct claim *claim, bool is_promoted, struct error *text)
{
    char time[LOG_TIME_BYTES];
    log_time_format(claim->claimed_ms, time);
    if (is_promoted)
        error_set(text,
                  "%s (%s) was promoted first, at %s, and is now the primary cluster. This standby "
                  "follows it. Promote this standby again only if that cluster is also lost",
                  claim->name, claim->peer_url, time);
    else
        error_set(text,
                  "%s (%s) was promoted first, at %s. This standby will follow or join it "
                  "automatically. Only if %s is also lost, run: standby promote --instead-of=%s",
                  claim->name, claim->peer_url, time, claim->name, claim->name);
}

/* The claim numbers that are occupied by an object, authentic or not. */
struct numbers {
    bool is_used[PATH_CLAIM_MAX + 1];
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct numbers *numbers = owner;
    uint32_t number;
    if (path_parse_claim(entry->name, &number) && number <= PATH_CLAIM_MAX)
        numbers->is_used[number] = true;
    return true;
}

static bool is_in_path(const Holdfastpb__ArchiveClaim *m, const struct timeline_id *timeline,
                       uint32_t number)
{
    return m->cluster_id == timeline->cluster_id && strcmp(m->timeline, timeline->name) == 0 &&
           m->number == number;
}

/* Leaves *claim unchanged if the object is not an authentic claim. Without a signer, forgery cannot
 * be distinguished from damage, so an unreadable claim is an error. */
static bool claim_read(struct repository *r, const struct timeline_id *timeline, uint32_t number,
                       struct claim *claim, struct error *error)
{
    uint8_t bytes[CONTAINER_PREFIX_BYTES];
    struct repository_got got;
    Holdfastpb__ArchiveObject *head;
    const struct backup_keys *keys = repository_keys(r);
    struct object_path name = path_claim(timeline, number);
    if (repository_get(r, name.text, 0, bytes, sizeof bytes, &got) != REPOSITORY_OK)
        return error_set(error, "%s", repository_error(r));
    enum container_err err = object_header(keys, slice_of(bytes, got.size),
                                           HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_CLAIM, &head);
    if (err != CONTAINER_OK)
        return (keys_can_verify(keys) && err != CONTAINER_E_NOMEM) ||
               error_set(error, "%s: %s", name.text, container_strerror(err));
    if (!keys_can_verify(keys) || is_in_path(head->claim, timeline, number)) {
        claim_set_holder(claim, head->claim->name, head->claim->peer_url);
        claim->number = number;
        claim->standby_id = head->claim->standby_id;
        claim->first_term = head->claim->first_term;
        claim->claimed_ms = head->claim->claimed_ms;
    }
    object_header_free(head);
    return true;
}

/* A standby signs its claim before its cluster exists, and that cluster may never form. Only a
 * cluster that is already running signs a claim for an unreserved epoch. */
enum claims { CLAIMS_ALL, CLAIMS_OF_RUNNING_CLUSTERS };

/* *ret_next is the first free number after the newest claim. Standbys that race choose the same
 * one, so only one of them succeeds. It exceeds PATH_CLAIM_MAX if none is free. */
static bool claims_scan(struct repository *r, const struct timeline_id *timeline, enum claims which,
                        struct claim *ret_claim, uint32_t *ret_next, struct error *error)
{
    struct numbers numbers = { 0 };
    struct object_path dir = path_dir(timeline, "claim");
    *ret_claim = (struct claim){ .number = 0 };
    *ret_next = PATH_CLAIM_MAX + 1;
    if (repository_list(r, dir.text, "", on_name, &numbers) != REPOSITORY_OK)
        return error_set(error, "%s", repository_error(r));
    for (uint32_t number = PATH_CLAIM_MAX; number > 0 && ret_claim->number == 0; number--) {
        if (!numbers.is_used[number])
            *ret_next = number;
        else if (!claim_read(r, timeline, number, ret_claim, error))
            return false;
        if (which == CLAIMS_OF_RUNNING_CLUSTERS && epoch_is_claimed(ret_claim->first_term))
            *ret_claim = (struct claim){ .number = 0 };
    }
    return true;
}

bool claim_find(struct repository *r, const struct timeline_id *timeline, struct claim *ret_claim,
                struct error *error)
{
    uint32_t next;
    return claims_scan(r, timeline, CLAIMS_ALL, ret_claim, &next, error);
}

/* *ret_is_put is false if another standby won the race. */
static bool claim_put(struct repository *r, const struct timeline_id *timeline,
                      const struct claim *claim, bool *ret_is_put, struct error *error)
{
    uint8_t *bytes;
    size_t size;
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveClaim m = HOLDFASTPB__ARCHIVE_CLAIM__INIT;
    m.cluster_id = timeline->cluster_id;
    m.timeline = (char *)(uintptr_t)timeline->name; /* packing only reads the strings */
    m.standby_id = claim->standby_id;
    m.name = (char *)(uintptr_t)claim->name;
    m.peer_url = (char *)(uintptr_t)claim->peer_url;
    m.first_term = claim->first_term;
    m.claimed_ms = claim->claimed_ms;
    m.number = claim->number;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_CLAIM;
    head.claim = &m;
    if (!object_pack(repository_keys(r), &head, NULL, 0, &bytes, &size))
        return error_set(error, "out of memory");
    enum repository_err err =
        repository_create(r, path_claim(timeline, claim->number).text, slice_of(bytes, size));
    free(bytes);
    *ret_is_put = err == REPOSITORY_OK;
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS ||
           error_set(error, "%s", repository_error(r));
}

static bool claim_is_valid(const struct claim *claim, const char *instead_of)
{
    return claim->number > 0 && (instead_of[0] == '\0' || strcmp(claim->name, instead_of) != 0);
}

static bool number_check(const struct timeline_id *timeline, uint32_t number, struct error *error)
{
    return number <= PATH_CLAIM_MAX ||
           error_set(
               error,
               "%s has no free number for another claim: remove the files that no standby wrote",
               path_dir(timeline, "claim").text);
}

bool claim_check(struct repository *r, const struct timeline_id *timeline, uint64_t standby_id,
                 const char *instead_of, struct error *error)
{
    struct claim claim;
    uint32_t number;
    if (!claims_scan(r, timeline, CLAIMS_ALL, &claim, &number, error))
        return false;
    if (!claim_is_valid(&claim, instead_of))
        return number_check(timeline, number, error);
    if (claim.standby_id != standby_id)
        claim_explain(&claim, false, error);
    return claim.standby_id == standby_id;
}

bool claim_take(struct repository *r, const struct timeline_id *timeline, const struct claim *ours,
                const char *instead_of, struct claim *ret_claim, struct error *error)
{
    bool is_put = false;
    while (!is_put) {
        uint32_t number;
        if (!claims_scan(r, timeline, CLAIMS_ALL, ret_claim, &number, error))
            return false;
        if (claim_is_valid(ret_claim, instead_of))
            return true;
        if (!number_check(timeline, number, error))
            return false;
        struct claim next = *ours;
        uint64_t term_min = ret_claim->number > 0 ? epoch_next_claimed(ret_claim->first_term) : 0;
        next.number = number;
        next.first_term = next.first_term > term_min ? next.first_term : term_min;
        if (!claim_put(r, timeline, &next, &is_put, error))
            return false;
        *ret_claim = next;
    }
    return true;
}

uint64_t claim_first_term(uint64_t term, const char *instead_of)
{
    return instead_of[0] == '\0' ? epoch_coordinated(term)
                                 : epoch_next_claimed(epoch_coordinated(term));
}

static bool is_rival(uint64_t first_term, const struct claim *ours)
{
    return epoch_of(first_term) != epoch_of(ours->first_term) &&
           !epoch_supersedes(ours->first_term, first_term);
}

/* The number is chosen before the search for a rival, so of two clusters that race, one either
 * finds the other's claim or fails to put its own. */
static bool claim_acquire(struct repository *r, const struct timeline_id *timeline,
                          const struct claim *ours, struct error *error)
{
    for (bool is_put = false; !is_put;) {
        struct claim newest, running, next = *ours;
        uint32_t ignored;
        if (!claims_scan(r, timeline, CLAIMS_ALL, &newest, &next.number, error) ||
            !claims_scan(r, timeline, CLAIMS_OF_RUNNING_CLUSTERS, &running, &ignored, error))
            return false;
        if (running.number > 0 && is_rival(running.first_term, ours))
            return error_set(error,
                             "%s (%s) was also promoted, but has not started its timeline: if that "
                             "cluster is lost, remove %.300s",
                             running.name, running.peer_url,
                             path_claim(timeline, running.number).text);
        /* Later standbys derive their epoch from the newest claim, so never lower a reserved epoch.
         */
        if (newest.number > 0 &&
            (epoch_of(newest.first_term) == epoch_of(ours->first_term) ||
             (epoch_is_claimed(ours->first_term) && is_rival(newest.first_term, ours))))
            return true;
        if (!number_check(timeline, next.number, error) ||
            !claim_put(r, timeline, &next, &is_put, error))
            return false;
    }
    return true;
}

bool claim_confirm(struct repository *r, const struct timeline_id *timeline,
                   const struct claim *ours, bool *ret_is_preempted, struct error *error)
{
    struct timeline_record successor;
    bool has_one;
    if (!timelines_find_successor(r, timeline, &successor, &has_one, error))
        return false;
    *ret_is_preempted = has_one && is_rival(successor.first_term, ours);
    return *ret_is_preempted || claim_acquire(r, timeline, ours, error);
}
