#include "tools/ctl/undelete/selection.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/buffer.h"
#include "client/methods.h"
#include "tools/ctl/cli/pager.h"
#include "tools/ctl/cli/text.h"

#define DEFINITIONS "apiextensions.k8s.io/customresourcedefinitions"
#define SERVICES    "services/specs"
#define TEXT(slice) (int)(slice).size, (const char *)(slice).data

enum {
    OWNER_DEPTH_MAX = 16, /* real chains have 3 or 4 links; this also ends a cycle */
    /* The owners of an encrypted object are unknown, and a token is deleted if its service account
     * is missing, so both follow everything else. */
    RANK_SECRET = 1000,
    RANK_POD = 2000, /* starts at once, so its network policies and volumes must be there */
    RANK_NAMESPACE = 1 << 30,
    SERVICE_PAGE_KEYS = 500, /* as in kubectl's lists */
    NAME_BYTES = 256,        /* names have at most 253 */
    KEY_TEXT_BYTES = 700, /* a real key fits, and leaves space for the rest of an error message */
};

static bool is_resource(const struct candidate *c, const char *resource)
{
    return slice_is_text(c->place.resource, resource);
}

static bool out_of_memory(struct ctl_error *ret_error)
{
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "out of memory: the namespace and the cluster-scoped objects may take %d MiB; "
                    "restore each resource with --prefix",
                    SELECTION_BYTES_MAX >> 20);
}

/* ---- the objects at the recovery target ---- */

static bool place_parse(const struct selection *s, struct slice key, struct object_key *ret_place)
{
    return object_key_parse(slice_of(key.data + s->root.size, key.size - s->root.size), ret_place);
}

static bool candidates_scan(struct selection *s, struct kv_cursor *cursor,
                            struct ctl_error *ret_error)
{
    struct kv_record record;
    enum kv_err err;
    for (bool found; (err = kv_cursor_next(cursor, &record, &found)) == KV_OK;) {
        struct candidate c = { .has_lease = found && record.lease != 0 };
        if (!found || !slice_has_prefix(record.key, s->root))
            return true;
        if (!place_parse(s, record.key, &c.place) ||
            (c.place.namespace.size > 0 && !slice_equal(c.place.namespace, s->namespace_name)))
            continue;
        if ((err = kv_cursor_value(cursor, &s->arena, &record)) != KV_OK)
            break;
        if (!arena_copy(&s->arena, record.key, &c.key) ||
            !arena_copy(&s->arena, record.value, &c.value) ||
            !ARRAY_RESERVE(s->candidates, s->capacity, s->count + 1))
            return out_of_memory(ret_error);
        IGNORE(place_parse(s, c.key, &c.place), "a copy of the key that was just parsed");
        c.object = object_read(c.value);
        s->candidates[s->count++] = c;
    }
    return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state: %s",
                    kv_strerror(err));
}

static int name_compare(const void *a, const void *b)
{
    const struct candidate *x = a, *y = b;
    int order = slice_compare(x->place.name, y->place.name);
    return order != 0 ? order : slice_compare(x->key, y->key);
}

static bool candidates_load(struct selection *s, struct kv_view *view, struct ctl_error *ret_error)
{
    const struct kv_range range = { .start = s->root,
                                    .end_is_open = true,
                                    .revision = s->revision };
    struct kv_cursor *cursor;
    if (kv_cursor_open(view, &range, &s->arena, &cursor) != KV_OK)
        return ctl_fail(ret_error, CTL_EXIT_ERROR, "cannot read the replayed state");
    bool ok = candidates_scan(s, cursor, ret_error);
    kv_cursor_close(cursor);
    if (s->count > 1)
        qsort(s->candidates, s->count, sizeof *s->candidates, name_compare);
    for (struct candidate *c = s->candidates; c < s->candidates + s->count; c++) {
        s->namespace = slice_equal(c->key, s->namespace_key) ? c : s->namespace;
        s->subject = slice_equal(c->key, s->subject_key) ? c : s->subject;
    }
    if (!ok || (s->namespace && s->subject && !s->subject->object.is_terminating))
        return ok;
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "%.*s %s at revision %" PRId64
                    "; check the name and --kubernetes-prefix, or choose another recovery target",
                    TEXT(s->namespace ? s->subject_key : s->namespace_key),
                    s->namespace && s->subject ? "was already being deleted" : "did not exist",
                    s->revision);
}

