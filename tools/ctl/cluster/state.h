/* state.h: the state of the cluster as its leader sees it, for the operators' commands. */
#ifndef TOOLS_CTL_CLUSTER_STATE_H
#define TOOLS_CTL_CLUSTER_STATE_H

#include "tools/ctl/cli/run.h"

#include "operations.pb-c.h"

/* The members are sorted by name. The caller frees the state with
 * protobuf_c_message_free_unpacked(&state->base, NULL). */
bool ctl_state_get(const struct ctl *ctl, Holdfastpb__ClusterStateResponse **ret_state,
                   struct ctl_error *ret_error) MUST_USE;

/* The same through a client that is open already. */
bool ctl_state_read(struct client *client, Holdfastpb__ClusterStateResponse **ret_state,
                    struct client_error *ret_error) MUST_USE;

/* Finds a member by name, or by ID in hexadecimal. NULL: not found, *ret_error says so. */
const Holdfastpb__MemberState *ctl_state_find(const Holdfastpb__ClusterStateResponse *state,
                                              const char *name_or_id, struct ctl_error *ret_error);

/* Asks the cluster for the ID of the member with this name. False: there is none, or no answer. */
bool ctl_state_id_of(const struct ctl *ctl, const char *name, uint64_t *ret_id) MUST_USE;

/* The member's name, or its peer URL while it has no name. */
const char *ctl_state_name(const Holdfastpb__MemberState *member);

/* Whether the member is up and has caught up with the others. */
bool ctl_state_is_well(const Holdfastpb__MemberState *member);

/* Asks a member about itself, through whoever answers. */
extern const struct client_method ctl_member_stats;
/* 0: the answer does not have it. */
uint64_t ctl_state_statistic(const Holdfastpb__MemberStatsResponse *r, const char *name);
/* When the member's process began, in seconds since 1970; 0: not known. */
uint64_t ctl_state_began_s(const struct ctl *ctl, uint64_t id);

bool ctl_maintenance_set(const struct ctl *ctl, uint64_t id, bool is_on,
                         struct ctl_error *ret_error) MUST_USE;

#endif
