#include "tests/support/command_maker.h"

#include "base/assert.h"

Holdfastpb__Command *command_new(struct arena *a)
{
    Holdfastpb__Command *c = arena_alloc(a, sizeof *c);
    ASSERT(c);
    holdfastpb__command__init(c);
    return c;
}

Holdfastpb__Command *put_of(struct arena *a, const char *key, int64_t lease)
{
    Holdfastpb__Command *c = command_new(a);
    c->command_case = HOLDFASTPB__COMMAND__COMMAND_PUT;
    c->put = make_put(a, key, "v");
    c->put->lease = lease;
    return c;
}

Holdfastpb__Command *delete_of(struct arena *a, const char *key, const char *end)
{
    Holdfastpb__Command *c = command_new(a);
    c->command_case = HOLDFASTPB__COMMAND__COMMAND_DELETE_RANGE;
    c->delete_range = make_delete(a, key, end);
    return c;
}

Holdfastpb__Command *txn_of(struct arena *a, make_op *then, make_op *or_else)
{
    Holdfastpb__Command *c = command_new(a);
    c->command_case = HOLDFASTPB__COMMAND__COMMAND_TXN;
    c->txn = make_txn_empty(a);
    make_then(a, c->txn, then);
    make_else(a, c->txn, or_else);
    return c;
}

Holdfastpb__Command *grant_of(struct arena *a, int64_t id)
{
    Holdfastpb__Command *c = command_new(a);
    c->command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_GRANT;
    c->lease_grant = arena_alloc(a, sizeof *c->lease_grant);
    holdfastpb__lease_grant__init(c->lease_grant);
    c->lease_grant->id = id;
    c->lease_grant->ttl_s = 60;
    return c;
}

Holdfastpb__Command *revoke_of(struct arena *a, int64_t id)
{
    Holdfastpb__Command *c = command_new(a);
    c->command_case = HOLDFASTPB__COMMAND__COMMAND_LEASE_REVOKE;
    c->lease_revoke = arena_alloc(a, sizeof *c->lease_revoke);
    holdfastpb__lease_revoke__init(c->lease_revoke);
    c->lease_revoke->n_ids = 1;
    c->lease_revoke->ids = arena_alloc(a, REVOKE_IDS_MAX * sizeof *c->lease_revoke->ids);
    c->lease_revoke->ids[0] = id;
    return c;
}

Holdfastpb__Command *compaction_of(struct arena *a, int64_t revision)
{
    Holdfastpb__Command *c = command_new(a);
    c->command_case = HOLDFASTPB__COMMAND__COMMAND_COMPACTION;
    c->compaction = arena_alloc(a, sizeof *c->compaction);
    etcdserverpb__compaction_request__init(c->compaction);
    c->compaction->revision = revision;
    return c;
}

Holdfastpb__Command *revoke_also(Holdfastpb__Command *revoke, int64_t id)
{
    ASSERT(revoke->lease_revoke->n_ids < REVOKE_IDS_MAX);
    revoke->lease_revoke->ids[revoke->lease_revoke->n_ids++] = id;
    return revoke;
}
