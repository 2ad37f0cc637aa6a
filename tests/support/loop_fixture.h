/* loop_fixture.h: an event loop for tests, and connected socket pairs on it.
 *
 * All functions fail the test on any error. */
#ifndef TESTS_SUPPORT_LOOP_FIXTURE_H
#define TESTS_SUPPORT_LOOP_FIXTURE_H

#include "rpc/loop/loop.h"

/* The engine that loop_fixture_options selects. */
extern enum loop_engine_choice loop_fixture_engine;

/* Skips the test if the kernel denies io_uring, as it does by default in containers. */
void loop_fixture_need_io_uring(void);

/* Defines a test that runs once on each engine. */
#define LOOP_TEST(suite, name, ...)                 \
    static void suite##_##name(void);               \
    Test(suite, name##_on_io_uring, ##__VA_ARGS__)  \
    {                                               \
        loop_fixture_need_io_uring();               \
        loop_fixture_engine = LOOP_ENGINE_IO_URING; \
        suite##_##name();                           \
    }                                               \
    Test(suite, name##_on_epoll, ##__VA_ARGS__)     \
    {                                               \
        loop_fixture_engine = LOOP_ENGINE_EPOLL;    \
        suite##_##name();                           \
    }                                               \
    static void suite##_##name(void)

/* Returns small limits that suffice for a few connections. */
struct loop_options loop_fixture_options(void);

/* Uses loop_fixture_options if `options` is NULL. */
struct loop *loop_fixture_open(const struct loop_options *options);

/* Runs the loop until loop_stop. */
void loop_fixture_run(struct loop *l);

/* Runs the loop until it is idle: all ready events, and any that they trigger, have been
 * handled. */
void loop_fixture_settle(struct loop *l);

struct io_addr loop_fixture_loopback(void); /* 127.0.0.1:0 */

/* Stores the connecting end and the accepted end in ret_fds. The caller closes both. */
void loop_fixture_pair(struct loop *l, int ret_fds[2]);

/* An owner that counts its completions and keeps the last result. */
struct loop_fixture_done {
    struct loop *stop; /* NULL, or the loop to stop on completion */
    unsigned count;
    int32_t result;
};

void loop_fixture_on_done(void *done, int32_t result);

/* An owner that counts what it receives. */
struct loop_fixture_sink {
    struct loop *stop; /* the loop to stop when the stream ends */
    uint64_t bytes;
    unsigned ended;
    int32_t result;
};

void loop_fixture_on_recv(void *sink, struct slice bytes, int32_t result);

#endif
