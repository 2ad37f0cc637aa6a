/* log.h: structured logging, with one event per line in JSON or console format.
 *
 * Only server/ and the edges of rpc/ log; the libraries below them just return errors. Field names
 * and layout follow etcd's (zap): level, ts, caller, msg, then the fields.
 * Thread:   any; a line is never split across calls of write(2).
 * Bounds:   a line has at most LOG_LINE_BYTES_MAX bytes. Text that does not fit ends with "..." and
 *           later fields are omitted, but the line is still a valid JSON object.
 * Errors:   a line that a pipe, socket or terminal cannot take immediately is dropped and counted
 *           (I10), as is one that does not fit in a file's queue. Only a fatal one waits, for up to
 *           LOG_FATAL_WAIT_MS. */
#ifndef BASE_LOG_H
#define BASE_LOG_H

#include "base/slice.h"

enum { LOG_LINE_BYTES_MAX = 4096, LOG_OUTPUTS_MAX = 16, LOG_FATAL_WAIT_MS = 1000 };
enum { LOG_FILE_QUEUE_BYTES = 256 << 10, LOG_FILE_WAIT_MS = 10 };

enum log_level { LOG_DEBUG, LOG_INFO, LOG_WARN, LOG_ERROR, LOG_FATAL };
enum log_format { LOG_JSON, LOG_CONSOLE };

enum log_field_type {
    LOG_FIELD_END,
    LOG_FIELD_TEXT,
    LOG_FIELD_NUMBER,
    LOG_FIELD_SECONDS, /* given in microseconds */
    LOG_FIELD_ID,
};

struct log_field {
    const char *name;
    enum log_field_type type;
    struct slice text;
    uint64_t number;
};

/* Passed to log_setup at startup, before other threads exist. The descriptors are borrowed. wall_ms
 * supplies the timestamps, so that simulated runs print simulated time. */
struct log_options {
    enum log_level level_min;
    enum log_format format;
    int fds[LOG_OUTPUTS_MAX]; /* each line goes to all of them */
    size_t fd_count;
    uint64_t (*wall_ms)(void *owner);
    void *wall_owner;
};

enum { LOG_TIME_BYTES = 25 };

/* Writes Unix time as "2026-12-21T03:55:13.123Z" and a NUL. */
void log_time_format(uint64_t wall_ms, char to[LOG_TIME_BYTES]);

void log_setup(const struct log_options *options);
bool log_is_on(enum log_level level);

/* Gives each output that is a regular file a thread and a queue until the process exits, so that a
 * stalled disk delays the caller by at most LOG_FILE_WAIT_MS. If no thread can be started, callers
 * write that file themselves. Call it once, after log_setup and after blocking signals. */
void log_threads_start(void);

/* Waits for those queues like a fatal line. Call it before an exec; exit(3) does so itself. */
void log_drain(void);

/* Returns the number of lines that at least one output did not take. */
uint64_t log_lines_dropped(void);

/* Writes plain text to stderr before the process exits, and waits like a fatal line. Safe in a
 * signal handler. */
void log_fatal_text(const char *text);

static inline struct log_field log_text(const char *name, const char *text)
{
    return (struct log_field){ name, LOG_FIELD_TEXT, slice_of_text(text ? text : ""), 0 };
}

static inline struct log_field log_bytes(const char *name, struct slice text)
{
    return (struct log_field){ name, LOG_FIELD_TEXT, text, 0 };
}

static inline struct log_field log_number(const char *name, uint64_t number)
{
    return (struct log_field){ name, LOG_FIELD_NUMBER, { 0 }, number };
}

static inline struct log_field log_seconds(const char *name, uint64_t us)
{
    return (struct log_field){ name, LOG_FIELD_SECONDS, { 0 }, us };
}

/* Logs a member or cluster ID in hexadecimal, as etcd does. */
static inline struct log_field log_id(const char *name, uint64_t id)
{
    return (struct log_field){ name, LOG_FIELD_ID, { 0 }, id };
}

/* fields ends with LOG_FIELD_END. Use the macros below. */
void log_event(enum log_level level, const char *file, int line, const char *msg,
               const struct log_field *fields);

#define LOG_AT(level, msg, ...)                                                       \
    do {                                                                              \
        if (log_is_on(level))                                                         \
            log_event((level), __FILE__, __LINE__, (msg),                             \
                      (const struct log_field[]){ __VA_ARGS__ __VA_OPT__(, ){ 0 } }); \
    } while (0)

#define LOG_DEBUGF(msg, ...) LOG_AT(LOG_DEBUG, msg __VA_OPT__(, ) __VA_ARGS__)
#define LOG_INFOF(msg, ...)  LOG_AT(LOG_INFO, msg __VA_OPT__(, ) __VA_ARGS__)
#define LOG_WARNF(msg, ...)  LOG_AT(LOG_WARN, msg __VA_OPT__(, ) __VA_ARGS__)
#define LOG_ERRORF(msg, ...) LOG_AT(LOG_ERROR, msg __VA_OPT__(, ) __VA_ARGS__)

#endif
