#include "backup/format/marker.h"

bool marker_put(struct repository *r, struct error *error)
{
    static const char text[] = "This is a Holdfast backup repository. Do not remove this file.\n";
    enum repository_err err = repository_create(r, MARKER_NAME, slice_of_text(text));
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS ||
           error_set(error, "%s", repository_error(r));
}

bool marker_find(struct repository *r, bool *ret_found, struct error *error)
{
    uint8_t byte;
    struct repository_got got;
    enum repository_err err = repository_get(r, MARKER_NAME, 0, &byte, sizeof byte, &got);
    *ret_found = err == REPOSITORY_OK;
    return *ret_found || err == REPOSITORY_E_ABSENT || error_set(error, "%s", repository_error(r));
}
