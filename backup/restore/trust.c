#include "backup/restore/trust.h"

#include <stdlib.h>

#include "backup/format/keys.h"
#include "backup/format/timelines.h"

enum { ENDS_READ = 8 };

static bool timeline_find_signed(struct repository *r, const struct timeline_id *timeline,
                                 bool *ret_found, struct error *error)
{
    uint8_t bytes[CONTAINER_PREFIX_BYTES];
    struct repository_got got;
    enum repository_err err =
        repository_get(r, path_timeline_object(timeline).text, 0, bytes, sizeof bytes, &got);
    if (err != REPOSITORY_OK)
        return err == REPOSITORY_E_ABSENT || err == REPOSITORY_E_COLD ||
               repository_explain(r, error);
    *ret_found = container_is_signed(slice_of(bytes, got.size));
    return true;
}

/* Members never follow a signed timeline with an unsigned one, so the newest would do. Anyone can
 * plant newer ones, though, so the oldest are read too, and a logarithmic sample of the rest. */
static bool is_sampled(const struct timeline_dirs *dirs, size_t i)
{
    uint32_t number = timeline_number(&dirs->items[i]);
    return number <= ENDS_READ || (number & (number - 1)) == 0 || i + ENDS_READ >= dirs->count ||
           dirs->items[i + ENDS_READ].cluster_id != dirs->items[i].cluster_id;
}

bool trust_find_signed(struct repository *r, bool *ret_found, struct error *error)
{
    struct timeline_dirs dirs;
    bool ok = timelines_dirs_list(r, &dirs, error);
    *ret_found = false;
    for (size_t i = dirs.count; ok && i-- > 0 && !*ret_found;)
        ok = !is_sampled(&dirs, i) || timeline_find_signed(r, &dirs.items[i], ret_found, error);
    free(dirs.items);
    return ok;
}

bool trust_check(struct repository *r, struct error *error)
{
    const struct backup_keys *keys = repository_keys(r);
    if (keys_can_verify(keys))
        return true;
    bool is_signed = false;
    if (keys == NULL && !trust_find_signed(r, &is_signed, error))
        return false;
    if (keys != NULL)
        error_set(error, "the key file has no signer, so a forged backup would not be "
                         "detected: add the recovery key's line \"# holdfast1…\"");
    else if (is_signed)
        error_set(error, "the backup is signed, but there is no key to check its signatures: "
                         "pass the recovery key, or a file with its holdfast1… line, as "
                         "--keys (holdfastd: --backup-keys)");
    else
        return true;
    return error_because(error, CAUSE_NO_KEY);
}
