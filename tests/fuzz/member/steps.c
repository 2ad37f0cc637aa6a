/* The "member" target drives a complete member through all of its protocols. See cluster.h for the
 * oracles. */
#include "tests/fuzz/member/steps.h"

#include "base/assert.h"
#include "base/checksum.h"
#include "tests/fuzz/member/cluster.h"
#include "tests/fuzz/member/harness.h"
#include "tests/fuzz/member/peers.h"

enum {
    REPEAT_BITS = 6,
    STEPS_MAX = 200, /* including repetitions */
    PASS_PARTS = 4,  /* so that chained timers can fire */
    /* Stays below the lease checkpoint interval, because checkpoints change the state hash. */
    PASS_MS_MAX = 200 * 1000,
};
_Static_assert(STEP_KINDS <= 1 << STEP_KIND_BITS, "step kinds must fit in STEP_KIND_BITS");

static struct run {
    unsigned steps_left;
    uint64_t pass_ms_left;
} run;

/* Rendezvous hashing over the paths. */
const struct api_method *step_method(uint16_t number)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    const struct api_method *best = methods;
    uint64_t highest = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t hash = checksum(slice_of_text(methods[i].grpc_path), number);
        if (hash > highest) {
            highest = hash;
            best = &methods[i];
        }
    }
    return best;
}

static bool step_may_begin(void)
{
    if (run.steps_left == 0 || harness_has_stopped())
        return false;
    run.steps_left--;
    return true;
}

/* Runs the member after a step. Depending on the upper bits of the step's first byte, the next step
 * may arrive while this one is still in progress. */
static void member_run_after(uint8_t head)
{
    enum { SETTLE = -1 };
    static const int turns[] = { SETTLE, SETTLE, SETTLE, SETTLE, 0, 1, 2, 4 };
    int count = turns[head >> STEP_KIND_BITS];
    if (count == SETTLE)
        harness_settle();
    for (int i = 0; i < count; i++)
        harness_turn();
    clients_observe();
}

/* ---- steps ---- */

static void call(struct client *c, struct recipe *r)
{
    client_begin(c, step_method(fuzz_u16(&r->bytes)), r);
}

/* Calls the methods in reverse order, so that root disables authentication last. */
static void call_each(struct client *c, struct recipe *r)
{
    size_t count;
    const struct api_method *methods = service_methods(&count);
    while (count > 0 && step_may_begin()) {
        struct recipe copy = *r;
        client_begin(c, &methods[--count], &copy);
        member_run_after(0);
    }
}

static void log_in(struct client *c, struct recipe *r)
{
    (void)r;
    IGNORE(!clients_log_in(client_principal(c)), "earlier steps may have changed the password");
}

static void time_advance(struct recipe *r)
{
    uint64_t root = fuzz_u8(&r->bytes);
    uint64_t ms = root * root < run.pass_ms_left ? root * root : run.pass_ms_left;
    run.pass_ms_left -= ms;
    for (unsigned i = 0; i < PASS_PARTS; i++)
        harness_advance(ms / PASS_PARTS);
}

static void stall(struct recipe *r)
{
    harness_stall_clients(fuzz_u8(&r->bytes) % 2 == 1);
}

static void step_run(struct recipe r);

static void repeat(struct recipe *r)
{
    size_t count = recipe_size(r, REPEAT_BITS);
    for (unsigned i = 0; i < count; i++)
        step_run((struct recipe){ r->bytes, r->round + i });
}

static const struct {
    void (*by_client)(struct client *c, struct recipe *r);
    void (*by_peer)(struct recipe *r);
    void (*other)(struct recipe *r);
} kinds[STEP_KINDS] = {
    [STEP_CALL] = { .by_client = call },
    [STEP_CALL_EACH] = { .by_client = call_each },
    [STEP_MORE] = { .by_client = client_more },
    [STEP_END] = { .by_client = client_end },
    [STEP_CANCEL] = { .by_client = client_cancel },
    [STEP_HEADER] = { .by_client = client_header },
    [STEP_SPLIT] = { .by_client = client_split },
    [STEP_PAD] = { .by_client = client_pad },
    [STEP_FRAME] = { .by_client = client_frame },
    [STEP_GET] = { .by_client = client_get },
    [STEP_RAW] = { .by_client = client_raw },
    [STEP_HANG_UP] = { .by_client = client_hang_up },
    [STEP_LOG_IN] = { .by_client = log_in },
    [STEP_PEER_REQUEST] = { .by_peer = peer_step_request },
    [STEP_PEER_FORWARD] = { .by_peer = peer_step_forward },
    [STEP_PEER_MESSAGE] = { .by_peer = peer_step_message },
    [STEP_PEER_UNKNOWN] = { .by_peer = peer_step_unknown },
    [STEP_PEER_DIALLED] = { .by_peer = peer_step_dialled },
    [STEP_PEER_RESPONSE] = { .by_peer = peer_step_response },
    [STEP_PEER_ERROR] = { .by_peer = peer_step_error },
    [STEP_ADVANCE] = { .other = time_advance },
    [STEP_STALL] = { .other = stall },
    [STEP_REPEAT] = { .other = repeat },
};

static void step_run(struct recipe r)
{
    if (!step_may_begin())
        return;
    uint8_t head = fuzz_u8(&r.bytes);
    unsigned kind =
        head % (1u << STEP_KIND_BITS) < STEP_KINDS ? head % (1u << STEP_KIND_BITS) : STEP_CALL;
    if (kinds[kind].by_client) {
        struct client *c = client_of(fuzz_u8(&r.bytes));
        cluster_before(client_principal(c));
        kinds[kind].by_client(c, &r);
    } else if (kinds[kind].by_peer) {
        cluster_before(PRINCIPAL_ROOT);
        kinds[kind].by_peer(&r);
    } else {
        kinds[kind].other(&r);
    }
    member_run_after(head);
}

struct slice step_next(struct fuzz_reader *input)
{
    const struct slice separator = slice_of_text(STEP_SEPARATOR);
    struct slice left = input->left;
    const uint8_t *end = memmem(left.data, left.size, separator.data, separator.size);
    struct slice step = fuzz_take(input, end ? (size_t)(end - left.data) : left.size);
    fuzz_take(input, separator.size);
    return step;
}

static void input_run(struct slice input)
{
    struct fuzz_reader r = { input };
    run = (struct run){ STEPS_MAX, PASS_MS_MAX };
    cluster_open(input);
    peers_open();
    while (r.left.size > 0)
        step_run((struct recipe){ .bytes = { step_next(&r) } });
    cluster_close();
}

const struct fuzz_target fuzz_member = { "member", 150, input_run, member_seeds, member_mutate };
