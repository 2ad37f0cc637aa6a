#include <criterion/criterion.h>
#include <ctype.h>
#include <string.h>

#include "server/node/flow/write_order.h"

/* Each write is a letter that also names its user: m is the member and r is root. A capital letter
 * is a forwarded write. */
static struct write_order order;
static char taken[32];
static size_t capacity;
static char refused;

static void setup(void)
{
    write_order_init(&order);
}

static void done(void)
{
    write_order_done(&order);
}

TestSuite(write_order, .init = setup, .fini = done);

static bool take(void *owner, const struct waiting_write *write)
{
    (void)owner;
    const char *letter = write->request;
    if (strlen(taken) == capacity || letter[0] == refused)
        return false;
    taken[strlen(taken)] = letter[0];
    return true;
}

static const char *serve(const char *waiting, size_t count_max)
{
    char letters[sizeof taken];
    memset(taken, 0, sizeof taken);
    capacity = count_max;
    write_order_begin(&order);
    for (size_t i = 0; waiting[i]; i++) {
        letters[i] = waiting[i];
        uint8_t user = (uint8_t)tolower(waiting[i]);
        struct waiting_write write = { .request = &letters[i],
                                       .priority = user == 'm'   ? WRITE_PRIORITY_MEMBER
                                                   : user == 'r' ? WRITE_PRIORITY_ROOT
                                                                 : WRITE_PRIORITY_USER,
                                       .is_forwarded = user != waiting[i] };
        cr_assert(write_order_add(&order, write, slice_of(&user, 1)));
    }
    write_order_serve(&order, take, NULL);
    return taken;
}

Test(write_order, serves_the_member_then_root_then_users_in_turn)
{
    cr_assert_str_eq(serve("aaaAbbrRmM", 10), "mMrRaAbaba");
}

Test(write_order, a_refused_write_holds_up_only_its_own_queue)
{
    refused = 'r';
    cr_assert_str_eq(serve("rraRb", 10), "Rab");
}

Test(write_order, turns_continue_in_the_next_round)
{
    cr_assert_str_eq(serve("aaabc", 1), "a");
    cr_assert_str_eq(serve("aabc", 0), "");
    cr_assert_str_eq(serve("aabc", 1), "b");
    cr_assert_str_eq(serve("aac", 1), "c");
    cr_assert_str_eq(serve("aa", 1), "a");
    cr_assert_str_eq(serve("b", 5), "b"); /* the last write of `a` was cancelled */
}

static bool take_next(void *next, const struct waiting_write *write)
{
    cr_assert_eq(write->request, (*(char **)next)++);
    return true;
}

Test(write_order, keeps_the_order_of_a_queue)
{
    static char requests[1000];
    char *next = requests;
    write_order_begin(&order);
    for (size_t i = 0; i < sizeof requests; i++) {
        struct waiting_write write = { &requests[i], WRITE_PRIORITY_USER, false };
        cr_assert(write_order_add(&order, write, slice_of_text("ann")));
    }
    write_order_serve(&order, take_next, &next);
    cr_assert_eq(next, requests + sizeof requests);
}
