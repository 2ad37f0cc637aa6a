#include "base/component.h"

void components_turn_end(const struct component *table, size_t count)
{
    for (const struct component *c = table; c < table + count; c++)
        if (c->ops && c->ops->turn_end)
            c->ops->turn_end(c->self);
}

void components_stop(const struct component *table, size_t count)
{
    for (const struct component *c = table; c < table + count; c++)
        if (c->ops && c->ops->stop)
            c->ops->stop(c->self);
}

bool component_close(struct component *c)
{
    if (!c->ops)
        return true;
    if (!c->is_draining && c->ops->drain)
        c->ops->drain(c->self);
    c->is_draining = true;
    if (c->ops->is_idle && !c->ops->is_idle(c->self))
        return false;
    if (c->ops->free)
        c->ops->free(c->self);
    *c = (struct component){ 0 };
    return true;
}
