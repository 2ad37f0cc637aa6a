/* json.h: parses a service's JSON document into one of the messages of proto/cloud.proto.
 *
 * Owner:  the arena, which json_unpack initializes. Call arena_done whatever the result.
 * Thread: any. Bounds: a small multiple of the text's size. */
#ifndef BACKUP_REPOSITORY_JSON_H
#define BACKUP_REPOSITORY_JSON_H

#include "proto/pb_arena.h"

/* Returns NULL if the text is empty or malformed, or if memory is exhausted. */
const void *json_unpack(struct arena *ret_arena, const ProtobufCMessageDescriptor *type,
                        struct slice text);

/* Returns the string that is the value of one field of an object, or "". */
const char *json_string_find(struct arena *ret_arena, struct slice text, const char *name);

#endif
