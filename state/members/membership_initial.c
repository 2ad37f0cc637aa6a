/* Builds the initial membership from etcd's flags. The rules and error messages follow etcd
 * (client/pkg/types/urlsmap.go, server/config/config.go), for compatibility with existing
 * scripts. */
#include <ctype.h>
#include <openssl/sha.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/bytes.h"
#include "rpc/wire/addr.h"
#include "state/members/membership.h"

/* ---- IDs (etcd: server/etcdserver/api/membership) ---- */

static uint64_t id_of(struct slice bytes)
{
    uint8_t digest[SHA_DIGEST_LENGTH];
    ASSERT(SHA1(bytes.data, bytes.size, digest));
    uint64_t id = get_be64(digest);
    return id != 0 ? id : 1;
}

/* Returns 0 if out of memory. */
static uint64_t initial_member_id(const struct membership_urls *peer, const char *token)
{
    struct buffer text = buffer_growable(BUFFER_UNCAPPED);
    bool ok = true;
    for (uint32_t i = 0; i < peer->count; i++)
        ok = ok && buffer_add_text(&text, peer->urls[i]);
    ok = ok && buffer_add_text(&text, token);
    uint64_t id = ok ? id_of(slice_of(text.data, text.size)) : 0;
    buffer_done(&text);
    return id;
}

uint64_t membership_cluster_id(const struct membership *m)
{
    uint8_t ids[RAFT_MEMBERS_MAX * sizeof(uint64_t)];
    for (uint32_t i = 0; i < m->member_count; i++)
        put_be64(ids + i * sizeof(uint64_t), m->members[i].id);
    return id_of(slice_of(ids, m->member_count * sizeof(uint64_t)));
}

enum membership_err membership_copy_native(struct membership *to, const struct membership *from,
                                           const char *token)
{
    enum membership_err err = MEMBERSHIP_OK;
    for (uint32_t i = 0; i < from->member_count && err == MEMBERSHIP_OK; i++) {
        struct membership_member member = from->members[i];
        member.id = membership_member_id(&member.peer, token, 0);
        err = membership_put(to, &member);
    }
    return err;
}

/* ---- parsing ---- */

/* Removes the part before the next comma from *rest and returns it. */
static struct slice part_next(struct slice *rest)
{
    const uint8_t *comma = rest->size > 0 ? memchr(rest->data, ',', rest->size) : NULL;
    size_t size = comma ? (size_t)(comma - rest->data) : rest->size;
    struct slice part = slice_of(rest->data, size);
    size_t skip = comma ? size + 1 : size;
    *rest = slice_of(rest->data + skip, rest->size - skip);
    return part;
}

static enum membership_err text_copy(struct arena *a, struct slice text, const char **ret_text)
{
    char *copy = arena_alloc(a, text.size + 1);
    if (!copy)
        return MEMBERSHIP_E_NOMEM;
    slice_copy_text(copy, text);
    *ret_text = copy;
    return MEMBERSHIP_OK;
}

static enum membership_err url_push(struct membership_urls *urls, struct slice text,
                                    struct arena *a, struct error *error)
{
    text = slice_trim(text);
    int size = text.size < MEMBERSHIP_URL_BYTES_MAX ? (int)text.size : MEMBERSHIP_URL_BYTES_MAX;
    struct addr_url parsed;
    const char *reason = "too long";
    bool is_url = text.size <= MEMBERSHIP_URL_BYTES_MAX && addr_parse_url(text, &parsed, &reason);
    if (is_url && !addr_suits_peers(&parsed))
        reason = "peer URLs must use http://, https:// or unix://";
    if (!is_url || !addr_suits_peers(&parsed))
        return FAIL(error, MEMBERSHIP_E_TEXT, "invalid URL %.*s: %s", size, (const char *)text.data,
                    reason);
    if (urls->count == MEMBERSHIP_URLS_MAX)
        return FAIL(error, MEMBERSHIP_E_BOUNDS, "more than %d URLs for one member",
                    (int)MEMBERSHIP_URLS_MAX);
    /* The ID depends on the spelling, and etcd has the scheme in lower case. */
    char url[MEMBERSHIP_URL_BYTES_MAX + 1];
    slice_copy_text(url, text);
    for (char *c = url; *c != ':'; c++)
        *c = (char)tolower((unsigned char)*c);
    enum membership_err err = text_copy(a, slice_of_text(url), &urls->urls[urls->count]);
    if (err == MEMBERSHIP_OK)
        urls->count++;
    return err;
}

