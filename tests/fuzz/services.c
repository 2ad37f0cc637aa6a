/* Fuzzes what clients ask of a whole member: every method over gRPC, with reflection, log-ins and
 * the audit log; and pages and the JSON gateway over HTTP/1.1. No request may stop the member. */
#include <ctype.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/bytes.h"
#include "base/checksum.h"
#include "server/api/methods.h"
#include "server/auth/token.h"
#include "tests/fuzz/step.h"
#include "tests/fuzz/whole.h"

enum { FIELD_BYTES_MAX = 126 }; /* the length is one byte in HPACK */

enum kind {
    CALL,    /* method (2), message */
    MORE,    /* message: for the last call that takes many */
    END,     /* that call's requests end */
    CANCEL,  /* how many calls ago */
    PASS,    /* time */
    HEADER,  /* which, value: for the following calls */
    LOG_IN,  /* the following calls have the last token that the member has sent */
    STALL,   /* the client stops reading, or goes on */
    HANG_UP, /* the next call makes a new connection */
    KINDS,
};

static struct client {
    int fd;
    uint32_t next_id;
    uint32_t open_id;
    const struct api_method *open;
    const char *header;
    uint8_t value[FIELD_BYTES_MAX];
    size_t value_size;
} client;

static struct fuzz_writer writer;

/* By hashes of the paths, so that the corpus keeps its meaning when a method is added. */
static const struct api_method *method_of(uint16_t number)
{
    size_t count;
    const struct api_method *methods = api_methods(&count);
    const struct api_method *best = methods;
    uint64_t most = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t hash = checksum(slice_of_text(methods[i].grpc_path), number);
        best = hash > most ? &methods[i] : best;
        most = hash > most ? hash : most;
    }
    return best;
}

/* ---- gRPC ---- */

static void frame_begin(void)
{
    writer.size = 9;
}

static void frame_send(uint8_t type, uint8_t flags, uint32_t id)
{
    put_be32(writer.bytes, (uint32_t)(writer.size - 9) << 8 | type);
    writer.bytes[4] = flags;
    put_be32(writer.bytes + 5, id);
    whole_send(WHOLE_CLIENTS, client.fd, slice_of(writer.bytes, writer.size));
}

static void put_u32(size_t value)
{
    uint8_t bytes[4];
    put_be32(bytes, (uint32_t)value);
    fuzz_put(&writer, slice_of(bytes, sizeof bytes));
}

static void put_field(const char *name, struct slice value)
{
    fuzz_put_u8(&writer, 0);
    fuzz_put_u8(&writer, (unsigned)strlen(name));
    fuzz_put(&writer, slice_of_text(name));
    fuzz_put_u8(&writer, (unsigned)value.size);
    fuzz_put(&writer, value);
}

static void session_begin(void)
{
    client.fd = fake_net_connect(whole_net(WHOLE_CLIENTS));
    client.next_id = 1;
    client.open = NULL;
    whole_send(WHOLE_CLIENTS, client.fd, slice_of_text(NGHTTP2_CLIENT_MAGIC));
    frame_begin();
    frame_send(NGHTTP2_SETTINGS, 0, 0);
}

static void message_send(uint32_t id, const struct api_method *method, struct step *step)
{
    struct slice message = step_message(step, method->request);
    frame_begin();
    fuzz_put_u8(&writer, 0);
    put_u32(message.size);
    fuzz_put(&writer, message);
    frame_send(NGHTTP2_DATA, method->traits & API_CLIENT_STREAMS ? 0 : NGHTTP2_FLAG_END_STREAM, id);
}

static void call(struct step *step)
{
    const struct api_method *method = method_of(fuzz_u16(&step->bytes));
    if (!whole_is_connected(WHOLE_CLIENTS, client.fd))
        session_begin();
    frame_begin();
    put_field(":method", slice_of_text("POST"));
    put_field(":scheme", slice_of_text("http"));
    put_field(":path", slice_of_text(method->grpc_path));
    put_field("content-type", slice_of_text("application/grpc"));
    if (client.header)
        put_field(client.header, slice_of(client.value, client.value_size));
    frame_send(NGHTTP2_HEADERS, NGHTTP2_FLAG_END_HEADERS, client.next_id);
    message_send(client.next_id, method, step);
    if (method->traits & API_CLIENT_STREAMS) {
        client.open = method;
        client.open_id = client.next_id;
    }
    client.next_id += 2;
}

