#include "server/daemon/role_options.h"

#include <inttypes.h>
#include <stdio.h>

#include "server/machine/succession.h"

void role_options_token(const struct role *role, const struct options *flags,
                        char token[ROLE_OPTIONS_TOKEN_BYTES_MAX])
{
    const char *given = flags->initial_cluster_token;
    if (role->kind == ROLE_INITIAL_MEMBER)
        snprintf(token, ROLE_OPTIONS_TOKEN_BYTES_MAX, "%.200s/%" PRIu64, given, role->first_term);
    else
        snprintf(token, ROLE_OPTIONS_TOKEN_BYTES_MAX, "%s", given);
}

bool role_options_lacks_source(const struct role *role, const struct options *flags)
{
    return role->kind == ROLE_STANDBY && flags->standby_of[0] == '\0' &&
           flags->fork_of[0] == '\0' && !flags->force_new_cluster;
}

struct start_mode role_options_start_mode(const struct role *role, const struct options *flags,
                                          const struct membership *group, bool joins)
{
    bool force = flags->force_new_cluster;
    bool rolls_forward = force && flags->backup_repositories.count > 0;
    bool requires_auth = flags->backup_keys[0] != '\0' && !flags->standby_allow_no_auth;
    if (flags->fork_of[0] != '\0')
        return (struct start_mode){ .kind = START_FORK, .read_only = { requires_auth } };
    if (role->kind == ROLE_STANDBY && flags->standby_of[0] != '\0' && !force)
        return (struct start_mode){ .kind = START_STANDBY, .read_only = { requires_auth } };
    if (role->kind == ROLE_JOINER)
        return (struct start_mode){ .kind = START_LATE_JOIN,
                                    .rolls_forward = rolls_forward,
                                    .late_join = { force, role->member_id } };
    if (role->kind != ROLE_INITIAL_MEMBER)
        return (struct start_mode){ .kind = joins ? START_JOIN : START_MEMBER,
                                    .rolls_forward = rolls_forward,
                                    .member = { force } };
    return (struct start_mode){
        .kind = START_PROMOTED,
        .rolls_forward = rolls_forward,
        .promoted = { .group = force ? NULL : group,
                      .first_term = role->first_term,
                      .point = role->point.pos,
                      .revision_bump = role->bumps ? SUCCESSION_REVISION_BUMP : 0 },
    };
}

enum exit_code role_options_check_cluster(const struct options *flags, uint64_t cluster_id,
                                          struct error *error)
{
    char id[17];
    snprintf(id, sizeof id, "%016" PRIx64, cluster_id);
    if (flags->archive_cluster[0] == '\0' || strcmp(flags->archive_cluster, id) == 0)
        return EXIT_CODE_OK;
    return FAIL(error, EXIT_CODE_FOREIGN_DATA,
                "the data directory is a copy of cluster %s, but --archive-cluster names %.64s; "
                "move the directory aside to start from a copy of that cluster",
                id, flags->archive_cluster);
}
