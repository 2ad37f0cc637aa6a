#include "tests/faultfs/rules.h"

#include <errno.h>
#include <fnmatch.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

enum { PATTERN_BYTES = 256, ERRNO_MAX = 133 };

struct rule {
    enum call call;
    char pattern[PATTERN_BYTES];
    int error; /* 0: the call is held or delayed */
    int slow_ms;
    uint64_t passing;  /* calls to let through first */
    uint64_t left;     /* calls to affect after that */
    uint64_t until_ms; /* when the rule expires */
    uint64_t met;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t changed = PTHREAD_COND_INITIALIZER;
static struct rule rules[RULES_MAX];
static size_t rule_count;
static uint64_t releases; /* a held call waits for this to change */

static const char *const call_words[] = {
#define CALL_WORD(name, word) #word,
    CALLS(CALL_WORD)
#undef CALL_WORD
};

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* ---- calls ---- */

static struct rule *rule_find(enum call call, const char *path)
{
    for (size_t i = 0; i < rule_count; i++) {
        struct rule *rule = &rules[i];
        if (rule->call == call && rule->left > 0 && now_ms() < rule->until_ms &&
            fnmatch(rule->pattern, path, 0) == 0)
            return rule;
    }
    return NULL;
}

int rules_apply(enum call call, const char *path)
{
    pthread_mutex_lock(&lock);
    int error = 0, slow_ms = 0;
    struct rule *rule = rule_find(call, path);
    if (rule && rule->passing > 0) {
        rule->passing--;
        rule = NULL;
    }
    if (rule) {
        rule->left--;
        rule->met++;
        error = rule->error;
        slow_ms = rule->slow_ms;
        pthread_cond_broadcast(&changed);
    }
    uint64_t before = releases;
    while (rule && error == 0 && slow_ms == 0 && releases == before)
        pthread_cond_wait(&changed, &lock);
    pthread_mutex_unlock(&lock);
    if (slow_ms > 0)
        poll(NULL, 0, slow_ms);
    return -error;
}

/* ---- commands ---- */

static int error_of(const char *name)
{
    for (int error = 1; error <= ERRNO_MAX; error++) {
        const char *known = strerrorname_np(error);
        if (known && strcmp(known, name) == 0)
            return error;
    }
    return 0;
}

static bool call_of(const char *word, enum call *ret_call)
{
    for (size_t i = 0; i < CALL_COUNT; i++) {
        if (strcmp(call_words[i], word) != 0)
            continue;
        *ret_call = (enum call)i;
        return true;
    }
    return false;
}

/* Parses a limit: a number of calls ("3") or a duration ("3s"). */
static bool limit_set(struct rule *rule, const char *word)
{
    char *end;
    errno = 0;
    uint64_t number = strtoull(word, &end, 10);
    if (errno != 0 || end == word)
        return false;
    if (strcmp(end, "s") == 0)
        rule->until_ms = now_ms() + number * 1000;
    else
        rule->left = number;
    return *end == '\0' || strcmp(end, "s") == 0;
}

static int rule_add(char *const *words)
{
    struct rule rule = { .left = UINT64_MAX, .until_ms = UINT64_MAX };
    bool holds = strcmp(words[0], "hold") == 0, slows = strcmp(words[0], "slow") == 0;
    if (!words[1] || !words[2] || !call_of(words[1], &rule.call) ||
        strlen(words[2]) >= sizeof rule.pattern)
        return -EINVAL;
    memcpy(rule.pattern, words[2], strlen(words[2]) + 1);
    char *const *rest = words + 3;
    if (holds)
        rule.left = 1;
    else if (slows && (!*rest || (rule.slow_ms = (int)strtoul(*rest++, NULL, 10)) == 0))
        return -EINVAL;
    else if (!slows && (!*rest || (rule.error = error_of(*rest++)) == 0))
        return -EINVAL;
    if (*rest && !limit_set(&rule, *rest++))
        return -EINVAL;
    if (*rest && strcmp(*rest, "after") == 0 && rest[1]) {
        rule.passing = strtoull(rest[1], NULL, 10);
        rest += 2;
    }
    if (*rest)
        return -EINVAL;
    if (rule_count == RULES_MAX)
        return -ENOSPC;
    rules[rule_count++] = rule;
    return 0;
}

static int await(void)
{
    struct timespec deadline;
    clock_gettime(CLOCK_REALTIME, &deadline);
    deadline.tv_sec += AWAIT_S;
    int err = rule_count > 0 ? 0 : EINVAL;
    while (err == 0 && rule_count > 0 && rules[rule_count - 1].met == 0)
        err = pthread_cond_timedwait(&changed, &lock, &deadline);
    return -err;
}

/* Resumes held calls, and removes the `hold` rules or all rules. */
static int release(bool remove_all)
{
    releases++;
    size_t kept = 0;
    for (size_t i = 0; i < rule_count; i++)
        if (!remove_all && (rules[i].error != 0 || rules[i].slow_ms > 0))
            rules[kept++] = rules[i];
    rule_count = kept;
    pthread_cond_broadcast(&changed);
    return 0;
}

int rules_command(char *const *words)
{
    pthread_mutex_lock(&lock);
    int err = -EINVAL;
    if (strcmp(words[0], "hold") == 0 || strcmp(words[0], "fail") == 0 ||
        strcmp(words[0], "slow") == 0)
        err = rule_add(words);
    else if (strcmp(words[0], "await") == 0)
        err = await();
    else if (strcmp(words[0], "release") == 0 || strcmp(words[0], "clear") == 0)
        err = release(strcmp(words[0], "clear") == 0);
    pthread_mutex_unlock(&lock);
    return err;
}

size_t rules_print(char *to, size_t size)
{
    size_t used = 0;
    pthread_mutex_lock(&lock);
    for (size_t i = 0; i < rule_count && used < size; i++) {
        const struct rule *rule = &rules[i];
        int n = snprintf(to + used, size - used, "%s%s %s %s met=%llu\n",
                         now_ms() < rule->until_ms ? "" : "expired ",
                         rule->error != 0    ? "fail"
                         : rule->slow_ms > 0 ? "slow"
                                             : "hold",
                         call_words[rule->call], rule->pattern, (unsigned long long)rule->met);
        used += n > 0 ? (size_t)n : 0;
    }
    pthread_mutex_unlock(&lock);
    return used < size ? used : size;
}