static void header_set(uint8_t which, struct slice value)
{
    static const char *const names[] = {
        "token", "authorization", "hasleader", "grpc-timeout", "client-api-version", "user-agent",
        NULL
    };
    client.header = names[which % (sizeof names / sizeof names[0])];
    client.value_size = value.size < FIELD_BYTES_MAX ? value.size : FIELD_BYTES_MAX;
    memcpy(client.value, value.data, client.value_size);
}

static void token_find(void)
{
    const struct fake_stream *s = &whole_net(WHOLE_CLIENTS)->streams[client.fd];
    for (size_t i = 0, digits = 0; i < s->out_size; i++) {
        digits = isxdigit(s->out[i]) ? digits + 1 : 0;
        if (digits > 2 * (TOKEN_HEAD_BYTES + TOKEN_MAC_BYTES))
            header_set(0, slice_of(s->out + i + 1 - digits, digits));
    }
}

/* The steps that both protocols have. */
static void common_take(enum kind kind, struct step *step)
{
    struct fake_net *net = whole_net(WHOLE_CLIENTS);
    if (kind == PASS) {
        uint64_t root = fuzz_u8(&step->bytes);
        whole_pass(root * root);
    } else if (kind == STALL) {
        net->holds_sends = !net->holds_sends;
    } else if (kind == HANG_UP) {
        whole_hang_up(WHOLE_CLIENTS, client.fd);
        client.fd = -1;
    }
}

static void services_take(struct step *step)
{
    enum kind kind = (step->head & STEP_KIND) % KINDS;
    if (kind == CALL) {
        call(step);
    } else if (kind == MORE && client.open) {
        message_send(client.open_id, client.open, step);
    } else if (kind == END && client.open) {
        frame_begin();
        frame_send(NGHTTP2_DATA, NGHTTP2_FLAG_END_STREAM, client.open_id);
        client.open = NULL;
    } else if (kind == CANCEL) {
        frame_begin();
        put_u32(NGHTTP2_CANCEL);
        frame_send(NGHTTP2_RST_STREAM, 0, client.next_id - 2 - 2 * (fuzz_u8(&step->bytes) % 4u));
    } else if (kind == HEADER) {
        uint8_t which = fuzz_u8(&step->bytes);
        header_set(which, step->bytes.left);
    } else if (kind == LOG_IN && client.fd >= 0) {
        token_find();
    } else {
        common_take(kind, step);
    }
}

static void run(struct slice input, void (*take)(struct step *step))
{
    client = (struct client){ .fd = -1 };
    whole_open();
    steps_run(input, take);
    whole_close();
}

static void services_run(struct slice input)
{
    run(input, services_take);
}

/* ---- HTTP/1.1: CALL has the bytes of a new connection, MORE those of the last one ---- */

static void pages_take(struct step *step)
{
    enum kind kind = (step->head & STEP_KIND) % KINDS;
    if (kind == CALL || (kind == MORE && !whole_is_connected(WHOLE_CLIENTS, client.fd)))
        client.fd = fake_net_connect(whole_net(WHOLE_CLIENTS));
    if (kind == CALL || kind == MORE)
        whole_send(WHOLE_CLIENTS, client.fd, step->bytes.left);
    else
        common_take(kind, step);
}

static void pages_run(struct slice input)
{
    run(input, pages_take);
}

/* ---- seeds ---- */