/* Returns the last revision before the namespace's deletion began, or 0 if that is compacted. */
static int64_t intact_revision_find(struct selection *s, struct kv_view *view)
{
    struct kv_record record;
    bool found;
    for (int64_t revision = s->revision; revision > 0; revision = record.mod.main - 1) {
        if (kv_view_get(view, s->namespace_key, revision, true, &s->arena, &record, &found) !=
                KV_OK ||
            !found)
            break;
        if (!object_read(record.value).is_terminating)
            return revision;
    }
    return 0;
}

/* Kubernetes empties a namespace in no particular order, so dependents may already be gone. */
static bool teardown_check(struct selection *s, struct kv_view *view, struct ctl_error *ret_error)
{
    if (!s->namespace->object.is_terminating)
        return true;
    int64_t intact = intact_revision_find(s, view);
    char advice[64] = "find its start with `holdfastctl history`";
    if (intact > 0)
        snprintf(advice, sizeof advice, "pass --revision %" PRId64, intact);
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "%.*s was being deleted at revision %" PRId64
                    ", so the object's dependents may be missing; to restore from before that "
                    "deletion, %s",
                    TEXT(s->namespace_key), s->revision, advice);
}

/* Returns the next candidate of this name after `previous`, or the first if that is NULL. */
static struct candidate *named_next(const struct selection *s, struct slice name,
                                    const struct candidate *previous)
{
    size_t low = previous != NULL ? (size_t)(previous - s->candidates) + 1 : 0;
    for (size_t high = previous != NULL ? low : s->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (slice_compare(s->candidates[middle].place.name, name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    bool found = low < s->count && slice_equal(s->candidates[low].place.name, name);
    return found ? &s->candidates[low] : NULL;
}

static struct candidate *candidate_find(const struct selection *s, const char *resource,
                                        struct slice name)
{
    struct candidate *c = named_next(s, name, NULL);
    while (c != NULL && !is_resource(c, resource))
        c = named_next(s, name, c);
    return c;
}

/* Returns the CustomResourceDefinition of "example.com/widgets", which is "widgets.example.com". */
static struct candidate *definition_find(const struct selection *s, struct slice resource)
{
    const uint8_t *slash = memchr(resource.data, '/', resource.size);
    char storage[NAME_BYTES];
    struct buffer name = buffer_text(storage, sizeof storage);
    if (slash == NULL)
        return NULL;
    struct slice group = slice_of(resource.data, (size_t)(slash - resource.data));
    buffer_add(&name, slice_of(slash + 1, resource.size - group.size - 1));
    buffer_add_text(&name, ".");
    buffer_add(&name, group);
    return candidate_find(s, DEFINITIONS, buffer_slice(&name));
}

/* ---- dependencies ---- */

struct linking {
    struct selection *selection;
    struct candidate *dependent;
    bool is_full;
};

static void dependency_add(struct linking *l, struct candidate *dependent, struct candidate *owner)
{
    struct selection *s = l->selection;
    l->is_full |= !ARRAY_RESERVE(s->dependencies, s->dependency_capacity, s->dependency_count + 1);
    if (!l->is_full)
        s->dependencies[s->dependency_count++] = (struct dependency){ dependent, owner };
}

/* If no readable object has the UID, the owner may be an unreadable one of the same name. */
static void on_owner(void *context, struct slice name, struct slice uid)
{
    struct linking *l = context;
    struct candidate *owner = NULL;
    for (struct candidate *c = NULL; (c = named_next(l->selection, name, c)) != NULL;) {
        if (c->place.namespace.size > 0 && l->dependent->place.namespace.size == 0)
            continue; /* Kubernetes does not resolve such a reference */
        if (c->object.format == OBJECT_READABLE ? slice_equal(c->object.uid, uid) : owner == NULL)
            owner = c;
    }
    if (owner == NULL)
        return;
    l->dependent->has_known_owner = true;
    dependency_add(l, l->dependent, owner);
}

static bool dependencies_find(struct selection *s, struct ctl_error *ret_error)
{
    struct linking l = { .selection = s };
    for (struct candidate *c = s->candidates; c < s->candidates + s->count; c++) {
        l.dependent = c;
        if (c->object.has_owner)
            object_owners(c->value, on_owner, &l);
        if (!is_resource(c, "persistentvolumeclaims"))
            continue;
        struct candidate *volume = candidate_find(s, "persistentvolumes", c->object.volume_name);
        if (volume != NULL && (volume->object.format != OBJECT_READABLE ||
                               slice_equal(volume->object.claim_uid, c->object.uid))) {
            volume->claim = c;
            dependency_add(&l, volume, c);
        }
    }
    return !l.is_full || out_of_memory(ret_error);
}

/* Selects the candidates, and ranks each after its owners. */
static void candidates_select(struct selection *s)
{
    for (struct candidate *c = s->candidates; c < s->candidates + s->count; c++) {
        c->is_selected =
            c == s->subject || (s->subject == s->namespace && c->place.namespace.size > 0);
        if (is_resource(c, "secrets") || c->object.format == OBJECT_ENCRYPTED)
            c->rank = RANK_SECRET;
        else if (is_resource(c, "pods"))
            c->rank = RANK_POD;
    }
    s->namespace->rank = RANK_NAMESPACE;
    bool has_grown = false;
    for (unsigned pass = 0; pass < OWNER_DEPTH_MAX || has_grown; pass++) {
        has_grown = false;
        for (size_t i = 0; i < s->dependency_count; i++) {
            const struct dependency *d = &s->dependencies[i];
            if (!d->owner->is_selected)
                continue;
            has_grown |= !d->dependent->is_selected;
            d->dependent->is_selected = true;
            if (d->dependent->rank <= d->owner->rank)
                d->dependent->rank = d->owner->rank + 1;
        }
    }
}

/* ---- the running cluster ---- */

/* A claimRef without a UID reserves the volume for whichever claim has that name. */
static bool is_rebound(const struct object *volume, const struct object *live)
{
    if (live->claim_uid.size > 0)
        return !slice_equal(live->claim_uid, volume->claim_uid);
    return live->claim_name.size > 0 &&
           !(slice_equal(live->claim_name, volume->claim_name) &&
             slice_equal(live->claim_namespace, volume->claim_namespace));
}

/* Reads the candidate's key from the cluster, once, and sets the verdict if it exists. */
static bool live_read(struct selection *s, struct candidate *c, struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    if (c->is_read)
        return true;
    request.key = pb_of_slice(c->key);
    const Etcdserverpb__RangeResponse *response =
        ctl_ask(s->client, &client_kv_range, &request.base, &arena, ret_error);
    if (!response)
        return false;
    c->is_read = true;
    if (response->n_kvs > 0) {
        struct object live = object_read(slice_of_pb(response->kvs[0]->value));
        c->live_revision = response->kvs[0]->mod_revision;
        c->is_live_terminating = live.is_terminating;
        c->is_live_unreadable = live.format != OBJECT_READABLE;
        c->is_live_rebound = is_resource(c, "persistentvolumes") && is_rebound(&c->object, &live);
        c->is_live_identical = slice_equal(slice_of_pb(response->kvs[0]->value), c->value);
        bool is_other =
            live.uid.size > 0 && c->object.uid.size > 0 && !slice_equal(live.uid, c->object.uid);
        c->verdict = is_other              ? VERDICT_REPLACED
                     : live.is_terminating ? VERDICT_LIVE_TERMINATING
                                           : VERDICT_EXISTS;
    }
    return true;
}

static bool unreadable_fail(const struct candidate *c, struct ctl_error *ret_error)
{
    char key[KEY_TEXT_BYTES] = "";
    FILE *text = fmemopen(key, sizeof key - 1, "w");
    if (text == NULL)
        return out_of_memory(ret_error);
    text_print_safe(text, c->key);
    IGNORE(fclose(text), "a key that does not fit is cut");
    return ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "%s is encrypted by the API server or in an unknown format, so it cannot be "
                    "restored safely; nothing was changed. Use --prefix and --revision to restore "
                    "keys without interpreting them",
                    key);
}

/* The namespace controller would delete whatever is restored into a terminating namespace. */
static bool subject_check(struct selection *s, struct ctl_error *ret_error)
{
    if (!live_read(s, s->namespace, ret_error) || !live_read(s, s->subject, ret_error))
        return false;
    if (s->namespace->is_live_unreadable)
        return unreadable_fail(s->namespace, ret_error);
    const struct candidate *c = s->namespace->is_live_terminating ? s->namespace : s->subject;
    if (c->is_live_terminating)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "%.*s is still being deleted; wait until it is gone, or remove the "
                        "finalizers that block it, and run the command again",
                        TEXT(c->key));
    if (s->subject != s->namespace && s->namespace->live_revision == 0)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "namespace %.*s does not exist; omit --kubernetes-object to restore all of "
                        "it, or create it and pass --revision %" PRId64,
                        TEXT(s->namespace_name), s->revision);
    return true;
}

