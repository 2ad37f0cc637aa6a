#include "server/daemon/role_options.h"

#include <inttypes.h>
#include <stdio.h>

/* More than clients can have seen of what is lost. */
#define RAISE ((uint64_t)1000000000)

void role_options_token(const struct role *role, const struct options *flags,
                        char token[ROLE_OPTIONS_TOKEN_BYTES_MAX])
{
    const char *given = flags->initial_cluster_token;
    if (role->kind == ROLE_INITIAL_MEMBER)
        snprintf(token, ROLE_OPTIONS_TOKEN_BYTES_MAX, "%.200s/%" PRIu64, given, role->first_term);
    else
        snprintf(token, ROLE_OPTIONS_TOKEN_BYTES_MAX, "%s", given);
}

bool role_options_is_standby(const struct role *role, const struct options *flags)
{
    return role->kind == ROLE_STANDBY && flags->standby_of[0] != '\0' && !flags->force_new_cluster;
}

bool role_options_lacks_source(const struct role *role, const struct options *flags)
{
    return role->kind == ROLE_STANDBY && flags->standby_of[0] == '\0' &&
           flags->fork_of[0] == '\0' && !flags->force_new_cluster;
}

void role_options_apply(const struct role *role, const struct options *flags,
                        const struct membership *group, struct node_options *options)
{
    options->is_standby |= role_options_is_standby(role, flags);
    if (role->kind == ROLE_JOINER) {
        options->takes_id = role->member_id;
        options->awaits_vote_right = true;
    }
    if (role->kind != ROLE_INITIAL_MEMBER)
        return;
    if (!options->force_new_cluster)
        options->initial_members = group;
    options->force_new_cluster = options->is_promoted = true;
    options->first_term = role->first_term;
    options->promoted_at = role->point.pos;
    options->takes_id = options->initial_member_id;
    options->raises_revision = role->raises ? RAISE : 0;
}

enum exit_code role_options_check_cluster(const struct options *flags, uint64_t cluster_id,
                                          char detail[NODE_DETAIL_BYTES])
{
    char id[17];
    snprintf(id, sizeof id, "%016" PRIx64, cluster_id);
    if (flags->archive_cluster[0] == '\0' || strcmp(flags->archive_cluster, id) == 0)
        return EXIT_CODE_OK;
    snprintf(
        detail, NODE_DETAIL_BYTES,
        "the data directory is a copy of cluster %s, but --archive-cluster names %.64s; delete "
        "it to begin with a copy of that",
        id, flags->archive_cluster);
    return EXIT_CODE_FOREIGN_DATA;
}
