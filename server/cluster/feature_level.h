/* feature_level.h: the feature level that all members know, and when the cluster raises its own. */
#ifndef SERVER_CLUSTER_FEATURE_LEVEL_H
#define SERVER_CLUSTER_FEATURE_LEVEL_H

#include "server/node/replica/module.h"

/* For a leader: the level does not have to be raised any more. */
bool node_level_is_settled(const struct node *node);

/* The newest level that a member knows, or 0 while this one has not heard of it. */
uint32_t node_level_known_by(const struct node *node, uint64_t member);

/* Leader only: the cluster may rise to the newest level now. False: a member does not know it. */
bool node_level_finish_upgrade(struct node *node) MUST_USE;

/* Whether the version before this one knows the cluster's level, so that its members can join. */
bool node_level_is_known_before(const struct node *node);

extern const struct node_module node_level_module;

#endif