/* ---- the addresses of Services ---- */

/* A cluster IP or node port of a Service that is to be restored. */
struct address {
    struct slice text;
    struct candidate *service;
};

struct addresses {
    struct selection *selection;
    struct address *wanted;
    size_t count;
    size_t capacity;
    struct candidate *service; /* being visited by on_wanted_address */
    struct slice holder;       /* being visited by on_live_address */
    bool is_full;
};

static void on_wanted_address(void *context, struct slice text)
{
    struct addresses *a = context;
    a->is_full |= !ARRAY_RESERVE(a->wanted, a->capacity, a->count + 1) ||
                  !arena_copy(&a->selection->arena, text, &text);
    if (!a->is_full)
        a->wanted[a->count++] = (struct address){ text, a->service };
}

static void on_live_address(void *context, struct slice text)
{
    struct addresses *a = context;
    for (size_t i = 0; i < a->count; i++) {
        struct candidate *c = a->wanted[i].service;
        if (c->verdict != VERDICT_RESTORE || !slice_equal(a->wanted[i].text, text))
            continue;
        c->verdict = VERDICT_ADDRESS_TAKEN;
        c->taken_address = a->wanted[i].text;
        a->is_full |= !arena_copy(&a->selection->arena, a->holder, &c->taken_by);
    }
}

