/* feature_level.h: tracks the feature level that each member supports, and raises the cluster's. */
#ifndef SERVER_CLUSTER_FEATURE_LEVEL_H
#define SERVER_CLUSTER_FEATURE_LEVEL_H

#include "server/node/replica/module.h"

/* Whether this leader has finished the feature level check that starts its term. */
bool node_level_is_checked(const struct node *node);

/* Returns the highest level that a member supports, or 0 if it has not sent us a Hello yet. */
uint32_t node_level_supported_by(const struct node *node, uint64_t member);

/* Allows the cluster to move to the newest level. Leader only. Returns false if a member is down or
 * does not support that level. */
bool node_level_finish_upgrade(struct node *node) MUST_USE;

/* Whether the previous release supports the cluster's level, and can therefore still join. */
bool node_level_allows_downgrade(const struct node *node);

extern const struct node_module node_level_module;

#endif
