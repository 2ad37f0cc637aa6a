/* Fuzzes what a whole member does with the frames of a learner and of strangers: questions and
 * answers, forwarded commands, leases, wishes to join. peer.c has broken frames, and the core. */
#include <stdlib.h>

#include "base/assert.h"
#include "operations.pb-c.h"
#include "rpc/peer/codec.h"
#include "rpc/peer/frame.h"
#include "tests/fuzz/step.h"
#include "tests/fuzz/whole.h"

enum { OTHER = 2, FRAME_BYTES_MAX = 1 << 20 };

enum kind {
    ASK,      /* a question */
    FORWARD,  /* a command */
    FRAME,    /* any message */
    STRANGER, /* the first message of a new connection */
    REPLY,    /* a message on the connection that the member has dialled */
    ANSWER,   /* the learner's figures, which a client asks the member for */
    REFUSE,   /* the text of an error instead of them */
    PASS,     /* time */
    KINDS,
};

static int learner_fd;
static uint64_t next_id;
static struct fuzz_writer writer;

static void out_send(enum whole_side side, int fd, struct peer_out *out)
{
    if (out)
        whole_send(side, fd, slice_of(out->bytes, out->size));
    free(out);
}

static void head_send(enum whole_side side, int fd, struct step *step)
{
    struct slice head = step_message(step, &holdfastpb__peer_message__descriptor);
    whole_allow_stop(); /* a member is believed when it says that this one was removed */
    writer.size = PEER_FRAME_HEADER_BYTES;
    fuzz_put(&writer, head);
    peer_frame_seal(writer.bytes, (uint32_t)head.size, 0);
    whole_send(side, fd, slice_of(writer.bytes, writer.size));
}

static void hello_send(enum whole_side side, int fd)
{
    struct node_status status = node_status(whole_node());
    struct peer_hello hello = { .cluster_id = status.cluster_id,
                                .member_id = OTHER,
                                .to_member_id = status.member_id,
                                .incarnation = { 1 },
                                .process = { 1 },
                                .feature_level_max = MACHINE_FEATURE_LEVEL_MAX,
                                .server_version = slice_of_text(HOLDFAST_VERSION) };
    out_send(side, fd, peer_encode_hello(&hello, NULL, PEER_UNWELCOME_NOW));
}

/* The id of the last question that the member has sent. */
static uint64_t asked_id(void)
{
    const struct fake_stream *s = &whole_net(WHOLE_DIALLED)->streams[0];
    struct fuzz_reader r = { slice_of(s->out, s->out_size) };
    uint64_t id = 0;
    struct arena arena;
    arena_init(&arena, FRAME_BYTES_MAX);
    while (r.left.size >= PEER_FRAME_HEADER_BYTES) {
        struct peer_frame frame;
        const uint8_t *header = fuzz_take(&r, PEER_FRAME_HEADER_BYTES).data;
        ASSERT(peer_frame_decode(header, 8 * FRAME_BYTES_MAX, &frame) == PEER_FRAME_OK);
        const Holdfastpb__PeerMessage *m = peer_decode(fuzz_take(&r, frame.head_bytes), &arena);
        fuzz_take(&r, frame.attachment_bytes);
        if (m && m->message_case == HOLDFASTPB__PEER_MESSAGE__MESSAGE_ASK)
            id = m->ask->id;
    }
    arena_done(&arena);
    return id;
}

static void answer_send(struct peer_answer answer)
{
    static const char request[] = "POST /v3/holdfast/member/figures HTTP/1.1\r\nHost: a\r\n"
                                  "Connection: close\r\nContent-Length: 8\r\n\r\n{\"id\":2}";
    whole_send(WHOLE_CLIENTS, fake_net_connect(whole_net(WHOLE_CLIENTS)), slice_of_text(request));
    whole_settle();
    answer.id = asked_id();
    out_send(WHOLE_PEERS, learner_fd, peer_encode_answer(&answer, FRAME_BYTES_MAX));
}