/* Returns the concatenation, which is in the arena, or an empty slice if that is full. */
static struct slice key_join(struct selection *s, struct slice head, struct slice tail)
{
    uint8_t *key = arena_alloc(&s->arena, head.size + tail.size);
    if (key == NULL)
        return slice_of(NULL, 0);
    memcpy(key, head.data, head.size);
    memcpy(key + head.size, tail.data, tail.size);
    return slice_of(key, head.size + tail.size);
}

static bool live_services_visit(struct addresses *a, struct ctl_error *ret_error)
{
    struct selection *s = a->selection;
    const struct slice prefix = key_join(s, s->root, slice_of_text(SERVICES "/"));
    const struct slice end = key_join(s, s->root, slice_of_text(SERVICES "0"));
    struct ctl_pager pager = ctl_pager_of(prefix, end, SERVICE_PAGE_KEYS);
    bool ok = (prefix.size > 0 && end.size > 0) || out_of_memory(ret_error);
    while (ok && pager.has_more) {
        CTL_ARENA(arena);
        const Etcdserverpb__RangeResponse *page =
            ctl_pager_read(&pager, s->client, &arena, ret_error);
        ok = page != NULL;
        for (size_t i = 0; ok && i < page->n_kvs; i++) {
            struct slice key = slice_of_pb(page->kvs[i]->key);
            struct slice value = slice_of_pb(page->kvs[i]->value);
            if (slice_has_prefix(key, prefix) && object_read(value).format == OBJECT_READABLE) {
                a->holder = slice_of(key.data + prefix.size, key.size - prefix.size);
                object_addresses(value, on_live_address, a);
            } else {
                s->has_unreadable_service = true;
            }
        }
    }
    ctl_pager_done(&pager);
    return ok;
}

