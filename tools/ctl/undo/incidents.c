#include "tools/ctl/undo/incidents.h"

#include <inttypes.h>

#include "backup/restore/recovery_target.h"
#include "tools/ctl/cli/text.h"

enum { ANNOUNCEMENT_MS = 60000 };

Holdfastpb__IncidentsResponse *incidents_get(struct client *client, uint64_t resolves,
                                             struct arena *arena, struct ctl_error *ret_error)
{
    Holdfastpb__IncidentsRequest request = HOLDFASTPB__INCIDENTS_REQUEST__INIT;
    struct client_error why;
    request.resolves = resolves;
    Holdfastpb__IncidentsResponse *list =
        client_ask(client, &client_incidents, &request.base, arena, &why);
    if (list)
        return list;
    ctl_error_of_call(&why, ret_error);
    if (why.code == GRPC_PERMISSION_DENIED)
        error_append(&ret_error->cause, ": incidents need the root role, but `undo --prefix P "
                                        "--since T` needs only access to the keys. ETCDCTL_CERT "
                                        "and ETCDCTL_USER take precedence over the context");
    return NULL;
}

const Holdfastpb__Incident *incidents_find(const Holdfastpb__IncidentsResponse *list, uint64_t id,
                                           struct ctl_error *ret_error)
{
    if (list == NULL)
        return NULL;
    for (size_t i = 0; i < list->n_incidents; i++)
        if (list->incidents[i]->id == id)
            return list->incidents[i];
    ctl_fail(ret_error, CTL_EXIT_ERROR,
             "there is no incident %" PRIu64 "; `holdfastctl undo` lists them", id);
    return NULL;
}

static void incident_print(struct output *o, const Holdfastpb__Incident *i)
{
    char time[TIME_SPEC_TEXT_BYTES];
    FILE *out = o->ctl->out;
    const char *state = i->is_resolved ? "resolved" : i->is_ongoing ? "ongoing" : "open";
    const char *kind = !i->has_overwrites ? "deleted"
                       : i->has_deletions ? "deleted or overwritten"
                                          : "overwritten";
    fprintf(out, "%-4" PRIu64 " %-9s %.19sZ  %" PRIu64 " keys %s under \"", i->id, state,
            time_spec_format(i->first_ms, time), i->keys, kind);
    text_print_safe(out, slice_of_pb(i->prefix));
    fputs(i->user[0] != '\0' ? "\" by " : "\"", out);
    text_print_safe(out, slice_of_text(i->user));
    fprintf(out, ", revisions %" PRId64 " to %" PRId64 "\n", i->first_revision, i->last_revision);
    output_object(o, NULL);
    output_uint(o, "id", i->id);
    output_text(o, "state", state);
    output_text(o, "kind", kind);
    output_bytes(o, "prefix", slice_of_pb(i->prefix));
    output_int(o, "first_revision", i->first_revision);
    output_int(o, "last_revision", i->last_revision);
    output_time(o, "first_time", i->first_ms);
    output_time(o, "last_time", i->last_ms);
    output_text(o, "user", i->user);
    output_uint(o, "keys", i->keys);
    output_real(o, "jaccard", i->jaccard_permille / 1000.0);
    output_real(o, "cosine", i->cosine_permille / 1000.0);
    output_close(o);
}

void incidents_print(struct output *o, const Holdfastpb__IncidentsResponse *list)
{
    output_line(o, "%s\n",
                list->n_incidents > 0
                    ? "ID   STATE     BEGAN                 CHANGES"
                    : "No incidents. To undo other changes, pass --prefix and --since.");
    output_list(o, "incidents");
    for (size_t i = 0; i < list->n_incidents; i++)
        incident_print(o, list->incidents[i]);
    output_close(o);
}

void incidents_announce_revert(struct client *client, struct slice prefix, bool is_running)
{
    CTL_ARENA(arena);
    Holdfastpb__IncidentsRequest request = HOLDFASTPB__INCIDENTS_REQUEST__INIT;
    struct client_error why;
    request.announces_revert = true;
    request.revert_prefix = pb_of_slice(prefix);
    request.revert_ms = is_running ? ANNOUNCEMENT_MS : 0;
    IGNORE(!client_ask(client, &client_incidents, &request.base, &arena, &why), "see the header");
}
