/* codec_internal.h: shared by codec*.c only. */
#ifndef RPC_PEER_CODEC_INTERNAL_H
#define RPC_PEER_CODEC_INTERNAL_H

#include "rpc/peer/codec.h"

/* Allocates a frame with its head packed and space for the attachment at *ret_attachment.
 * Returns NULL if out of memory or if the frame is too large. */
struct peer_out *peer_out_new(const Holdfastpb__PeerMessage *message, size_t attachment_bytes,
                              uint32_t frame_bytes_max, uint8_t **ret_attachment);

/* Finalizes the frame. `attachment` is the pointer that peer_out_new returned. */
void peer_out_finalize(struct peer_out *out, const uint8_t *attachment, size_t attachment_bytes);

#endif