/* Members being parsed, before they have IDs. */
struct draft {
    struct arena texts;
    uint32_t count;
    struct membership_member members[RAFT_MEMBERS_MAX];
};

static enum membership_err draft_member(struct draft *d, struct slice name,
                                        struct membership_member **ret_member, struct error *error)
{
    for (uint32_t i = 0; i < d->count; i++) {
        if (slice_equal(slice_of_text(d->members[i].name), name)) {
            *ret_member = &d->members[i];
            return MEMBERSHIP_OK;
        }
    }
    if (name.size == 0)
        return FAIL(error, MEMBERSHIP_E_TEXT, "empty member name in the initial cluster");
    if (name.size > MEMBERSHIP_NAME_BYTES_MAX)
        return FAIL(error, MEMBERSHIP_E_BOUNDS, "member name %.*s... is longer than %d bytes", 32,
                    (const char *)name.data, (int)MEMBERSHIP_NAME_BYTES_MAX);
    if (d->count == RAFT_MEMBERS_MAX)
        return FAIL(error, MEMBERSHIP_E_BOUNDS, "more than %d members in the initial cluster",
                    (int)RAFT_MEMBERS_MAX);
    struct membership_member *member = &d->members[d->count];
    *member = (struct membership_member){ .roles = RAFT_VOTER };
    enum membership_err err = text_copy(&d->texts, name, &member->name);
    if (err != MEMBERSHIP_OK)
        return err;
    d->count++;
    *ret_member = member;
    return MEMBERSHIP_OK;
}

/* Parses one "name=url". */
static enum membership_err draft_pair(struct draft *d, struct slice pair, struct error *error)
{
    const uint8_t *equals = memchr(pair.data, '=', pair.size);
    size_t name_size = equals ? (size_t)(equals - pair.data) : pair.size;
    struct slice url = { 0 };
    if (equals)
        url = slice_of(equals + 1, pair.size - name_size - 1);
    if (slice_trim(url).size == 0)
        return FAIL(
            error, MEMBERSHIP_E_TEXT, "empty URL given for \"%.*s\"",
            (int)(name_size < MEMBERSHIP_NAME_BYTES_MAX ? name_size : MEMBERSHIP_NAME_BYTES_MAX),
            (const char *)pair.data);
    struct membership_member *member = NULL;
    struct slice name = slice_trim(slice_of(pair.data, name_size));
    enum membership_err err = draft_member(d, name, &member, error);
    return err == MEMBERSHIP_OK ? url_push(&member->peer, url, &d->texts, error) : err;
}

static enum membership_err draft_read(struct draft *d, const char *text, struct error *error)
{
    struct slice rest = slice_of_text(text);
    while (rest.size > 0) {
        struct slice pair = slice_trim(part_next(&rest));
        if (pair.size == 0)
            continue;
        enum membership_err err = draft_pair(d, pair, error);
        if (err != MEMBERSHIP_OK)
            return err;
    }
    if (d->count == 0)
        return FAIL(error, MEMBERSHIP_E_TEXT, "initial cluster unset");
    return MEMBERSHIP_OK;
}

static bool url_is_duplicate(const struct draft *d, uint32_t member_i, uint32_t url_i)
{
    const char *url = d->members[member_i].peer.urls[url_i];
    for (uint32_t i = 0; i <= member_i; i++) {
        uint32_t count = i == member_i ? url_i : d->members[i].peer.count;
        for (uint32_t k = 0; k < count; k++) {
            if (strcmp(d->members[i].peer.urls[k], url) == 0)
                return true;
        }
    }
    return false;
}

/* Rejects duplicate URLs, which are a typo and could give two members the same ID. */
static enum membership_err draft_check(const struct draft *d, const char *text, struct error *error)
{
    for (uint32_t i = 0; i < d->count; i++) {
        for (uint32_t k = 0; k < d->members[i].peer.count; k++) {
            if (url_is_duplicate(d, i, k))
                return FAIL(error, MEMBERSHIP_E_TEXT, "initial cluster %s has duplicate url", text);
        }
    }
    return MEMBERSHIP_OK;
}

static enum membership_err draft_finish(struct draft *d, struct membership *result,
                                        const char *token, struct error *error)
{
    for (uint32_t i = 0; i < d->count; i++) {
        struct membership_member *member = &d->members[i];
        qsort(member->peer.urls, member->peer.count, sizeof member->peer.urls[0],
              text_pointer_compare);
        member->id = initial_member_id(&member->peer, token);
        if (member->id == 0)
            return MEMBERSHIP_E_NOMEM;
        if (membership_by_id(result, member->id))
            return FAIL(error, MEMBERSHIP_E_TEXT, "member exists with identical ID %llx",
                        (unsigned long long)member->id);
        enum membership_err err = membership_put(result, member);
        if (err != MEMBERSHIP_OK)
            return err;
    }
    return MEMBERSHIP_OK;
}

