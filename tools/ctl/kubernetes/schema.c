#include "tools/ctl/kubernetes/schema.h"

#define ONE(n, text, t)                               \
    {                                                 \
        .number = n, .name = text, .type = SCHEMA_##t \
    }
#define LIST(n, text, t)                                               \
    {                                                                  \
        .number = n, .name = text, .type = SCHEMA_##t, .is_list = true \
    }
#define MESSAGE(n, text, m)                                             \
    {                                                                   \
        .number = n, .name = text, .type = SCHEMA_MESSAGE, .message = m \
    }
#define MESSAGES(n, text, m)                                                             \
    {                                                                                    \
        .number = n, .name = text, .type = SCHEMA_MESSAGE, .is_list = true, .message = m \
    }

static const struct schema_field label_selector_fields[] = {
    ONE(1, "matchLabels", MAP),
    LIST(2, "matchExpressions", ANY),
    { 0 },
};
static const struct schema_field owner_reference_fields[] = {
    ONE(1, "kind", TEXT),
    ONE(3, "name", TEXT),
    ONE(4, "uid", TEXT),
    ONE(5, "apiVersion", TEXT),
    ONE(6, "controller", BOOL),
    ONE(7, "blockOwnerDeletion", BOOL),
    { 0 },
};
static const struct schema_field object_reference_fields[] = {
    ONE(1, "kind", TEXT),
    ONE(2, "namespace", TEXT),
    ONE(3, "name", TEXT),
    ONE(4, "uid", TEXT),
    ONE(5, "apiVersion", TEXT),
    ONE(6, "resourceVersion", TEXT),
    { 0 },
};
static const struct schema_field metadata_fields[] = {
    ONE(1, "name", TEXT),
    ONE(2, "generateName", TEXT),
    ONE(3, "namespace", TEXT),
    ONE(5, "uid", TEXT),
    ONE(7, "generation", ANY),
    ONE(8, "creationTimestamp", TIME),
    ONE(9, "deletionTimestamp", TIME),
    ONE(10, "deletionGracePeriodSeconds", ANY),
    ONE(11, "labels", MAP),
    ONE(12, "annotations", MAP),
    MESSAGES(13, "ownerReferences", owner_reference_fields),
    LIST(14, "finalizers", TEXT),
    LIST(17, "managedFields", TEXT),
    { 0 },
};
static const struct schema_field phase_fields[] = {
    ONE(1, "phase", TEXT),
    { 0 },
};
static const struct schema_field resources_fields[] = {
    ONE(1, "limits", QUANTITY_MAP),
    ONE(2, "requests", QUANTITY_MAP),
    { 0 },
};
static const struct schema_field variable_fields[] = {
    ONE(1, "name", TEXT),
    ONE(2, "value", TEXT),
    ONE(3, "valueFrom", ANY),
    { 0 },
};
static const struct schema_field container_fields[] = {
    ONE(1, "name", TEXT),
    ONE(2, "image", TEXT),
    LIST(3, "command", TEXT),
    LIST(4, "args", TEXT),
    LIST(6, "ports", ANY),
    MESSAGES(7, "env", variable_fields),
    MESSAGE(8, "resources", resources_fields),
    LIST(9, "volumeMounts", ANY),
    ONE(14, "imagePullPolicy", TEXT),
    { 0 },
};
static const struct schema_field pod_spec_fields[] = {
    LIST(1, "volumes", ANY),
    MESSAGES(2, "containers", container_fields),
    ONE(3, "restartPolicy", TEXT),
    ONE(4, "terminationGracePeriodSeconds", ANY),
    ONE(6, "dnsPolicy", TEXT),
    ONE(7, "nodeSelector", MAP),
    ONE(8, "serviceAccountName", TEXT),
    ONE(10, "nodeName", TEXT),
    MESSAGES(20, "initContainers", container_fields),
    { 0 },
};
static const struct schema_field pod_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", pod_spec_fields),
    MESSAGE(3, "status", phase_fields),
    { 0 },
};
static const struct schema_field replicated_spec_fields[] = {
    ONE(1, "replicas", ANY),
    MESSAGE(2, "selector", label_selector_fields),
    MESSAGE(3, "template", pod_fields),
    { 0 },
};
static const struct schema_field replicated_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", replicated_spec_fields),
    ONE(3, "status", ANY),
    { 0 },
};
static const struct schema_field condition_fields[] = {
    ONE(1, "type", TEXT),
    ONE(2, "status", TEXT),
    ONE(4, "reason", TEXT),
    ONE(5, "message", TEXT),
    ONE(6, "lastUpdateTime", TIME),
    ONE(7, "lastTransitionTime", TIME),
    { 0 },
};
static const struct schema_field deployment_status_fields[] = {
    ONE(1, "observedGeneration", ANY),  ONE(2, "replicas", ANY),
    ONE(3, "updatedReplicas", ANY),     ONE(4, "availableReplicas", ANY),
    ONE(5, "unavailableReplicas", ANY), MESSAGES(6, "conditions", condition_fields),
    ONE(7, "readyReplicas", ANY),       { 0 },
};
static const struct schema_field deployment_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", replicated_spec_fields),
    MESSAGE(3, "status", deployment_status_fields),
    { 0 },
};
static const struct schema_field daemon_set_spec_fields[] = {
    MESSAGE(1, "selector", label_selector_fields),
    MESSAGE(2, "template", pod_fields),
    { 0 },
};
static const struct schema_field daemon_set_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", daemon_set_spec_fields),
    ONE(3, "status", ANY),
    { 0 },
};
static const struct schema_field service_port_fields[] = {
    ONE(1, "name", TEXT),      ONE(2, "protocol", TEXT), ONE(3, "port", ANY),
    ONE(4, "targetPort", ANY), ONE(5, "nodePort", ANY),  { 0 },
};
static const struct schema_field service_spec_fields[] = {
    MESSAGES(1, "ports", service_port_fields),
    ONE(2, "selector", MAP),
    ONE(3, "clusterIP", TEXT),
    ONE(4, "type", TEXT),
    ONE(12, "healthCheckNodePort", ANY),
    LIST(18, "clusterIPs", TEXT),
    { 0 },
};
static const struct schema_field service_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", service_spec_fields),
    ONE(3, "status", ANY),
    { 0 },
};
static const struct schema_field claim_spec_fields[] = {
    LIST(1, "accessModes", TEXT), MESSAGE(2, "resources", resources_fields),
    ONE(3, "volumeName", TEXT),   ONE(5, "storageClassName", TEXT),
    ONE(6, "volumeMode", TEXT),   { 0 },
};
static const struct schema_field claim_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", claim_spec_fields),
    MESSAGE(3, "status", phase_fields),
    { 0 },
};
static const struct schema_field volume_spec_fields[] = {
    ONE(1, "capacity", QUANTITY_MAP),
    LIST(3, "accessModes", TEXT),
    MESSAGE(4, "claimRef", object_reference_fields),
    ONE(5, "persistentVolumeReclaimPolicy", TEXT),
    ONE(6, "storageClassName", TEXT),
    ONE(8, "volumeMode", TEXT),
    { 0 },
};
static const struct schema_field volume_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", volume_spec_fields),
    MESSAGE(3, "status", phase_fields),
    { 0 },
};
static const struct schema_field namespace_spec_fields[] = {
    LIST(1, "finalizers", TEXT),
    { 0 },
};
static const struct schema_field namespace_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", namespace_spec_fields),
    MESSAGE(3, "status", phase_fields),
    { 0 },
};
static const struct schema_field config_map_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    ONE(2, "data", MAP),
    ONE(3, "binaryData", MAP),
    ONE(4, "immutable", BOOL),
    { 0 },
};
static const struct schema_field secret_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    ONE(2, "data", MAP),
    ONE(3, "type", TEXT),
    ONE(5, "immutable", BOOL),
    { 0 },
};
static const struct schema_field peer_fields[] = {
    MESSAGE(1, "podSelector", label_selector_fields),
    MESSAGE(2, "namespaceSelector", label_selector_fields),
    ONE(3, "ipBlock", ANY),
    { 0 },
};
static const struct schema_field ingress_rule_fields[] = {
    LIST(1, "ports", ANY),
    MESSAGES(2, "from", peer_fields),
    { 0 },
};
static const struct schema_field egress_rule_fields[] = {
    LIST(1, "ports", ANY),
    MESSAGES(2, "to", peer_fields),
    { 0 },
};
static const struct schema_field network_policy_spec_fields[] = {
    MESSAGE(1, "podSelector", label_selector_fields),
    MESSAGES(2, "ingress", ingress_rule_fields),
    MESSAGES(3, "egress", egress_rule_fields),
    LIST(4, "policyTypes", TEXT),
    { 0 },
};
static const struct schema_field network_policy_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    MESSAGE(2, "spec", network_policy_spec_fields),
    { 0 },
};
static const struct schema_field other_fields[] = {
    MESSAGE(1, "metadata", metadata_fields),
    { 0 },
};

const struct schema_field *schema_of_kind(struct slice kind)
{
    static const struct {
        const char *kind;
        const struct schema_field *message;
    } kinds[] = {
        { "ConfigMap", config_map_fields },
        { "DaemonSet", daemon_set_fields },
        { "Deployment", deployment_fields },
        { "Namespace", namespace_fields },
        { "NetworkPolicy", network_policy_fields },
        { "PersistentVolume", volume_fields },
        { "PersistentVolumeClaim", claim_fields },
        { "Pod", pod_fields },
        { "ReplicaSet", replicated_fields },
        { "Secret", secret_fields },
        { "Service", service_fields },
        { "StatefulSet", replicated_fields },
    };
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++)
        if (slice_is_text(kind, kinds[i].kind))
            return kinds[i].message;
    return other_fields;
}

const struct schema_field *schema_find(const struct schema_field *message, uint64_t number)
{
    for (; message != NULL && message->number != 0; message++)
        if (message->number == number)
            return message;
    return NULL;
}