/* Our writes bypass the API server's allocators, and a second Service with the same address would
 * take traffic from the first, which may be in any namespace. */
static bool services_skip(struct selection *s, struct ctl_error *ret_error)
{
    struct addresses a = { .selection = s };
    for (a.service = s->candidates; a.service < s->candidates + s->count; a.service++)
        if (a.service->is_selected && a.service->verdict == VERDICT_RESTORE &&
            is_resource(a.service, SERVICES))
            object_addresses(a.service->value, on_wanted_address, &a);
    bool ok = (a.count == 0 || live_services_visit(&a, ret_error)) &&
              (!a.is_full || out_of_memory(ret_error));
    free(a.wanted);
    return ok;
}

/* ---- verdicts ---- */

/* Applies the rules that do not depend on the candidate's owners. */
static bool candidate_judge(struct selection *s, struct candidate *c, struct ctl_error *ret_error)
{
    if (c->has_lease) {
        c->verdict = VERDICT_EXPIRES;
        return true;
    }
    /* These two are mere data, which can be copied without being understood. */
    bool is_data = is_resource(c, "secrets") || is_resource(c, "configmaps");
    if (c->object.format != OBJECT_READABLE && !(c->object.format == OBJECT_ENCRYPTED && is_data))
        return unreadable_fail(c, ret_error);
    struct candidate *definition = definition_find(s, c->place.resource);
    if (!live_read(s, c, ret_error) || (definition && !live_read(s, definition, ret_error)))
        return false;
    /* Both hold pod addresses, which may have been reused. */
    bool is_controlled =
        (is_resource(c, "pods") || is_resource(c, "endpointslices")) && c->object.has_controller;
    /* A StatefulSet gives its new pods the old names, which is no conflict. */
    if (is_controlled && c->verdict == VERDICT_REPLACED)
        c->verdict = VERDICT_CONTROLLED;
    if (c->live_revision != 0)
        return true;
    if (c->object.is_terminating)
        c->verdict = VERDICT_TERMINATING;
    else if (is_controlled)
        c->verdict = VERDICT_CONTROLLED;
    else if (definition && (definition->live_revision == 0 || definition->is_live_terminating))
        c->verdict = VERDICT_NO_DEFINITION;
    else if (is_resource(c, "namespaces") && c != s->namespace)
        c->verdict = VERDICT_OTHER_NAMESPACE;
    return true;
}

/* A claim refers to its volume only by name. */
static void claims_skip(struct selection *s)
{
    for (struct candidate *c = s->candidates; c < s->candidates + s->count; c++)
        if (c->claim != NULL && c->verdict == VERDICT_REPLACED &&
            c->claim->verdict == VERDICT_RESTORE)
            c->claim->verdict = VERDICT_VOLUME_REPLACED;
}

static bool survives(const struct candidate *c)
{
    return c->verdict == VERDICT_EXISTS || (c->verdict == VERDICT_RESTORE && c->is_selected);
}

/* A bound volume needs its claim as well as an owner. A reference to a namespaced owner is invalid
 * in a volume, and the garbage collector never acts on it. */
static bool is_orphan(const struct candidate *c)
{
    if (!is_resource(c, "persistentvolumes"))
        return c->object.has_owner && !c->has_surviving_owner;
    return (c->has_known_owner && !c->has_surviving_owner) ||
           (c->object.claim_uid.size > 0 && (c->claim == NULL || !survives(c->claim)));
}

