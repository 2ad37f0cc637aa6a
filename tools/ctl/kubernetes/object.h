/* object.h: what the keys and values of the Kubernetes API server say about an object.
 *
 * Owner:    the caller. The results borrow from the key or value.
 * Thread:   any.
 * Bounds:   keys and values are untrusted; see fields.h. */
#ifndef TOOLS_CTL_KUBERNETES_OBJECT_H
#define TOOLS_CTL_KUBERNETES_OBJECT_H

#include "base/assert.h"
#include "base/slice.h"

struct object_key {
    struct slice resource;  /* "pods", "services/specs" or "example.com/widgets" */
    struct slice namespace; /* empty for a cluster-scoped object */
    struct slice name;
};

/* Parses what follows "/registry/". Returns false if that is not the key of an object. */
bool object_key_parse(struct slice path, struct object_key *ret_key) MUST_USE;

enum object_format {
    OBJECT_READABLE,
    OBJECT_ENCRYPTED, /* by the API server's EncryptionConfiguration */
    OBJECT_UNKNOWN,   /* malformed, or not a Kubernetes object */
};

/* Everything but `format` is zero unless the object is readable. */
struct object {
    enum object_format format;
    struct slice kind;
    struct slice name;
    struct slice uid;
    bool is_terminating; /* it has a deletionTimestamp */
    bool has_owner;
    bool has_controller;
    bool is_running; /* this and the next: of a Pod */
    bool never_restarts;
    struct slice volume_name; /* of a PersistentVolumeClaim */
    struct slice claim_uid;   /* this and the rest: of a PersistentVolume */
    struct slice claim_namespace;
    struct slice claim_name;
    struct slice reclaim_policy;
};

struct object object_read(struct slice value);

typedef void object_owner_fn(void *context, struct slice name, struct slice uid);

/* Calls `visit` for each of the ownerReferences of a readable object. */
void object_owners(struct slice value, object_owner_fn *visit, void *context);

/* `address` is valid during the call. */
typedef void object_address_fn(void *context, struct slice address);

/* Calls `visit` for each cluster IP and node port of a readable Service, possibly repeatedly. */
void object_addresses(struct slice value, object_address_fn *visit, void *context);

#endif
