#include "server/witness/registration.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "state/members/start_over.h"

struct name {
    char text[64];
};

static struct name name_of(uint64_t address_id)
{
    struct name name;
    snprintf(name.text, sizeof name.text, "witness/clusters/%016" PRIx64, address_id);
    return name;
}

bool witness_registration_put(struct repository *r, uint64_t address_id,
                              struct peer_history history, struct error *error)
{
    struct start_over_text flag = start_over_format(history.id, history.timeline);
    struct slice value = slice_of_text(strchr(flag.text, '=') + 1);
    return repository_put(r, name_of(address_id).text, REPOSITORY_REPLACE, value) ==
               REPOSITORY_OK ||
           repository_explain(r, error);
}

bool witness_registration_get(struct repository *r, uint64_t address_id,
                              struct peer_history *ret_history, struct error *error)
{
    struct name name = name_of(address_id);
    struct start_over_text value = { "" };
    struct start_over found = { 0 };
    struct repository_got got;
    enum repository_err err =
        repository_get(r, name.text, 0, (uint8_t *)value.text, sizeof value.text - 1, &got);
    if (err != REPOSITORY_OK && err != REPOSITORY_E_ABSENT)
        return repository_explain(r, error);
    if (err == REPOSITORY_OK && !start_over_parse(value.text, &found))
        return error_set(error, "%s is damaged; delete it if no member has data", name.text);
    *ret_history = (struct peer_history){ found.history, found.timeline };
    return true;
}
