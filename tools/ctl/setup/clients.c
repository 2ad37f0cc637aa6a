#include "tools/ctl/setup/clients.h"

#include <inttypes.h>

#include "base/byte_size.h"
#include "base/escape.h"
#include "base/number.h"
#include "tools/ctl/setup/document.h"

#define EXAMPLE "app: {prefixes: [app/], access: readwrite}"

constexpr size_t PREFIX_BYTES_MAX = 256;   /* of a quota */
constexpr uint64_t QUOTA_BYTES_MIN = 1024; /* a smaller number lacks its unit */

const char *const clients_access_names[ACCESS_UNSET] = { "read", "write", "readwrite" };

const struct application *clients_find(const struct application *list, const char *name)
{
    while (list && !str_equal(list->name, name))
        list = list->next;
    return list;
}

const struct grant *clients_find_quota(const struct application *list, const char *prefix)
{
    for (; list; list = list->next)
        for (const struct grant *g = list->grants; g; g = g->next)
            if ((g->bytes_max > 0 || g->keys_max > 0) && str_equal(g->prefix, prefix))
                return g;
    return nullptr;
}

const char *clients_quota_text(uint64_t bytes_max, uint64_t keys_max)
{
    char size[NUMBER_SIZE_TEXT_BYTES];
    number_format_size(size, bytes_max);
    const char *text = bytes_max > 0 ? str_format("%s", size) : "";
    if (keys_max > 0)
        text = str_join(text, " and ", str_format("%" PRIu64 " keys", keys_max));
    return text[0] != '\0' ? text : "none";
}

/* ---- parsing ---- */

struct entry {
    struct grant *grants;
    struct grant shared; /* what the entry says about all of its prefixes */
};

static bool access_read(struct document *doc, const yaml_node_t *node, enum access *ret_access)
{
    const char *text = document_scalar(doc, node);
    for (enum access access = 0; text && access < ACCESS_UNSET; access++)
        if (str_equal(text, clients_access_names[access])) {
            *ret_access = access;
            return true;
        }
    return error_set(doc->error, "the access must be read, write or readwrite");
}

/* `access` may be nullptr. */
static bool prefix_read(struct document *doc, const char *prefix, const yaml_node_t *access,
                        void *owner)
{
    struct grant **link = owner;
    if (prefix[0] == '\0' || strlen(prefix) > PREFIX_BYTES_MAX)
        return error_set(doc->error, "a prefix must have 1 to %zu bytes", PREFIX_BYTES_MAX);
    if (prefix[strlen(prefix) - 1] == '*')
        return error_set(doc->error, "a prefix has no wildcards; remove the * from \"%s\"",
                         TERMINAL_TEXT(prefix));
    if (strstr(prefix, ", ") || strstr(prefix, "/,"))
        return error_set(doc->error, "write several prefixes as a list: [%s]",
                         TERMINAL_TEXT(prefix));
    for (; *link; link = &(*link)->next)
        if (str_equal((*link)->prefix, prefix))
            return error_set(doc->error, "the prefix %s appears twice", TERMINAL_TEXT(prefix));
    *link = str_alloc(sizeof **link);
    **link = (struct grant){ .prefix = prefix, .access = ACCESS_UNSET };
    return access == nullptr || access_read(doc, access, &(*link)->access);
}

static bool prefixes_read(struct document *doc, const yaml_node_t *node, struct grant **grants)
{
    const yaml_node_t *item;
    for (ptrdiff_t i = 0; (item = document_item(doc, node, i)) != nullptr; i++) {
        const char *prefix = item->type == YAML_MAPPING_NODE ? nullptr : document_scalar(doc, item);
        if (!(prefix ? prefix_read(doc, prefix, nullptr, grants)
                     : document_mapping(doc, item, "app/: read", prefix_read, grants)))
            return false;
    }
    return true;
}

static bool limit_read(struct document *doc, const char *key, const yaml_node_t *value, void *owner)
{
    struct grant *g = owner;
    const char *text = document_scalar(doc, value), *why;
    if (str_equal(key, "keys"))
        return (text && number_parse_uint(text, 10, &g->keys_max, &why) && g->keys_max > 0) ||
               error_set(doc->error, "expected a positive number of keys, such as 100000");
    if (!str_equal(key, "bytes"))
        return error_set(doc->error, "unknown key \"%.60s\": a quota has bytes and keys",
                         TERMINAL_TEXT(key));
    return (text && byte_size_parse(text, &g->bytes_max) && g->bytes_max >= QUOTA_BYTES_MIN) ||
           error_set(doc->error, "a quota must be at least 1KiB, as " BYTE_SIZE_SYNTAX);
}

static bool attribute_read(struct document *doc, const char *key, const yaml_node_t *value,
                           void *owner)
{
    struct entry *e = owner;
    if (str_equal(key, "prefixes"))
        return prefixes_read(doc, value, &e->grants);
    if (str_equal(key, "access"))
        return access_read(doc, value, &e->shared.access);
    if (!str_equal(key, "quota"))
        return error_set(doc->error,
                         "unknown key \"%.60s\": a client has prefixes, access and quota",
                         TERMINAL_TEXT(key));
    return value->type == YAML_MAPPING_NODE
               ? document_mapping(doc, value, "bytes: 1GiB", limit_read, &e->shared)
               : limit_read(doc, "bytes", value, &e->shared);
}

/* The quota applies to each prefix that the client may write. */
static bool grants_complete(struct document *doc, const struct entry *e,
                            const struct application *others)
{
    bool has_quota = e->shared.bytes_max > 0 || e->shared.keys_max > 0, writes = false;
    for (struct grant *g = e->grants; g; g = g->next) {
        g->access = g->access == ACCESS_UNSET ? e->shared.access : g->access;
        if (g->access == ACCESS_UNSET)
            return error_set(doc->error, "add \"access: read\", write or readwrite");
        if (g->access == ACCESS_READ || !has_quota)
            continue;
        const struct grant *other = clients_find_quota(others, g->prefix);
        writes = true;
        g->bytes_max = e->shared.bytes_max;
        g->keys_max = e->shared.keys_max;
        if (other && (other->bytes_max != g->bytes_max || other->keys_max != g->keys_max))
            return error_set(doc->error, "an earlier client gives %s another quota; keep only one",
                             TERMINAL_TEXT(g->prefix));
    }
    if (e->grants == nullptr && (has_quota || e->shared.access != ACCESS_UNSET))
        return error_set(doc->error, "add its prefixes, as in \"" EXAMPLE "\"");
    return writes || !has_quota ||
           error_set(doc->error, "a quota needs a prefix that the client may write");
}

bool clients_read(struct document *doc, const char *name, const yaml_node_t *value,
                  struct application **list)
{
    struct entry e = { .shared.access = ACCESS_UNSET };
    size_t line = doc->line;
    if (!document_mapping(doc, value, EXAMPLE, attribute_read, &e))
        return false;
    doc->line = line;
    if (!grants_complete(doc, &e, *list))
        return error_wrap(doc->error, "%s", name);
    if (e.grants == nullptr)
        return true;
    while (*list)
        list = &(*list)->next;
    *list = str_alloc(sizeof **list);
    **list = (struct application){ .name = name, .grants = e.grants };
    return true;
}
