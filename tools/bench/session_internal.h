/* session_internal.h: shared by session.c (sending) and receive.c. */
#ifndef TOOLS_BENCH_SESSION_INTERNAL_H
#define TOOLS_BENCH_SESSION_INTERNAL_H

#include "tools/bench/conn.h"
#include "tools/bench/session.h"

struct bench_control {
    uint8_t type;
    uint8_t flags;
    uint32_t id;
    struct slice payload;
};

/* These write a control frame. They return false if out of memory. */
bool bench_session_control(struct bench_session *s, const struct bench_control *frame);
bool bench_session_u32(struct bench_session *s, uint8_t type, uint32_t id, uint32_t word);

void bench_frame_header(uint8_t *to, size_t size, uint8_t type, uint8_t flags, uint32_t id);

/* Returns the call in flight on that stream, or NULL. */
struct bench_call *bench_session_call(struct bench_session *s, uint32_t id);

/* Removes a call that is no longer in flight. */
void bench_session_remove(struct bench_session *s, struct bench_call *call);

#endif
