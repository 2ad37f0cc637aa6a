#include "backup/format/marker.h"

#include <stdio.h>

#include "backup/format/keys.h"

struct marker_name {
    char text[sizeof MARKER_NAME + KEYS_TEXT_BYTES];
};

static struct marker_name name_of(const struct signer *signer)
{
    struct marker_name name;
    char text[KEYS_TEXT_BYTES];
    signer_format(signer, text);
    snprintf(name.text, sizeof name.text, MARKER_NAME "-%s", text);
    return name;
}

static bool put(struct repository *r, const char *name, struct error *error)
{
    static const char text[] = "This is a Holdfast backup repository. Do not remove this file.\n";
    enum repository_err err = repository_create(r, name, slice_of_text(text));
    return err == REPOSITORY_OK || err == REPOSITORY_E_EXISTS || repository_explain(r, error);
}

static bool find(struct repository *r, const char *name, bool *ret_found, struct error *error)
{
    uint8_t byte;
    struct repository_got got;
    enum repository_err err = repository_get(r, name, 0, &byte, sizeof byte, &got);
    *ret_found = err == REPOSITORY_OK;
    return *ret_found || err == REPOSITORY_E_ABSENT || repository_explain(r, error);
}

bool marker_put(struct repository *r, struct error *error)
{
    return put(r, MARKER_NAME, error);
}

bool marker_find(struct repository *r, bool *ret_found, struct error *error)
{
    return find(r, MARKER_NAME, ret_found, error);
}

bool marker_put_signer(struct repository *r, const struct signer *signer, struct error *error)
{
    return put(r, name_of(signer).text, error);
}

bool marker_find_signer(struct repository *r, const struct signer *signer, bool *ret_found,
                        struct error *error)
{
    return find(r, name_of(signer).text, ret_found, error);
}
