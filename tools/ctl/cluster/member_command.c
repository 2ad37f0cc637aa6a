#include "tools/ctl/cluster/member_command.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/buffer.h"
#include "rpc/wire/addr.h"

enum { ID_BYTES = 17 };

static const char NAME[] = "{name}", ID[] = "{id}", HOST[] = "{host}";

struct placeholder {
    const char *name;
    const char *value;
};

/* Returns the placeholder at the start of `text`, or NULL. */
static const struct placeholder *placeholder_at(const char *text, const struct placeholder *all)
{
    for (; all->name; all++)
        if (strncmp(text, all->name, strlen(all->name)) == 0)
            return all;
    return NULL;
}

/* Guards against shell injection: each member chooses its own name. */
static bool is_shell_safe(const char *value)
{
    static const char allowed[] = "0123456789.:_-%"
                                  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    return value[0] != '\0' && value[0] != '-' && value[strspn(value, allowed)] == '\0';
}

const char *member_command_make(const char *template, const Holdfastpb__MemberState *member,
                                char to[MEMBER_COMMAND_BYTES_MAX])
{
    char id[ID_BYTES];
    struct addr_url url = { .host = "" };
    const char *why;
    snprintf(id, sizeof id, "%" PRIx64, member->id);
    if (member->n_peer_urls == 0 ||
        !addr_parse_url(slice_of_text(member->peer_urls[0]), &url, &why))
        url.host[0] = '\0';
    const struct placeholder all[] = {
        { NAME, member->name }, { ID, id }, { HOST, url.host }, { NULL, NULL }
    };
    struct buffer command = buffer_text(to, MEMBER_COMMAND_BYTES_MAX);
    for (const char *at = template; *at != '\0';) {
        const struct placeholder *found = placeholder_at(at, all);
        const char *part = found ? found->value : at;
        size_t size = found ? strlen(part) : 1;
        if (found && part[0] == '\0')
            return "a member has never started, so it has no name yet: start or remove it first";
        if (found && !is_shell_safe(part))
            return "a member's name or host contains a shell metacharacter; use {id} instead";
        if (!buffer_add(&command, slice_of(part, size)))
            return "the command is too long";
        at += found ? strlen(found->name) : 1;
    }
    return NULL;
}

bool member_command_has_placeholder(const char *template)
{
    return strstr(template, NAME) || strstr(template, ID) || strstr(template, HOST);
}