enum membership_err membership_parse_initial(struct membership *m, const char *text,
                                             const char *token, struct error *error)
{
    struct draft d = { 0 };
    struct membership result;
    arena_init(&d.texts, m->texts.bytes_max);
    membership_init(&result);
    error_clear(error);
    enum membership_err err = draft_read(&d, text, error);
    if (err == MEMBERSHIP_OK)
        err = draft_check(&d, text, error);
    if (err == MEMBERSHIP_OK)
        err = draft_finish(&d, &result, token, error);
    if (err == MEMBERSHIP_OK) {
        membership_done(m);
        *m = result;
        membership_init(&result);
    } else if (!error_is_set(error)) {
        err = FAIL(error, err, "%s", membership_strerror(err));
    }
    membership_done(&result);
    arena_done(&d.texts);
    return err;
}

/* ---- checking this member's own flags ---- */

static bool url_resolves(const char *text, bool *ret_tls, char ret_addr[ADDR_TEXT_BYTES_MAX])
{
    struct addr_url url;
    struct io_addr addr;
    const char *reason = NULL;
    if (!addr_parse_url(slice_of_text(text), &url, &reason) || addr_resolve(&url, &addr) != 0)
        return false;
    *ret_tls = url.tls;
    addr_format(&addr, ret_addr);
    return true;
}

bool membership_url_is_same(const char *a, const char *b)
{
    if (strcmp(a, b) == 0)
        return true;
    bool a_tls = false;
    bool b_tls = false;
    char a_addr[ADDR_TEXT_BYTES_MAX];
    char b_addr[ADDR_TEXT_BYTES_MAX];
    return url_resolves(a, &a_tls, a_addr) && url_resolves(b, &b_tls, b_addr) && a_tls == b_tls &&
           strcmp(a_addr, b_addr) == 0;
}

/* Returns the first of `urls` that has no equivalent in `in`, or NULL. */
static const char *url_missing(const struct membership_urls *urls, const struct membership_urls *in)
{
    for (uint32_t i = 0; i < urls->count; i++) {
        bool found = false;
        for (uint32_t k = 0; k < in->count && !found; k++)
            found = strcmp(urls->urls[i], in->urls[k]) == 0;
        for (uint32_t k = 0; k < in->count && !found; k++)
            found = membership_url_is_same(urls->urls[i], in->urls[k]);
        if (!found)
            return urls->urls[i];
    }
    return NULL;
}

static enum membership_err own_compare(const struct membership_member *own,
                                       const struct membership_urls *advertised,
                                       const char *advertise_peer_urls, struct error *error)
{
    const char *missing = url_missing(&own->peer, advertised);
    if (missing)
        return FAIL(error, MEMBERSHIP_E_MISMATCH,
                    "--initial-cluster has %.200s=%s but missing from "
                    "--initial-advertise-peer-urls=%s",
                    own->name, missing, advertise_peer_urls);
    missing = url_missing(advertised, &own->peer);
    if (missing)
        return FAIL(error, MEMBERSHIP_E_MISMATCH,
                    "--initial-advertise-peer-urls has %s but missing from "
                    "--initial-cluster=%s=%s",
                    missing, own->name, own->peer.urls[0]);
    return MEMBERSHIP_OK;
}

enum membership_err membership_check_own(const struct membership *m, const char *name,
                                         const char *advertise_peer_urls, struct error *error)
{
    error_clear(error);
    const struct membership_member *own = membership_by_name(m, name);
    if (!own)
        return FAIL(error, MEMBERSHIP_E_MISMATCH,
                    "couldn't find local name \"%.200s\" in the initial cluster configuration",
                    name);
    struct arena a;
    arena_init(&a, m->texts.bytes_max);
    struct membership_urls advertised = { 0 };
    struct slice rest = slice_of_text(advertise_peer_urls);
    enum membership_err err = MEMBERSHIP_OK;
    while (rest.size > 0 && err == MEMBERSHIP_OK)
        err = url_push(&advertised, part_next(&rest), &a, error);
    if (err == MEMBERSHIP_OK)
        err = own_compare(own, &advertised, advertise_peer_urls, error);
    else if (!error_is_set(error))
        err = FAIL(error, err, "%s", membership_strerror(err));
    arena_done(&a);
    return err;
}
