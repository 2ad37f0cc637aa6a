#include "base/component.h"

#include <criterion/criterion.h>

struct fake {
    char name;
    bool is_busy;
};

static char calls[64];
static size_t calls_size;

static void record(const struct fake *f, char call)
{
    calls[calls_size++] = f->name;
    calls[calls_size++] = call;
}

static void fake_turn_end(void *self)
{
    record(self, 't');
}

static void fake_stop(void *self)
{
    record(self, 's');
}

static void fake_drain(void *self)
{
    record(self, 'd');
}

static bool fake_is_idle(const void *self)
{
    const struct fake *f = self;
    return !f->is_busy;
}

static void fake_free(void *self)
{
    record(self, 'f');
}

static const struct component_ops ops = {
    .turn_end = fake_turn_end,
    .stop = fake_stop,
    .drain = fake_drain,
    .is_idle = fake_is_idle,
    .free = fake_free,
};

Test(component, only_open_components_are_called_and_in_order)
{
    static const struct component_ops none;
    struct fake a = { .name = 'A' }, b = { .name = 'B' };
    struct component table[] = {
        { .ops = &ops, .self = &a }, { 0 }, { .ops = &none }, { .ops = &ops, .self = &b }
    };
    components_turn_end(table, 4);
    components_stop(table, 4);
    for (size_t i = 0; i < 4; i++)
        cr_assert(component_close(&table[i]));
    components_turn_end(table, 4);
    cr_assert_str_eq(calls, "AtBtAsBsAdAfBdBf");
}

Test(component, a_busy_component_drains_once_and_is_freed_when_idle)
{
    struct fake a = { .name = 'A', .is_busy = true };
    struct component c = { .ops = &ops, .self = &a };
    cr_assert_not(component_close(&c));
    components_turn_end(&c, 1);
    cr_assert_not(component_close(&c));
    a.is_busy = false;
    cr_assert(component_close(&c));
    cr_assert(component_close(&c));
    cr_assert_str_eq(calls, "AdAtAf");
}