static void take(struct step *step)
{
    if (!whole_is_connected(WHOLE_PEERS, learner_fd)) {
        learner_fd = fake_net_connect(whole_net(WHOLE_PEERS));
        hello_send(WHOLE_PEERS, learner_fd);
    }
    enum kind kind = (step->head & STEP_KIND) % KINDS;
    if (kind == ASK) {
        struct peer_ask ask = { ++next_id, step_message(step, &holdfastpb__question__descriptor) };
        out_send(WHOLE_PEERS, learner_fd, peer_encode_ask(&ask, FRAME_BYTES_MAX));
    } else if (kind == FORWARD) {
        struct peer_forward forward = {
            .request_id = ++next_id,
            .term = node_status(whole_node()).raft.term,
            .command = step_message(step, &holdfastpb__command__descriptor),
        };
        out_send(WHOLE_PEERS, learner_fd, peer_encode_forward(&forward, FRAME_BYTES_MAX));
    } else if (kind == FRAME) {
        head_send(WHOLE_PEERS, learner_fd, step);
    } else if (kind == STRANGER) {
        head_send(WHOLE_PEERS, fake_net_connect(whole_net(WHOLE_PEERS)), step);
    } else if (kind == REPLY) {
        head_send(WHOLE_DIALLED, 0, step);
    } else if (kind == ANSWER) {
        answer_send((struct peer_answer){
            .error = slice_of_text(""),
            .answer = step_message(step, &holdfastpb__member_figures_response__descriptor) });
    } else if (kind == REFUSE) {
        char text[64] = "";
        struct slice bytes = fuzz_take(&step->bytes, sizeof text - 1);
        memcpy(text, bytes.data, bytes.size);
        answer_send((struct peer_answer){ .error = slice_of_text(text) });
    } else {
        whole_pass(25ull * fuzz_u8(&step->bytes));
    }
}

static void on_added(struct member_change_request *request, enum etcd_error error)
{
    (void)request;
    ASSERT(error == ETCD_OK);
}

static void run(struct slice input)
{
    struct member_change change = { .type = MEMBER_ADD_LEARNER,
                                    .id = OTHER,
                                    .peer = { 1, { WHOLE_OTHER_URL } } };
    struct member_change_request add = { .changes = &change, .change_count = 1, .done = on_added };
    whole_open();
    node_change_members(whole_node(), &add);
    whole_settle();
    whole_pass(100);
    hello_send(WHOLE_DIALLED, 0);
    whole_settle();
    ASSERT(whole_is_connected(WHOLE_DIALLED, 0));
    learner_fd = -1;
    next_id = 0;
    steps_run(input, take);
    whole_close();
}

/* ---- seeds ---- */

static void json_put(enum kind kind, const ProtobufCMessageDescriptor *type, const char *json)
{
    step_begin(&writer, kind);
    step_put_json(&writer, type, json);
}

/* Ends a seed with a step for each field of the type. */
static void seed_end(fuzz_seed_fn *add, void *owner, const char *name, enum kind kind,
                     const ProtobufCMessageDescriptor *type)
{
    for (unsigned i = 0; i < type->n_fields; i++) {
        step_begin(&writer, kind | STEP_RECIPE);
        step_put_recipe(&writer, i);
    }
    step_begin(&writer, PASS);
    fuzz_put_u8(&writer, 50);
    add(owner, name, slice_of(writer.bytes, writer.size));
    writer.size = 0;
}

static void seeds(fuzz_seed_fn *add, void *owner)
{
    const ProtobufCMessageDescriptor *question = &holdfastpb__question__descriptor;
    const ProtobufCMessageDescriptor *message = &holdfastpb__peer_message__descriptor;
    writer.size = 0;
    json_put(ASK, question,
             "{'change_members':{'changes':[{'type':1,'id':3,'peer_urls':['http://a:3']}]}}");
    json_put(ASK, question, "{'offer_spare':{'id':4,'name':'s','peer_urls':['http://a:4']}}");
    seed_end(add, owner, "questions", ASK, question);
    seed_end(add, owner, "commands", FORWARD, &holdfastpb__command__descriptor);
    json_put(FRAME, message, "{'raft':{'term':1,'append_result':{'match':4,'room_bytes':99999}}}");
    seed_end(add, owner, "frames", FRAME, message);
    json_put(
        STRANGER, message,
        "{'join_query':{'protocol_version':1,'name':'n','wish':1,'peer_urls':['http://a:5']}}");
    seed_end(add, owner, "strangers", STRANGER, message);
    step_begin(&writer, REFUSE);
    fuzz_put(&writer, slice_of_text(etcd_error_text(ETCD_E_TIMEOUT)));
    seed_end(add, owner, "answers", ANSWER, &holdfastpb__member_figures_response__descriptor);
}

const struct fuzz_target fuzz_questions = { "questions", 50, run, seeds };
