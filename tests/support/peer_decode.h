/* peer_decode.h: runs every decoder that a receiver applies to a frame with valid checksums. */
#ifndef TESTS_SUPPORT_PEER_DECODE_H
#define TESTS_SUPPORT_PEER_DECODE_H

#include "rpc/peer/codec.h"

/* Resets the arena. Returns false for a malformed message, and for a Bootstrap. */
bool peer_decode_all(struct slice head, struct slice attachment, struct arena *a);

#endif