/* Skips what the garbage collector would delete again, because none of its owners will exist. */
static bool orphans_skip(struct selection *s, struct ctl_error *ret_error)
{
    for (size_t i = 0; i < s->dependency_count; i++)
        if (s->dependencies[i].dependent->is_selected &&
            !live_read(s, s->dependencies[i].owner, ret_error))
            return false;
    for (bool has_changed = true; has_changed;) {
        has_changed = false;
        for (size_t i = 0; i < s->dependency_count; i++) {
            const struct dependency *d = &s->dependencies[i];
            d->dependent->has_surviving_owner |=
                d->owner != d->dependent->claim && survives(d->owner);
        }
        for (struct candidate *c = s->candidates; c < s->candidates + s->count; c++) {
            if (c->is_selected && c->verdict == VERDICT_RESTORE && is_orphan(c)) {
                c->verdict = VERDICT_NO_OWNER;
                has_changed = true;
            }
            c->has_surviving_owner = false;
        }
    }
    /* An owner's key is known only from the recovery target, so we would not see it come back. */
    if (s->subject->verdict == VERDICT_NO_OWNER && !s->subject->has_known_owner)
        return ctl_fail(ret_error, CTL_EXIT_ERROR,
                        "the owner of %.*s was already gone at revision %" PRId64
                        "; restore the owner first and, if that is not enough, pass a --revision "
                        "from before the owner's deletion",
                        TEXT(s->subject_key), s->revision);
    return s->subject->verdict != VERDICT_NO_OWNER ||
           ctl_fail(ret_error, CTL_EXIT_ERROR,
                    "the owner of %.*s no longer exists, so the garbage collector would delete it "
                    "again; restore the owner first",
                    TEXT(s->subject_key));
}

bool selection_make(struct selection *s, struct kv_view *view, int64_t revision,
                    struct ctl_error *ret_error)
{
    arena_init(&s->arena, SELECTION_BYTES_MAX);
    s->revision = revision;
    if (!candidates_load(s, view, ret_error) || !teardown_check(s, view, ret_error) ||
        !dependencies_find(s, ret_error) || !subject_check(s, ret_error))
        return false;
    candidates_select(s);
    for (struct candidate *c = s->candidates; c < s->candidates + s->count; c++)
        if (c->is_selected && !candidate_judge(s, c, ret_error))
            return false;
    claims_skip(s);
    if (!services_skip(s, ret_error) || !orphans_skip(s, ret_error))
        return false;
    for (size_t i = 0; i < s->dependency_count; i++) {
        const struct dependency *d = &s->dependencies[i];
        const struct object *owner = &d->owner->object;
        d->owner->is_intermediate |= d->dependent->is_selected &&
                                     d->dependent->verdict == VERDICT_RESTORE &&
                                     (owner->has_owner || owner->format != OBJECT_READABLE);
    }
    return true;
}

bool selection_refresh(struct selection *s, struct candidate *const *batch, size_t count,
                       struct ctl_error *ret_error)
{
    for (size_t i = 0; i < count; i++) {
        batch[i]->is_read = false;
        if (!live_read(s, batch[i], ret_error))
            return false;
    }
    claims_skip(s);
    return orphans_skip(s, ret_error);
}

/* The creation revision also reveals that an encrypted object was deleted and created again. */
bool selection_is_deleted(struct selection *s, const struct candidate *c, bool *ret_is_deleted,
                          struct ctl_error *ret_error)
{
    CTL_ARENA(arena);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = pb_of_slice(c->key);
    const Etcdserverpb__RangeResponse *response =
        ctl_ask(s->client, &client_kv_range, &request.base, &arena, ret_error);
    if (!response)
        return false;
    *ret_is_deleted = response->n_kvs == 0 ||
                      response->kvs[0]->create_revision != c->put_revision ||
                      object_read(slice_of_pb(response->kvs[0]->value)).is_terminating;
    return true;
}

void selection_done(struct selection *s)
{
    arena_done(&s->arena);
    free(s->candidates);
    free(s->dependencies);
}
