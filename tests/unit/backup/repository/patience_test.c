/* Tests patient calls against a store that fails on demand, and whose pauses take no time. */
#include "backup/repository/patience.h"

#include <criterion/criterion.h>

#include "backup/repository/kind.h"

static int failures; /* still to come */
static enum repository_err failure = REPOSITORY_E_UNAVAILABLE;
static uint64_t paused_ms;
static int reports;
static bool cancels;
static char visited[64];

static enum repository_err attempt(struct repository *r)
{
    return failures-- > 0 ? repository_fail(r, failure, "busy") : REPOSITORY_OK;
}

static enum repository_err store_get(struct repository *r, const char *, uint64_t, uint8_t *,
                                     size_t, struct repository_got *ret_got)
{
    *ret_got = (struct repository_got){};
    return attempt(r);
}

static enum repository_err store_remove(struct repository *r, const char *)
{
    return attempt(r);
}

/* Each failure comes after the first name. */
static enum repository_err names_visit(struct repository *r, const char *const names[3],
                                       const char *after, repository_visit_fn *visit, void *owner)
{
    enum repository_err err = REPOSITORY_OK;
    for (size_t i = 0; i < 3 && err == REPOSITORY_OK; i++)
        if (strcmp(names[i], after) > 0 &&
            visit(owner, &(struct repository_entry){ .name = names[i] }))
            err = attempt(r);
    return err;
}

static enum repository_err store_list(struct repository *r, const char *, const char *after,
                                      repository_visit_fn *visit, void *owner)
{
    return names_visit(r, (const char *[]){ "a", "b", "c" }, after, visit, owner);
}

static enum repository_err store_list_dirs(struct repository *r, const char *, const char *after,
                                           repository_visit_fn *visit, void *owner)
{
    return names_visit(r, (const char *[]){ "a/", "b/", "c/" }, after, visit, owner);
}

/* Denies the write once the outage is over. */
static enum repository_err store_put_begin(struct repository *r, const char *, enum repository_mode,
                                           struct repository_put **)
{
    return attempt(r) ?: repository_fail(r, REPOSITORY_E_DENIED, "denied");
}

static void store_pause(struct repository *r, uint32_t ms)
{
    paused_ms += ms;
    if (cancels)
        repository_cancel(r);
}

static void on_wait(void *, const char *why, uint64_t left_ms)
{
    cr_assert_str_eq(why, "busy");
    cr_assert_eq(left_ms, PATIENCE_DEFAULT_MS);
    reports++;
}

static bool on_entry(void *, const struct repository_entry *entry)
{
    memcpy(visited + strlen(visited), entry->name, strlen(entry->name));
    return true;
}

static const struct repository_kind kind = { .put_begin = store_put_begin,
                                             .get = store_get,
                                             .list = store_list,
                                             .list_dirs = store_list_dirs,
                                             .remove = store_remove,
                                             .pause = store_pause };
static struct repository first = { .kind = &kind }, second = { .kind = &kind };
static struct patience patience = { .limit_ms = PATIENCE_DEFAULT_MS, .on_wait = on_wait };

static void setup(void)
{
    patience_set((struct repository *[]){ &first, &second }, 2, &patience);
}

TestSuite(patience, .init = setup);

static enum repository_err get(struct repository *r)
{
    return repository_get(r, "x", 0, (uint8_t[1]){}, 1, &(struct repository_got){});
}

Test(patience, an_outage_that_was_waited_out_leaves_no_trace)
{
    failures = 20;
    cr_assert_eq(get(&first), REPOSITORY_OK);
    cr_assert_gt(paused_ms, 120'000);
    failures = 3;
    cr_assert_eq(repository_remove(&second, "x"), REPOSITORY_OK);
    cr_assert_not(repository_had_outage(&first) || repository_had_outage(&second));
    cr_assert_eq(reports, 1);
}

Test(patience, once_one_call_has_given_up_no_other_waits)
{
    struct error error;
    failures = 1000;
    cr_assert_eq(get(&first), REPOSITORY_E_UNAVAILABLE);
    repository_explain(&first, &error);
    cr_assert_str_eq(error.message, "busy (still failing after 5m0s)");
    cr_assert(error.cause == CAUSE_TRANSIENT && repository_had_outage(&first));
    cr_assert_leq(paused_ms, PATIENCE_DEFAULT_MS);
    paused_ms = 0;
    cr_assert_eq(get(&second), REPOSITORY_E_UNAVAILABLE);
    cr_assert_eq(paused_ms, 0);
}

Test(patience, only_a_patient_handle_waits_and_only_for_an_outage)
{
    struct repository other = { .kind = &kind };
    failures = 2;
    cr_assert_eq(get(&other), REPOSITORY_E_UNAVAILABLE);
    failure = REPOSITORY_E_DENIED;
    cr_assert_eq(get(&first), REPOSITORY_E_DENIED);
    cr_assert_eq(paused_ms, 0);
}

Test(patience, a_listing_resumes_after_its_last_name)
{
    failures = 2;
    cr_assert_eq(repository_list(&first, "", "", on_entry, nullptr), REPOSITORY_OK);
    failures = 2;
    cr_assert_eq(repository_list_dirs(&first, "", "", on_entry, nullptr), REPOSITORY_OK);
    cr_assert_str_eq(visited, "abca/b/c/");
}

Test(patience, a_denial_says_nothing_about_an_earlier_attempt_to_create)
{
    failures = 1;
    cr_assert_eq(repository_create(&first, "x", slice_of_text("x")), REPOSITORY_E_DENIED);
    cr_assert_not(repository_put_was_refused(&first));
}

Test(patience, a_cancellation_ends_the_wait)
{
    failures = 1000;
    cancels = true;
    cr_assert_eq(get(&first), REPOSITORY_E_CANCELLED);
    cr_assert_eq(failures, 999);
}
