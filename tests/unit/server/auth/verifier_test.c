#include "server/auth/verifier.h"

#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/support/fake_io.h"

enum { LOGINS_MAX = VERIFIER_WAITING_MAX, PENDING = -1 };

struct login {
    struct verifier_attempt attempt;
    char source[16], user[16], password[16];
    int result;
};

static struct fake_io *io;
static struct verifier verifier;
static struct login logins[LOGINS_MAX];
static size_t login_count;
static char hash[PASSWORD_HASH_BYTES + 1]; /* shared by all users */
static unsigned bcrypt_runs;
static const struct login *watched;
static unsigned runs_before_watched;

static const struct io_ops *fake_ops;
static void (*verifier_done)(struct io_job *job);

static void count_done(struct io_job *job)
{
    verifier_done(job);
    bcrypt_runs++;
    runs_before_watched += watched && watched->result == PENDING;
}

static void count_offload(struct io *counted, struct io_job *job)
{
    if (job->done != count_done)
        verifier_done = job->done;
    job->done = count_done;
    fake_ops->offload(counted, job);
}

static void password_set(const char *password)
{
    static const uint8_t salt[PASSWORD_SALT_BYTES] = "sixteen of them";
    cr_assert(password_hash(password, PASSWORD_COST_MIN, salt, hash));
}

static void setup(void)
{
    static struct io_ops ops;
    io = fake_io_new(1);
    fake_ops = fake_io_io(io)->ops;
    ops = *fake_ops;
    ops.offload = count_offload;
    fake_io_io(io)->ops = &ops;
    cr_assert(verifier_open(&verifier, &(struct verifier_options){ .io = fake_io_io(io) }));
    password_set("right");
}

static void cancel_all(void)
{
    for (size_t i = 0; i < login_count; i++)
        verifier_cancel(&verifier, &logins[i].attempt);
}

static void teardown(void)
{
    cancel_all();
    fake_io_run(io);
    verifier_close(&verifier);
    fake_io_free(io);
}

TestSuite(verifier, .init = setup, .fini = teardown);

static void on_done(struct verifier_attempt *attempt, enum verifier_result result)
{
    struct login *l = LIST_ENTRY(attempt, struct login, attempt);
    cr_assert_eq(l->result, PENDING);
    l->result = (int)result;
}

/* Expands the pattern "#" to a string that is unique to this login. */
static struct slice expand(char to[16], const char *pattern)
{
    if (strcmp(pattern, "#") == 0)
        snprintf(to, 16, "#%zu", login_count);
    else
        snprintf(to, 16, "%s", pattern);
    return slice_of_text(to);
}

static struct login *submit_until(const char *source, const char *user, const char *password,
                                  uint64_t deadline_ms)
{
    cr_assert_lt(login_count, LOGINS_MAX);
    struct login *l = &logins[login_count++];
    l->result = PENDING;
    l->attempt = (struct verifier_attempt){
        .source = expand(l->source, source),
        .user = expand(l->user, user),
        .password = expand(l->password, password),
        .deadline_ms = deadline_ms,
        .done = on_done,
    };
    memcpy(l->attempt.hash, hash, sizeof hash);
    verifier_submit(&verifier, &l->attempt);
    return l;
}

static struct login *submit(const char *source, const char *user, const char *password)
{
    return submit_until(source, user, password, UINT64_MAX);
}

static void submit_many(size_t count, const char *source, const char *user, const char *password)
{
    for (size_t i = 0; i < count; i++)
        submit(source, user, password);
}

/* Submits a login and returns its result without advancing the clock. */
static int result_of(const char *source, const char *user, const char *password)
{
    struct login *l = submit(source, user, password);
    fake_io_run(io);
    return l->result;
}

static void advance(uint64_t ms)
{
    fake_io_run(io);
    for (uint64_t i = 0; i < ms / VERIFIER_TICK_MS; i++) {
        fake_io_advance(io, VERIFIER_TICK_MS);
        fake_io_run(io);
    }
}

/* ---- every guess is charged ---- */

Test(verifier, cached_results_belong_to_one_user_and_one_stored_hash)
{
    cr_assert_eq(result_of("a", "ann", "right"), VERIFIER_CORRECT);
    cr_assert_eq(result_of("a", "ann", "new"), VERIFIER_WRONG);
    cr_assert_eq(result_of("a", "bob", "new"), VERIFIER_WRONG);
    cr_assert_eq(result_of("a", "ann", ""), VERIFIER_WRONG);
    cr_assert_eq(verifier.guesses, 3);
    password_set("new");
    cr_assert_eq(result_of("a", "ann", "right"), VERIFIER_WRONG);
    cr_assert_eq(result_of("a", "ann", "new"), VERIFIER_CORRECT);
}

