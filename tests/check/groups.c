#include "tests/check/groups.h"

#include <stdlib.h>

static uint32_t root_of(const struct check_groups *g, uint32_t key)
{
    while (g->parents[key] != key) {
        g->parents[key] = g->parents[g->parents[key]]; /* path halving */
        key = g->parents[key];
    }
    return key;
}

static void indexes_assign(struct check_groups *g, const struct check_calls *c, uint32_t *counts)
{
    bool *is_placed = (bool *)(counts + c->key_count + 1);
    for (size_t i = 0; i < c->step_count; i++) {
        uint32_t key = c->steps[i].key, root = root_of(g, key);
        if (is_placed[key])
            continue;
        is_placed[key] = true;
        g->indexes[key] = counts[root]++;
        if (counts[root] > g->key_count_max)
            g->key_count_max = counts[root];
    }
}

bool check_groups_open(struct check_groups *g, const struct check_calls *c)
{
    size_t count = (size_t)c->key_count + 1;
    *g = (struct check_groups){ 0 };
    g->parents = malloc(count * sizeof *g->parents);
    g->indexes = calloc(count, sizeof *g->indexes);
    uint32_t *counts = calloc(count, sizeof *counts + sizeof(bool));
    bool ok = g->parents && g->indexes && counts;
    for (uint32_t k = 0; ok && k < count; k++)
        g->parents[k] = k;
    for (size_t i = 0; ok && i < c->count; i++) {
        struct check_span steps = c->calls[i].steps;
        for (uint32_t n = 1; n < steps.count; n++)
            g->parents[root_of(g, c->steps[steps.first + n].key)] =
                root_of(g, c->steps[steps.first].key);
    }
    if (ok)
        indexes_assign(g, c, counts);
    free(counts);
    return ok;
}

void check_groups_close(struct check_groups *g)
{
    free(g->parents);
    free(g->indexes);
    *g = (struct check_groups){ 0 };
}

uint32_t check_groups_of(const struct check_groups *g, const struct check_calls *c,
                         const struct check_call *txn)
{
    return txn->steps.count > 0 ? root_of(g, c->steps[txn->steps.first].key) : 0;
}
