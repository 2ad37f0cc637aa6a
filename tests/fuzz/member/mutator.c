/* Mutates inputs at the level of steps. Starting a member costs as much as dozens of steps, so a
 * mutation that adds several steps explores far more per second than one that changes a byte. */
#include "tests/fuzz/member/steps.h"

enum {
    STEPS_KEPT_MAX = 32, /* longer inputs only shrink */
    STEPS_ADDED_MAX = 12,
    WEIGHT_DEPTH = 3,
    TOURNAMENT_SIZE = 16,
};

/* Counts the fields of a message, including those of its submessages. */
static unsigned weight_of(const ProtobufCMessageDescriptor *type, unsigned depth)
{
    unsigned weight = type->n_fields;
    for (unsigned i = 0; i < type->n_fields && depth > 1; i++) {
        if (type->fields[i].type == PROTOBUF_C_TYPE_MESSAGE)
            weight += weight_of(type->fields[i].descriptor, depth - 1);
    }
    return weight;
}

/* Half of the calls go to the methods with the most complex requests. */
static uint16_t method_pick(struct prng *prng)
{
    uint16_t best = 0;
    unsigned best_weight = 0;
    for (unsigned left = prng_below(prng, 2) == 0 ? 1 : TOURNAMENT_SIZE; left > 0; left--) {
        uint16_t number = (uint16_t)prng_next(prng);
        unsigned weight = weight_of(step_method(number)->request, WEIGHT_DEPTH);
        if (weight >= best_weight) {
            best = number;
            best_weight = weight;
        }
    }
    return best;
}

/* Picks a step kind. Peer steps are mixed only with root's, since both disable the checks for
 * unauthorized changes. */
static enum step_kind kind_pick(struct prng *prng, enum principal principal)
{
    enum step_kind kind =
        prng_below(prng, 2) == 0 ? STEP_CALL : (enum step_kind)prng_below(prng, STEP_KINDS);
    bool is_peer = kind >= STEP_PEER_REQUEST && kind < STEP_ADVANCE;
    bool is_slow = kind == STEP_CALL_EACH || kind == STEP_REPEAT;
    if ((is_peer && principal != PRINCIPAL_ROOT) || (is_slow && prng_below(prng, 4) > 0))
        return STEP_CALL;
    return kind;
}

static void step_put(struct fuzz_writer *w, struct prng *prng, enum principal principal,
                     enum protocol protocol)
{
    enum step_kind kind = kind_pick(prng, principal);
    fuzz_put_u8(w, kind | (uint8_t)(prng_next(prng) << STEP_KIND_BITS));
    if (kind == STEP_REPEAT) {
        fuzz_put_u8(w, (unsigned)prng_below(prng, 8));
        step_put(w, prng, principal, protocol);
        return;
    }
    if (kind < STEP_PEER_REQUEST)
        fuzz_put_u8(w, client_number(principal, protocol));
    const ProtobufCMessageDescriptor *request = NULL;
    if (kind == STEP_CALL) {
        uint16_t method = method_pick(prng);
        fuzz_put_u16(w, method);
        request = step_method(method)->request;
    }
    recipe_put_random(w, request, prng);
}

/* Appends steps for one principal. Most use the same client, so that streams get further
 * requests. */
static void steps_put(struct fuzz_writer *w, struct prng *prng)
{
    enum principal principal = (enum principal)prng_below(prng, PRINCIPALS);
    enum protocol protocol = (enum protocol)prng_below(prng, PROTOCOLS);
    for (uint64_t i = 0, count = 1 + prng_below(prng, STEPS_ADDED_MAX); i < count; i++) {
        if (prng_below(prng, 4) == 0)
            protocol = (enum protocol)prng_below(prng, PROTOCOLS);
        step_put(w, prng, principal, protocol);
        fuzz_put(w, slice_of_text(STEP_SEPARATOR));
    }
}

size_t member_mutate(struct prng *prng, uint8_t *bytes, size_t size, size_t capacity)
{
    static struct fuzz_writer w;
    struct fuzz_reader r = { slice_of(bytes, size) };
    size_t count = 0;
    for (; r.left.size > 0; count++)
        step_next(&r);
    if (size > sizeof w.bytes / 2)
        return 0;
    /* Replaces the steps from `first` to `end`. */
    bool is_full = count >= STEPS_KEPT_MAX;
    size_t first = prng_below(prng, count + 1);
    size_t end = first + (is_full || prng_below(prng, 2) == 0 ? prng_below(prng, count + 1) : 0);
    w.size = 0;
    r.left = slice_of(bytes, size);
    for (size_t i = 0; i <= count; i++) {
        struct slice step = step_next(&r);
        if (i == first && !is_full)
            steps_put(&w, prng);
        if (i < count && (i < first || i >= end)) {
            fuzz_put(&w, step);
            fuzz_put(&w, slice_of_text(STEP_SEPARATOR));
        }
    }
    if (w.size > capacity)
        return 0;
    memcpy(bytes, w.bytes, w.size);
    return w.size;
}