Test(verifier, a_cancelled_guess_is_charged_and_the_cache_does_not_bypass_the_limit)
{
    cr_assert_eq(result_of("a", "ann", "right"), VERIFIER_CORRECT);
    for (int i = 0; i < 100; i++) {
        verifier_cancel(&verifier, &submit("a", "ann", "#")->attempt);
        fake_io_run(io);
    }
    cr_assert_eq(verifier.guesses, LOGIN_PAIR_BURST);
    struct login *right = submit("a", "ann", "right");
    advance(LOGIN_PAIR_INTERVAL_MS - VERIFIER_TICK_MS);
    cr_assert_eq(right->result, PENDING);
    advance(VERIFIER_TICK_MS);
    cr_assert_eq(right->result, VERIFIER_CORRECT,
                 "throttling delays a login but does not refuse it");
}

Test(verifier, the_cache_is_not_used_while_a_guess_would_have_to_wait)
{
    cr_assert_eq(result_of("a", "ann", "right"), VERIFIER_CORRECT);
    cr_assert_eq(result_of("a", "ann", "typo"), VERIFIER_WRONG);
    submit_many(VERIFIER_SLOTS, "a", "ann", "#");
    submit_many(VERIFIER_SLOTS, "a", "#", "#");
    cr_assert_eq(submit("a", "ann", "right")->result, PENDING);
    cr_assert_eq(submit("b", "ann", "right")->result, PENDING);
    cr_assert_eq(submit("a", "ann", "typo")->result, PENDING);
}

Test(verifier, distinct_passwords_that_are_cancelled_while_waiting_use_up_the_burst)
{
    cr_assert_eq(result_of("a", "ann", "right"), VERIFIER_CORRECT);
    submit_many(VERIFIER_SLOTS, "a", "ann", "#");
    submit_many(100, "a", "ann", "right");
    cancel_all();
    cr_assert_eq(result_of("a", "ann", "right"), VERIFIER_CORRECT, "repeats are charged once");
    submit_many(100, "a", "ann", "#");
    cancel_all();
    cr_assert_eq(result_of("a", "ann", "right"), PENDING);
    advance(LOGIN_PAIR_INTERVAL_MS);
    cr_assert_eq(logins[login_count - 1].result, VERIFIER_CORRECT);
}

Test(verifier, a_full_queue_refuses_right_and_wrong_passwords_alike)
{
    cr_assert_eq(result_of("b", "ann", "right"), VERIFIER_CORRECT);
    submit_many(VERIFIER_SLOTS + VERIFIER_WAITING_MAX / 2, "a", "#", "x");
    cr_assert_eq(submit("a", "ann", "wrong")->result, VERIFIER_BUSY);
    cr_assert_eq(submit("a", "ann", "right")->result, VERIFIER_BUSY);
    cr_assert_eq(submit("c", "ann", "right")->result, PENDING, "other sources have a share");
}

Test(verifier, a_few_sources_cannot_fill_the_queue)
{
    char source[16];
    for (int i = 0; i < 64; i++) {
        snprintf(source, sizeof source, "s%d", i);
        submit_many(250, source, "#", "x");
    }
    cr_assert_lt(verifier_waiting(&verifier), VERIFIER_WAITING_MAX * 3 / 4 + 64);
}

Test(verifier, new_known_sources_are_limited_per_user)
{
    cr_assert_eq(result_of("first", "ann", "right"), VERIFIER_CORRECT);
    submit_many(VERIFIER_NEW_SOURCES_BURST, "#", "ann", "right");
    cr_assert_eq(result_of("late", "ann", "right"), VERIFIER_CORRECT);
    cr_assert_not(submit("late", "ann", "right")->attempt.is_known);
    cr_assert(submit("first", "ann", "right")->attempt.is_known);
}

Test(verifier, concurrent_guesses_do_not_exceed_a_burst)
{
    cr_assert_eq(result_of("a", "ann", "#"), VERIFIER_WRONG);
    submit_many(100, "a", "ann", "#");
    advance(0);
    cr_assert_eq(verifier.guesses, LOGIN_PAIR_BURST);
    advance(2 * LOGIN_PAIR_INTERVAL_MS);
    cr_assert_eq(verifier.guesses, LOGIN_PAIR_BURST + 2);
    advance(VERIFIER_WAIT_MS - 2 * LOGIN_PAIR_INTERVAL_MS);
    cr_assert_eq(logins[login_count - 1].result, VERIFIER_THROTTLED);
    cr_assert_eq(verifier_waiting(&verifier), 0);
}

Test(verifier, a_source_is_limited_across_users)
{
    submit_many(2 * LOGIN_SOURCE_BURST, "a", "#", "x");
    advance(LOGIN_SOURCE_INTERVAL_MS);
    cr_assert_eq(verifier.guesses, LOGIN_SOURCE_BURST + 1);
    cr_assert_eq(result_of("b", "ann", "right"), VERIFIER_CORRECT);
}

Test(verifier, a_user_is_limited_across_sources_except_known_ones)
{
    cr_assert_eq(result_of("home", "ann", "right"), VERIFIER_CORRECT);
    submit_many(2 * LOGIN_USER_BURST, "#", "ann", "#");
    advance(LOGIN_USER_INTERVAL_MS);
    cr_assert_eq(verifier.guesses, LOGIN_USER_BURST + 1);
    cr_assert_eq(result_of("away", "ann", "right"), PENDING);
    cr_assert_eq(result_of("home", "ann", "right"), VERIFIER_CORRECT);
    cr_assert_eq(result_of("away", "bob", "right"), VERIFIER_CORRECT);
    password_set("new");
    cr_assert_eq(result_of("home", "ann", "new"), PENDING,
                 "knowing the old password does not help");
}

