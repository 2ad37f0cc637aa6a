#include "tools/ctl/kubernetes/object.h"

#include "tools/ctl/kubernetes/fields.h"

/* Splits *path at its first slash, and returns the part before it. */
static struct slice segment_take(struct slice *path)
{
    const uint8_t *slash = path->size > 0 ? memchr(path->data, '/', path->size) : NULL;
    struct slice segment = slice_of(path->data, slash ? (size_t)(slash - path->data) : path->size);
    *path = slash ? slice_of(slash + 1, path->size - segment.size - 1) : slice_of(NULL, 0);
    return segment;
}

bool object_key_parse(struct slice path, struct object_key *ret_key)
{
    struct slice resource = segment_take(&path);
    if (resource.size == 0)
        return false;
    /* The API group of a custom resource must contain a dot, and no built-in resource does. */
    if (memchr(resource.data, '.', resource.size) || slice_is_text(resource, "services"))
        resource.size += 1 + segment_take(&path).size;
    struct slice first = segment_take(&path);
    struct slice second = segment_take(&path);
    *ret_key = second.size > 0 ? (struct object_key){ resource, first, second }
                               : (struct object_key){ .resource = resource, .name = first };
    return first.size > 0 && path.size == 0;
}

/* Whether the path consists of `list`, which ends with "[", an index, "]" and `field`. */
static bool is_element_field(struct slice path, const char *list, const char *field)
{
    if (!slice_has_prefix(path, slice_of_text(list)))
        return false;
    const uint8_t *end = memchr(path.data, ']', path.size);
    return end != NULL &&
           slice_is_text(slice_of(end + 1, path.size - (size_t)(end + 1 - path.data)), field);
}

static bool is_owner_field(struct slice path, const char *field)
{
    return is_element_field(path, "metadata.ownerReferences[", field);
}

struct reading {
    struct object object;
    bool has_version;
};

static void on_field(void *owner, struct slice path, struct slice text, enum field_type type)
{
    struct reading *r = owner;
    struct object *o = &r->object;
    if (type == FIELD_BLANK)
        return;
    o->is_terminating |= slice_is_text(path, "metadata.deletionTimestamp");
    o->has_owner |= is_owner_field(path, ".uid");
    o->has_controller |= is_owner_field(path, ".controller") && slice_is_text(text, "true");
    if (type != FIELD_STRING)
        return;
    if (slice_is_text(path, "apiVersion"))
        r->has_version = true;
    else if (slice_is_text(path, "kind"))
        o->kind = text;
    else if (slice_is_text(path, "metadata.name"))
        o->name = text;
    else if (slice_is_text(path, "metadata.uid"))
        o->uid = text;
    else if (slice_is_text(path, "status.phase"))
        o->is_running = slice_is_text(text, "Running");
    else if (slice_is_text(path, "spec.restartPolicy"))
        o->never_restarts = slice_is_text(text, "Never");
    else if (slice_is_text(path, "spec.volumeName"))
        o->volume_name = text;
    else if (slice_is_text(path, "spec.claimRef.uid"))
        o->claim_uid = text;
    else if (slice_is_text(path, "spec.claimRef.namespace"))
        o->claim_namespace = text;
    else if (slice_is_text(path, "spec.claimRef.name"))
        o->claim_name = text;
    else if (slice_is_text(path, "spec.persistentVolumeReclaimPolicy"))
        o->reclaim_policy = text;
}

struct object object_read(struct slice value)
{
    struct reading r = { .object.format = OBJECT_READABLE };
    if (slice_has_prefix(value, slice_of_text("k8s:enc:")))
        return (struct object){ .format = OBJECT_ENCRYPTED };
    if (!fields_visit(value, on_field, &r) || !r.has_version || r.object.kind.size == 0 ||
        r.object.name.size == 0)
        return (struct object){ .format = OBJECT_UNKNOWN };
    return r.object;
}

struct owners {
    object_owner_fn *visit;
    void *context;
    struct slice name;
};

/* The name precedes the UID both in protobuf and in the API server's JSON. */
static void on_owner_field(void *owner, struct slice path, struct slice text, enum field_type type)
{
    struct owners *o = owner;
    if (type == FIELD_STRING && is_owner_field(path, ".name"))
        o->name = text;
    else if (type == FIELD_STRING && is_owner_field(path, ".uid"))
        o->visit(o->context, o->name, text);
}

void object_owners(struct slice value, object_owner_fn *visit, void *context)
{
    struct owners o = { .visit = visit, .context = context };
    IGNORE(fields_visit(value, on_owner_field, &o), "the object is readable");
}

struct addresses {
    object_address_fn *visit;
    void *context;
};

static void on_address_field(void *owner, struct slice path, struct slice text,
                             enum field_type type)
{
    struct addresses *a = owner;
    if (type == FIELD_BLANK || text.size == 0 || slice_is_text(text, "None") ||
        slice_is_text(text, "0"))
        return;
    if (slice_is_text(path, "spec.clusterIP") || is_element_field(path, "spec.clusterIPs[", "") ||
        slice_is_text(path, "spec.healthCheckNodePort") ||
        is_element_field(path, "spec.ports[", ".nodePort"))
        a->visit(a->context, text);
}

void object_addresses(struct slice value, object_address_fn *visit, void *context)
{
    struct addresses a = { .visit = visit, .context = context };
    IGNORE(fields_visit(value, on_address_field, &a), "the object is readable");
}