/* Each line is the end of a method's path and a request; or only a request, for the same call. */
/* clang-format off */
static const struct story {
    const char *name;
    const char *lines[24];
} stories[] = {
    { "keys", {
        "/Put{'key':'YQ==','value':'Yg=='}",
        "Watch/Watch{'create_request':{'key':'YQ==','range_end':'AA==','start_revision':1}}",
        "{'create_request':{'key':'Yg==','prev_kv':true,'filters':[1],'fragment':true}}",
        "{'progress_request':{}}", "{'cancel_request':{}}",
        "/Txn{'compare':[{'key':'Yg==','version':0}],'success':[{'request_put':{'key':'Yg=='}}]}",
        "/Range{'key':'YQ==','range_end':'AA==','sort_order':2,'sort_target':1,'limit':1}",
        "/RangeStream{'key':'YQ==','range_end':'AA=='}",
        "/DeleteRange{'key':'YQ==','prev_kv':true}", "/Compact{'revision':3,'physical':true}" } },
    { "leases", {
        "/LeaseGrant{'TTL':3,'ID':1}", "/Put{'key':'YQ==','lease':1}", "/LeaseKeepAlive{'ID':1}",
        "{'ID':2}", "/LeaseTimeToLive{'ID':1,'keys':true}", "/LeaseLeases{}",
        "/LeaseRevoke{'ID':1}" } },
    { "locks", {
        "/LeaseGrant{'TTL':3,'ID':1}", "/LeaseGrant{'TTL':9,'ID':2}",
        "/Campaign{'name':'YQ==','lease':1}", "/Leader{'name':'YQ=='}", "/Observe{'name':'YQ=='}",
        "/Proclaim{'leader':{'name':'YQ==','key':'YS8x','rev':2,'lease':1},'value':'YQ=='}",
        "/Lock{'name':'YQ==','lease':2}",
        "/Resign{'leader':{'name':'YQ==','key':'YS8x','rev':2,'lease':1}}",
        "/Unlock{'key':'YS8y'}" } },
    { "roles", {
        "/UserAdd{'name':'u','options':{'no_password':true}}", "/RoleAdd{'name':'a'}",
        "/RoleGrantPermission{'name':'a','perm':{'permType':2,'key':'YQ=='}}",
        "/UserGrantRole{'user':'u','role':'a'}", "/UserGet{'name':'u'}", "/RoleGet{'role':'a'}",
        "/UserList{}", "/RoleList{}", "/RoleRevokePermission{'role':'a','key':'YQ=='}",
        "/UserRevokeRole{'name':'u','role':'a'}", "/RoleDelete{'role':'a'}",
        "/UserChangePassword{'name':'u','hashedPassword':'JDJh'}", "/UserDelete{'name':'u'}" } },
    { "log-in", {
        "/UserAdd{'name':'root','password':'a'}", "/UserGrantRole{'user':'root','role':'root'}",
        "/AuthEnable{}", "/Authenticate{'name':'root','password':'a'}",
        "/UserAdd{'name':'u','password':'b'}", "/RoleAdd{'name':'a'}",
        "/RoleGrantPermission{'name':'a','perm':{'permType':2,'key':'YQ==','range_end':'Yg=='}}",
        "/UserGrantRole{'user':'u','role':'a'}", "/Authenticate{'name':'u','password':'b'}",
        "/Put{'key':'YQ=='}", "Watch/Watch{'create_request':{'key':'YQ=='}}" } },
    { "members", {
        "/MemberAdd{'peerURLs':['http://[::1]:3'],'isLearner':true}", "/MemberList{}",
        "/ClusterState{}", "/Alarm{'action':1,'memberID':1,'alarm':1}",
        "/Downgrade{'version':'3.6'}" } },
    { "reflection", {
        "/ServerReflectionInfo{'list_services':'*'}", "{'file_by_filename':'rpc.proto'}",
        "{'file_containing_symbol':'etcdserverpb.KV.Put'}",
        "{'all_extension_numbers_of_type':'mvccpb.KeyValue'}",
        "{'file_containing_extension':{'containing_type':'a'}}" } },
};
/* clang-format on */

static uint16_t number_of(struct slice end)
{
    for (uint16_t number = 0;; number++) {
        struct slice path = slice_of_text(method_of(number)->grpc_path);
        ASSERT(number < UINT16_MAX);
        if (path.size >= end.size &&
            memcmp(path.data + path.size - end.size, end.data, end.size) == 0)
            return number;
    }
}

static void seed_end(fuzz_seed_fn *add, void *owner, const char *name)
{
    step_begin(&writer, PASS);
    fuzz_put_u8(&writer, 70);
    add(owner, name, slice_of(writer.bytes, writer.size));
    writer.size = 0;
}