Test(verifier, throttling_is_reported_before_the_client_deadline)
{
    submit_many(LOGIN_PAIR_BURST, "a", "ann", "#");
    advance(0);
    struct login *l = submit_until("a", "ann", "right", io_now_ms(fake_io_io(io)) + 2000);
    advance(2000 - VERIFIER_TICK_MS);
    cr_assert_eq(l->result, VERIFIER_THROTTLED);
}

/* ---- correct logins are not locked out ---- */

Test(verifier, a_stale_password_is_charged_once)
{
    for (int round = 0; round < 10; round++) {
        submit_many(LOGIN_SOURCE_BURST, "a", "ann", "stale");
        cr_assert_eq(result_of("a", "ann", "right"), VERIFIER_CORRECT);
        cr_assert_eq(logins[login_count - 2].result, VERIFIER_WRONG);
    }
    cr_assert_eq(verifier.guesses, 1);
    cr_assert_leq(bcrypt_runs, VERIFIER_SLOTS + 1);
}

Test(verifier, concurrent_logins_with_the_same_password_share_one_check)
{
    submit_many(5000, "balancer", "ann", "right");
    submit_many(3000, "#", "ann", "right");
    advance(0);
    for (size_t i = 0; i < login_count; i++)
        cr_assert_eq(logins[i].result, VERIFIER_CORRECT);
    cr_assert_eq(bcrypt_runs, VERIFIER_SLOTS);
}

Test(verifier, slow_correct_passwords_are_not_charged)
{
    submit_many(2 * LOGIN_SOURCE_BURST, "balancer", "#", "right");
    advance(0);
    for (size_t i = 0; i < login_count; i++)
        cr_assert_eq(logins[i].result, VERIFIER_CORRECT);
}

Test(verifier, guesses_for_one_user_do_not_delay_others_at_the_same_source)
{
    submit_many(1000, "a", "root", "#");
    cr_assert_eq(result_of("a", "ann", "right"), VERIFIER_CORRECT);
}

Test(verifier, sources_take_turns)
{
    cr_assert_eq(result_of("b", "bob", "typo"), VERIFIER_WRONG);
    cr_assert_eq(result_of("home", "ann", "right"), VERIFIER_CORRECT);
    submit_many(LOGIN_SOURCE_BURST, "a", "#", "x");
    cr_assert_eq(submit("home", "ann", "right")->result, VERIFIER_CORRECT, "known source: no wait");
    struct login *l = submit("b", "bob", "right");
    while (l->result == PENDING)
        cr_assert(fake_io_step(io));
    cr_assert_leq(verifier.guesses, 1 + 2 * VERIFIER_SLOTS);
}

Test(verifier, a_users_known_sources_share_their_turns_and_queue_space)
{
    enum { SOURCES = 200 };
    char source[16];
    cr_assert_eq(result_of("home", "root", "right"), VERIFIER_CORRECT);
    for (int i = 0; i < SOURCES; i++) {
        snprintf(source, sizeof source, "s%d", i);
        cr_assert_eq(result_of(source, "ann", "right"), VERIFIER_CORRECT);
    }
    submit_many(VERIFIER_SLOTS, "s0", "ann", "#");
    struct login *root = submit("home", "root", "right");
    for (int i = 1; i < SOURCES; i++) {
        snprintf(source, sizeof source, "s%d", i);
        submit_many(60, source, "ann", "#");
    }
    cr_assert_leq(verifier_waiting(&verifier), VERIFIER_WAITING_MAX / 2 + 1);
    watched = root;
    fake_io_run(io);
    cr_assert_eq(root->result, VERIFIER_CORRECT);
    cr_assert_leq(runs_before_watched, 2 * VERIFIER_SLOTS);
}

Test(verifier, a_source_without_failures_has_priority_over_guessers)
{
    char source[16];
    for (int i = 0; i < 50; i++) {
        snprintf(source, sizeof source, "bot %d", i);
        submit_many(LOGIN_PAIR_BURST, source, "ann", "#");
    }
    advance(0);
    struct login *l = submit("new", "ann", "right");
    advance(LOGIN_USER_INTERVAL_MS);
    cr_assert_eq(l->result, VERIFIER_CORRECT);
}

Test(verifier, a_new_guess_does_not_overtake_a_waiting_login)
{
    submit_many(LOGIN_PAIR_BURST, "a", "ann", "#");
    advance(0);
    fake_io_advance(io, VERIFIER_TICK_MS / 2);
    struct login *l = submit("a", "ann", "right");
    advance(LOGIN_PAIR_INTERVAL_MS - VERIFIER_TICK_MS);
    fake_io_advance(io, VERIFIER_TICK_MS / 2); /* the bucket drains between two ticks */
    submit("a", "ann", "#");
    advance(VERIFIER_TICK_MS);
    cr_assert_eq(l->result, VERIFIER_CORRECT);
}
