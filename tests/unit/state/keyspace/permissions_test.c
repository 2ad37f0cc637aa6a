#include "state/keyspace/permissions.h"

#include <criterion/criterion.h>

#define READ      AUTHPB__PERMISSION__TYPE__READ
#define WRITE     AUTHPB__PERMISSION__TYPE__WRITE
#define READWRITE AUTHPB__PERMISSION__TYPE__READWRITE

enum { PERMISSIONS_MAX = 4 };

struct given {
    Authpb__Permission__Type type;
    const char *key;
    const char *end; /* NULL: a single key; "": open-ended */
};

static ProtobufCBinaryData pb(const char *text)
{
    static uint8_t open_end[] = { 0 };
    if (!text)
        return (ProtobufCBinaryData){ 0 };
    return text[0] ? (ProtobufCBinaryData){ strlen(text), (uint8_t *)(uintptr_t)text }
                   : (ProtobufCBinaryData){ 1, open_end };
}

static struct permissions *make(const struct given *given)
{
    Authpb__Permission grants[PERMISSIONS_MAX];
    Authpb__Permission *pointers[PERMISSIONS_MAX];
    Authpb__Role role = AUTHPB__ROLE__INIT;
    role.keypermission = pointers;
    for (; role.n_keypermission < PERMISSIONS_MAX && given[role.n_keypermission].key;
         role.n_keypermission++) {
        size_t i = role.n_keypermission;
        grants[i] = (Authpb__Permission)AUTHPB__PERMISSION__INIT;
        grants[i].permtype = given[i].type;
        grants[i].key = pb(given[i].key);
        grants[i].range_end = pb(given[i].end);
        pointers[i] = &grants[i];
    }
    struct permissions *p = permissions_of_role(&role);
    cr_assert(p);
    return p;
}

/* Each row gives two roles of one user, and whether together they allow a request. */
static const struct {
    const char *rule;
    struct given first[PERMISSIONS_MAX];
    struct given second[PERMISSIONS_MAX];
    enum permission_kind kind;
    const char *key;
    const char *end;
    bool is_allowed;
} rows[] = {
    { "no permissions allow nothing", { { 0 } }, { { 0 } }, PERMISSION_READ, "a", NULL, false },
    { "the key itself", { { READ, "a", NULL } }, { { 0 } }, PERMISSION_READ, "a", NULL, true },
    { "read does not imply write",
      { { READ, "a", NULL } },
      { { 0 } },
      PERMISSION_WRITE,
      "a",
      NULL,
      false },
    { "write does not imply read",
      { { WRITE, "a", NULL } },
      { { 0 } },
      PERMISSION_READ,
      "a",
      NULL,
      false },
    { "both", { { READWRITE, "a", NULL } }, { { 0 } }, PERMISSION_WRITE, "a", NULL, true },
    { "a key is not a prefix",
      { { READ, "a", NULL } },
      { { 0 } },
      PERMISSION_READ,
      "aa",
      NULL,
      false },
    { "a key does not cover the open range from it",
      { { READ, "a", NULL } },
      { { 0 } },
      PERMISSION_READ,
      "a",
      "",
      false },
    { "a key does not cover a range that starts at it",
      { { READ, "a", NULL } },
      { { 0 } },
      PERMISSION_READ,
      "a",
      "b",
      false },
    { "a range includes its first key",
      { { READ, "b", "d" } },
      { { 0 } },
      PERMISSION_READ,
      "b",
      NULL,
      true },
    { "a range excludes its end",
      { { READ, "b", "d" } },
      { { 0 } },
      PERMISSION_READ,
      "d",
      NULL,
      false },
    { "a range excludes earlier keys",
      { { READ, "b", "d" } },
      { { 0 } },
      PERMISSION_READ,
      "a",
      NULL,
      false },
    { "a range covers itself", { { READ, "b", "d" } }, { { 0 } }, PERMISSION_READ, "b", "d", true },
    { "one key too many", { { READ, "b", "d" } }, { { 0 } }, PERMISSION_READ, "b", "da", false },
    { "an open range has no end",
      { { READ, "b", "" } },
      { { 0 } },
      PERMISSION_READ,
      "c",
      "",
      true },
    { "a closed range has an end",
      { { READ, "b", "z" } },
      { { 0 } },
      PERMISSION_READ,
      "c",
      "",
      false },
    { "adjacent ranges",
      { { READ, "c", "e" }, { READ, "a", "c" } },
      { { 0 } },
      PERMISSION_READ,
      "a",
      "e",
      true },
    { "ranges with a gap",
      { { READ, "c1", "e" }, { READ, "a", "c" } },
      { { 0 } },
      PERMISSION_READ,
      "a",
      "e",
      false },
    { "nested ranges",
      { { READ, "a", "z" }, { READ, "b", "c" } },
      { { 0 } },
      PERMISSION_READ,
      "b",
      "y",
      true },
    { "an open range absorbs later ones",
      { { READ, "a", "" }, { READ, "b", "c" } },
      { { 0 } },
      PERMISSION_READ,
      "x",
      "",
      true },
    { "two roles with adjacent ranges",
      { { READ, "a", "c" }, { READ, "e", "g" } },
      { { READ, "c", "e" } },
      PERMISSION_READ,
      "a",
      "g",
      true },
    { "two roles with a gap",
      { { READ, "a", "c" } },
      { { READ, "d", "g" } },
      PERMISSION_READ,
      "a",
      "g",
      false },
    { "two roles that cover an open range",
      { { READ, "a", "c" } },
      { { READ, "b", "" } },
      PERMISSION_READ,
      "a",
      "",
      true },
    { "an empty range needs its first key",
      { { READ, "a", "c" } },
      { { 0 } },
      PERMISSION_READ,
      "b",
      "a",
      true },
    { "an empty range whose first key is not permitted",
      { { READ, "a", "c" } },
      { { 0 } },
      PERMISSION_READ,
      "d",
      "a",
      false },
    { "a permission with an empty range",
      { { READ, "c", "a" } },
      { { 0 } },
      PERMISSION_READ,
      "c",
      NULL,
      false },
};

Test(permissions, a_user_has_the_union_of_its_roles)
{
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct permissions *sets[] = { make(rows[i].first), make(rows[i].second) };
        struct key_range range = key_range_of(pb(rows[i].key), pb(rows[i].end));
        struct permissions *both = permissions_union(sets, 2);
        permissions_unref(sets[0]);
        permissions_unref(sets[1]);
        cr_expect_eq(permissions_allow(both, rows[i].kind, &range), rows[i].is_allowed, "%s",
                     rows[i].rule);
        permissions_unref(both);
    }
}
