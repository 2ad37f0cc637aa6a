#include "server/daemon/role_options.h"

#include <inttypes.h>
#include <stdio.h>

#include "state/machine/succession.h"

void role_options_token(const struct node_record *r, const struct options *flags,
                        char token[ROLE_OPTIONS_TOKEN_BYTES_MAX])
{
    const char *given = flags->initial_cluster_token;
    if (r->state == STATE_PROMOTED)
        snprintf(token, ROLE_OPTIONS_TOKEN_BYTES_MAX, "%.200s/%" PRIu64, given,
                 r->promotion.first_term);
    else
        snprintf(token, ROLE_OPTIONS_TOKEN_BYTES_MAX, "%s", given);
}

bool role_options_lacks_source(const struct node_record *r, const struct options *flags)
{
    return r->state == STATE_STANDBY && flags->standby_of[0] == '\0' && flags->fork_of[0] == '\0' &&
           !flags->force_new_cluster;
}

struct start_mode role_options_start_mode(const struct node_record *r, const struct options *flags,
                                          const struct membership *group)
{
    bool force = flags->force_new_cluster;
    /* After a split brain, the archive may have the other site's entries under the same terms. */
    bool rolls_forward = force && flags->backup_repositories.count > 0 && r->split_brain.count == 0;
    bool requires_auth =
        (flags->require_auth || flags->backup_keys[0] != '\0') && !flags->standby_allow_no_auth;
    if (flags->fork_of[0] != '\0')
        return (struct start_mode){ .kind = START_FORK, .read_only = { requires_auth } };
    if (r->state == STATE_STANDBY && flags->standby_of[0] != '\0' && !force)
        return (struct start_mode){ .kind = START_STANDBY, .read_only = { requires_auth } };
    if (r->state != STATE_PROMOTED)
        return (struct start_mode){ .kind = r->origin == ORIGIN_LATE_STANDBY ? START_LATE_JOIN
                                            : r->state == STATE_ADMITTED     ? START_JOIN
                                                                             : START_MEMBER,
                                    .rolls_forward = rolls_forward,
                                    .member = { force } };
    return (struct start_mode){
        .kind = START_PROMOTED,
        .rolls_forward = rolls_forward,
        .promoted = { .group = force ? NULL : group,
                      .first_term = r->promotion.first_term,
                      .point = r->promotion.point.pos,
                      .revision_bump = r->promotion.bumps ? SUCCESSION_REVISION_BUMP : 0 },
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
