/* Sets: :add [set element], :read [set [element ...]]. Once an element has been added or read, it
 * must appear exactly once in every read invoked later. No other element may appear. Numbers are
 * below 2^32. The result is inconclusive if an added element is never read. */
#include <inttypes.h>

#include "tests/check/scan.h"

struct element {
    struct element *next; /* in the same set */
    int64_t number;
    bool is_present; /* definitely present since event present_i */
    bool has_failed;
    uint64_t present_i;
    uint64_t read_i; /* the last read that returned it; 0: none */
};

struct set {
    struct set *next; /* the list starts at the scan's state */
    bool is_listed;
    struct element *elements;
};

/* Returns whether both numbers fit in an element's ID. */
static bool fit_in_id(int64_t set, int64_t element)
{
    return ((uint64_t)set | (uint64_t)element) >> 32 == 0;
}

static struct element *element_of(struct check_scan *w, struct set *set, int64_t set_number,
                                  int64_t number)
{
    bool is_new;
    struct element *e =
        scan_record(w, (uint64_t)set_number << 32 | (uint64_t)number, sizeof *e, &is_new);
    if (e && is_new) {
        *e = (struct element){ .next = set->elements, .number = number };
        set->elements = e;
    }
    return e;
}

/* Finds or creates a set. Returns NULL if out of memory. */
static struct set *set_of(struct check_scan *w, int64_t number)
{
    struct set *set = scan_record(w, UINT64_MAX - (uint64_t)number, sizeof *set, NULL);
    if (set && !set->is_listed) {
        *set = (struct set){ .next = w->state, .is_listed = true };
        w->state = set;
    }
    return set;
}

static bool add_check(struct check_scan *w, const struct check_event *e)
{
    int64_t at[2];
    if (!scan_numbers(w, e->value, 2, at))
        return false;
    if (!fit_in_id(at[0], at[1]))
        return scan_malformed(w, "numbers must be below 2^32");
    struct set *set = set_of(w, at[0]);
    struct element *element = set ? element_of(w, set, at[0], at[1]) : NULL;
    if (!element)
        return false;
    element->has_failed = e->end == CHECK_FAIL;
    if (element->has_failed && element->read_i > 0)
        return scan_violation(w, "failed add seen", "element %" PRId64 " of set %" PRId64, at[1],
                              at[0]);
    if (e->end == CHECK_OK && !element->is_present) {
        element->is_present = true;
        element->present_i = e->i;
    }
    return true;
}

static bool read_check(struct check_scan *w, const struct check_event *e)
{
    const struct edn *number = edn_child(e->value, 0), *row = edn_child(e->value, 1);
    if (!number || number->kind != EDN_INTEGER || !fit_in_id(number->integer, 0) ||
        !edn_is_collection(row))
        return scan_malformed(w, "the :value of a :read must be [set [element ...]]");
    struct set *set = set_of(w, number->integer);
    if (!set)
        return false;
    for (const struct edn *each = row->first; each; each = each->next) {
        struct element *element =
            map_get(&w->records, (uint64_t)number->integer << 32 | (uint64_t)each->integer);
        if (each->kind != EDN_INTEGER || !fit_in_id(0, each->integer) || !element)
            return scan_violation(w, "element never added", "%.*s in set %" PRId64,
                                  (int)each->text.size, (const char *)each->text.data,
                                  number->integer);
        if (element->has_failed)
            return scan_violation(w, "failed add seen", "element %" PRId64 " of set %" PRId64,
                                  each->integer, number->integer);
        if (element->read_i == e->i)
            return scan_violation(w, "duplicate element", "%" PRId64 " in one read of set %" PRId64,
                                  each->integer, number->integer);
        element->read_i = e->i;
    }
    for (struct element *each = set->elements; each; each = each->next) {
        bool is_read = each->read_i == e->i;
        if (each->is_present && each->present_i < e->invoke_i && !is_read)
            return scan_violation(w, "element lost", "%" PRId64 " is missing from set %" PRId64,
                                  each->number, number->integer);
        if (is_read && !each->is_present) {
            each->is_present = true;
            each->present_i = e->i;
        }
    }
    return true;
}

static bool step(struct check_scan *w, const struct check_event *e)
{
    if (edn_is_keyword(e->f, "add"))
        return add_check(w, e);
    if (!edn_is_keyword(e->f, "read"))
        return scan_malformed(w, "unsupported :f for this model");
    return e->end != CHECK_OK || read_check(w, e);
}

static bool finish(struct check_scan *w)
{
    for (const struct set *set = w->state; set; set = set->next) {
        for (const struct element *e = set->elements; e; e = e->next) {
            if (e->is_present && e->read_i == 0)
                return scan_inconclusive(w, "elements were added after the last read");
        }
    }
    return true;
}

const struct check_scan_model check_scan_set = {
    .name = "set",
    .step = step,
    .finish = finish,
};
