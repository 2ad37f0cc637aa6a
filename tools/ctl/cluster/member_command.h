/* member_command.h: the command that restarts a member, made from what the operator gave.
 *
 * Thread: any. Errors: a text that says what to change. */
#ifndef TOOLS_CTL_CLUSTER_MEMBER_COMMAND_H
#define TOOLS_CTL_CLUSTER_MEMBER_COMMAND_H

#include <stddef.h>

#include "base/assert.h"
#include "operations.pb-c.h"

enum { MEMBER_COMMAND_BYTES_MAX = 8192 };

/* Copies the template, and replaces {name}, {id} and {host} by the member's. Returns NULL, or why
 * that is not possible. */
const char *member_command_make(const char *template, const Holdfastpb__MemberState *member,
                                char to[MEMBER_COMMAND_BYTES_MAX]) MUST_USE;

#endif
