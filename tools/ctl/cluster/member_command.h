/* member_command.h: expands the operator's command template for restarting a member.
 *
 * Thread: any. */
#ifndef TOOLS_CTL_CLUSTER_MEMBER_COMMAND_H
#define TOOLS_CTL_CLUSTER_MEMBER_COMMAND_H

#include <stddef.h>

#include "base/assert.h"
#include "operations.pb-c.h"

enum { MEMBER_COMMAND_BYTES_MAX = 8192 };

/* Copies the template, substituting the member's {name}, {id} and {host}. Returns NULL on success,
 * or an error message. */
const char *member_command_make(const char *template, const Holdfastpb__MemberState *member,
                                char to[MEMBER_COMMAND_BYTES_MAX]) MUST_USE;

/* Returns false if the template expands to the same command whatever the member. */
bool member_command_has_placeholder(const char *template);

#endif