static void story_put(const struct story *story)
{
    uint16_t number = 0;
    for (const char *const *line = story->lines; *line; line++) {
        size_t size = strcspn(*line, "{");
        step_begin(&writer, size > 0 ? CALL : MORE);
        if (size > 0) {
            number = number_of(slice_of(*line, size));
            fuzz_put_u16(&writer, number);
        }
        step_put_json(&writer, method_of(number)->request, *line + size);
        if (strstr(*line, "/Authenticate"))
            step_begin(&writer, LOG_IN);
    }
    step_begin(&writer, END);
}

static void services_seeds(fuzz_seed_fn *add, void *owner)
{
    enum { SEEDS = 4 };
    size_t count;
    const struct api_method *methods = api_methods(&count);
    writer.size = 0;
    for (size_t i = 0; i < sizeof stories / sizeof stories[0]; i++) {
        story_put(&stories[i]);
        seed_end(add, owner, stories[i].name);
    }
    for (unsigned seed = 0; seed < SEEDS; seed++) {
        char name[32];
        for (size_t i = seed; i < count; i += SEEDS) {
            step_begin(&writer, CALL | STEP_RECIPE);
            fuzz_put_u16(&writer, number_of(slice_of_text(methods[i].grpc_path)));
            step_put_recipe(&writer, 0);
        }
        ASSERT(snprintf(name, sizeof name, "methods-%u", seed) > 0);
        seed_end(add, owner, name);
    }
}

static void request_put(enum kind kind, const char *line, const char *rest)
{
    step_begin(&writer, kind);
    fuzz_put(&writer, slice_of_text(line));
    fuzz_put(&writer, slice_of_text(" HTTP/1.1\r\nHost: [::1]:1\r\n"));
    fuzz_put(&writer, slice_of_text(rest));
}

static void pages_seeds(fuzz_seed_fn *add, void *owner)
{
    static const char frames[] = "\x81\x88\0\0\0\0{\"ID\":1}\x89\x80\0\0\0\0\x88\x80\0\0\0\0";
    writer.size = 0;
    request_put(MORE, "GET /health?serializable=true&exclude=NOSPACE", "\r\n");
    request_put(MORE, "GET /readyz?verbose&exclude=non_learner", "\r\n");
    request_put(MORE, "GET /livez/serializable_read", "\r\n");
    seed_end(add, owner, "probes");
    request_put(MORE, "GET /version", "Origin: http://[::1]:1\r\n\r\n");
    request_put(MORE, "GET /a/..//%76ersion?a", "\r\n");
    request_put(MORE, "HEAD /console/icon.svg", "If-None-Match: \"a\"\r\n\r\n");
    request_put(MORE, "OPTIONS /v3", "Origin: http://a\r\n\r\n");
    request_put(MORE, "GET /debug/vars", "\r\n");
    request_put(MORE, "GET /metrics", "Connection: close\r\n\r\n");
    seed_end(add, owner, "pages");
    request_put(
        CALL, "POST /v3/watch",
        "Transfer-Encoding: chunked\r\n\r\n21\r\n{\"create_request\":{\"key\":\"YQ==\"}}\r\n");
    request_put(CALL, "POST /v3/kv/put",
                "Grpc-Timeout: 1S\r\nGrpc-Metadata-Hasleader: true\r\nExpect: 100-continue\r\n"
                "Content-Length: 14\r\n\r\n{\"key\":\"YQ==\"}");
    request_put(MORE, "POST /v3beta/cluster/member/list", "Authorization: a\r\n\r\n");
    request_put(MORE, "POST /v3/holdfast/member/figures", "\r\n");
    seed_end(add, owner, "gateway");
    request_put(CALL, "GET /v3/lease/keepalive",
                "Connection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                "Sec-WebSocket-Protocol: Bearer, a\r\n"
                "Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n");
    step_begin(&writer, MORE);
    fuzz_put(&writer, slice_of(frames, sizeof frames - 1));
    seed_end(add, owner, "websocket");
}

const struct fuzz_target fuzz_services = { "services", 50, services_run, services_seeds };
const struct fuzz_target fuzz_pages = { "pages", 50, pages_run, pages_seeds };
