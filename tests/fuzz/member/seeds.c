/* Seeds for the "member" target: one that calls every method for each kind of client, and scripts
 * for sequences that mutation would be slow to find. */
#include <stdio.h>

#include "base/assert.h"
#include "operations.pb-c.h"
#include "peer.pb-c.h"
#include "tests/fuzz/member/steps.h"

/* Each line is a method path suffix and a request, or just another request for the same call. */
/* clang-format off */
static const struct script {
    const char *name;
    enum principal principal;
    enum protocol protocol;
    const char *lines[16];
} scripts[] = {
    { "keys", PRINCIPAL_LIMITED, PROTOCOL_GRPC, {
        "/Put{'key':'YXBwL2E=','value':'Yg=='}",
        "Watch/Watch{'create_request':{'key':'YXBwLw==','range_end':'YXBwMA==','start_revision':1}}",
        "{'create_request':{'key':'YXBwL2I=','prev_kv':true,'filters':[1],'fragment':true}}",
        "{'progress_request':{}}", "{'cancel_request':{}}",
        "/Txn{'compare':[{'key':'YXBwL2I='}],'success':[{'request_put':{'key':'YXBwL2I='}}]}",
        "/Range{'key':'YXBwLw==','range_end':'YXBwMA==','sort_order':2,'sort_target':1,'limit':1}",
        "/RangeStream{'key':'YXBwLw==','range_end':'YXBwMA=='}",
        "/DeleteRange{'key':'YXBwL2E=','prev_kv':true}" } },
    { "outside-prefix", PRINCIPAL_LIMITED, PROTOCOL_JSON, {
        "/Put{'key':'YXBwMA=='}", "/Range{'key':'YXBwLw==','range_end':'AA=='}",
        "/Txn{'success':[{'request_txn':{'success':[{'request_delete_range':{'key':'YQ=='}}]}}]}",
        "/LeaseTimeToLive{'ID':1,'keys':true}", "/LeaseRevoke{'ID':1}", "/Leader{'name':'c2VjcmV0'}",
        "/Unlock{'key':'c2VjcmV0LzE='}", "Watch/Watch{'create_request':{'key':'YQ=='}}" } },
    { "history", PRINCIPAL_ROOT, PROTOCOL_GRPC, {
        "/Put{'key':'YQ=='}",
        /* Regression: this key has no events in its history. */
        "Watch/Watch{'create_request':{'key':'Yg==','start_revision':1}}",
        "{'create_request':{'key':'YQ==','range_end':'AA==','start_revision':1}}",
        "/Compact{'revision':3,'physical':true}", "/Range{'key':'YQ==','revision':2}" } },
    { "watch", PRINCIPAL_LIMITED, PROTOCOL_WEBSOCKET, {
        "Watch/Watch{'create_request':{'key':'YXBwL2E=','start_revision':1}}",
        "{'progress_request':{}}", "{'cancel_request':{}}" } },
    { "leases", PRINCIPAL_LIMITED, PROTOCOL_JSON, {
        "/LeaseGrant{'TTL':3,'ID':3}", "/Put{'key':'YXBwL2I=','lease':3}",
        "/LeaseKeepAlive{'ID':3}", "{'ID':1}", "/LeaseTimeToLive{'ID':2,'keys':true}",
        "/LeaseLeases{}", "/LeaseRevoke{'ID':2}" } },
    { "locks", PRINCIPAL_LIMITED, PROTOCOL_GRPC, {
        "/LeaseGrant{'TTL':3,'ID':3}", "/Leader{'name':'YXBwL2w='}", "/Observe{'name':'YXBwL2w='}",
        "/Campaign{'name':'YXBwL2w=','lease':3}", "/Lock{'name':'YXBwL2E=','lease':3}",
        "/Proclaim{'leader':{'name':'YXBwL2w=','key':'YXBwL2wvMg==','rev':2,'lease':2}}",
        "/Resign{'leader':{'name':'YXBwL2w=','key':'YXBwL2wvMg==','rev':2,'lease':2}}",
        "/Unlock{'key':'YXBwL2EvMw=='}" } },
    { "roles", PRINCIPAL_ROOT, PROTOCOL_JSON, {
        "/UserAdd{'name':'u','options':{'no_password':true}}", "/RoleAdd{'name':'r'}",
        "/RoleGrantPermission{'name':'r','perm':{'permType':2,'key':'YQ=='}}",
        "/UserGrantRole{'user':'u','role':'r'}", "/UserGet{'name':'u'}", "/RoleGet{'role':'r'}",
        "/RoleRevokePermission{'role':'r','key':'YQ=='}", "/UserRevokeRole{'name':'u','role':'r'}",
        "/RoleDelete{'role':'r'}", "/UserChangePassword{'name':'app','hashedPassword':'JDJh'}",
        "/UserDelete{'name':'u'}" } },
    /* Regression: a padded tag with field number 0 decodes, but not after being repacked. */
    { "field-number-zero", PRINCIPAL_ROOT, PROTOCOL_GRPC, {
        "/UserAdd{'name':'u','options':{'no_password':true}}#800000", "/RoleAdd{'name':'r'}#800000",
        "/Put{'key':'YQ=='}#800000" } },
    { "members", PRINCIPAL_ROOT, PROTOCOL_GRPC, {
        "/MemberAdd{'peerURLs':['http://[::1]:3'],'isLearner':true}", "/MemberList{}",
        "/ClusterState{}", "/Downgrade{'version':'3.6'}",
        /* Regression: the member shuts down while the NOSPACE alarm is active. */
        "/Alarm{'action':1,'memberID':1,'alarm':1}" } },
    { "anonymous", PRINCIPAL_ANONYMOUS, PROTOCOL_GRPC, {
        "/Authenticate{'name':'root','password':'wrong'}",
        "/ServerReflectionInfo{'list_services':'*'}", "{'file_by_filename':'rpc.proto'}",
        "{'file_containing_symbol':'etcdserverpb.KV.Put'}",
        "{'all_extension_numbers_of_type':'mvccpb.KeyValue'}",
        "{'file_containing_extension':{'containing_type':'a'}}" } },
};
/* clang-format on */

static struct seeds {
    fuzz_seed_fn *add;
    void *owner;
    struct fuzz_writer w;
} seeds;

static void step_begin(enum step_kind kind)
{
    if (seeds.w.size > 0)
        fuzz_put(&seeds.w, slice_of_text(STEP_SEPARATOR));
    fuzz_put_u8(&seeds.w, kind);
}

static void client_step_begin(enum step_kind kind, enum principal principal, enum protocol protocol)
{
    step_begin(kind);
    fuzz_put_u8(&seeds.w, client_number(principal, protocol));
}

static void seed_end(const char *name)
{
    step_begin(STEP_ADVANCE);
    fuzz_put_u8(&seeds.w, 70);
    seeds.add(seeds.owner, name, slice_of(seeds.w.bytes, seeds.w.size));
    seeds.w.size = 0;
}

/* ---- clients ---- */

static const struct api_method *method_put(const char *line, size_t size)
{
    char suffix[64];
    ASSERT(snprintf(suffix, sizeof suffix, "%.*s", (int)size, line) < (int)sizeof suffix);
    const struct api_method *method = client_method_find(suffix);
    uint16_t number = 0;
    while (step_method(number) != method)
        ASSERT(++number > 0);
    fuzz_put_u16(&seeds.w, number);
    return method;
}

static void script_seed(const struct script *script)
{
    const struct api_method *method = NULL;
    for (const char *const *line = script->lines; *line; line++) {
        size_t size = strcspn(*line, "{");
        client_step_begin(size > 0 ? STEP_CALL : STEP_MORE, script->principal, script->protocol);
        if (size > 0)
            method = method_put(*line, size);
        ASSERT(method);
        recipe_put_json(&seeds.w, method->request, *line + size);
    }
    seed_end(script->name);
}

static void each_method_seeds(void)
{
    static const char *const principals[] = { "anonymous", "limited", "root" };
    static const char *const protocols[] = { "grpc", "json", "websocket" };
    for (enum principal principal = 0; principal < PRINCIPALS; principal++) {
        for (enum protocol protocol = 0; protocol < PROTOCOLS; protocol++) {
            char name[32];
            client_step_begin(STEP_CALL_EACH, principal, protocol);
            recipe_put_generic(&seeds.w, 0);
            ASSERT(snprintf(name, sizeof name, "%s-%s", principals[principal],
                            protocols[protocol]) < (int)sizeof name);
            seed_end(name);
        }
    }
}

/* Regression: a user row that did not fit in the call's arena was mistaken for corruption. */
static void full_arena_seed(void)
{
    for (unsigned gap = 1; gap < 64; gap += 4) {
        client_step_begin(STEP_PAD, PRINCIPAL_ANONYMOUS, PROTOCOL_GRPC);
        fuzz_put_u8(&seeds.w, gap);
        client_step_begin(STEP_CALL, PRINCIPAL_ANONYMOUS, PROTOCOL_GRPC);
        const struct api_method *method = method_put("/Authenticate", strlen("/Authenticate"));
        recipe_put_json(&seeds.w, method->request, "{'name':'root','password':'wrong'}");
    }
    seed_end("full-arena");
}

static void endpoints_seed(void)
{
    static const char *const paths[] = {
        "/health?serializable=true&exclude=NOSPACE",
        "/readyz?verbose&exclude=non_learner",
        "/livez/serializable_read",
        "/a/..//%76ersion?a",
        "/console/icon.svg",
        "/debug/vars",
        "/metrics",
    };
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        client_step_begin(STEP_GET, PRINCIPAL_ANONYMOUS, PROTOCOL_JSON);
        fuzz_put_u8(&seeds.w, 0);
        recipe_put_text(&seeds.w, slice_of_text(paths[i]));
    }
    client_step_begin(STEP_RAW, PRINCIPAL_ANONYMOUS, PROTOCOL_JSON);
    fuzz_put(&seeds.w, slice_of_text("OPTIONS /v3 HTTP/1.1\r\nHost: a\r\nOrigin: http://a\r\n\r\n"
                                     "POST /v3beta/kv/put HTTP/1.1\r\nHost: [::1]:1\r\n"
                                     "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n{}"));
    seed_end("pages");
}

/* ---- peers ---- */

static void json_step_put(enum step_kind kind, const ProtobufCMessageDescriptor *type,
                          const char *json)
{
    step_begin(kind);
    recipe_put_json(&seeds.w, type, json);
}

/* Ends a seed with one step for each field of the type. */
static void each_field_seed(const char *name, enum step_kind kind,
                            const ProtobufCMessageDescriptor *type)
{
    for (unsigned i = 0; i < type->n_fields; i++) {
        step_begin(kind);
        recipe_put_generic(&seeds.w, i);
    }
    seed_end(name);
}

static void peer_seeds(void)
{
    const ProtobufCMessageDescriptor *request = &holdfastpb__leader_request__descriptor;
    const ProtobufCMessageDescriptor *message = &holdfastpb__peer_message__descriptor;
    json_step_put(STEP_PEER_REQUEST, request,
                  "{'change_members':{'changes':[{'type':1,'id':3,'peer_urls':['http://a:3']}]}}");
    json_step_put(STEP_PEER_REQUEST, request,
                  "{'offer_spare':{'id':4,'name':'s','peer_urls':['http://a:4']}}");
    each_field_seed("peer-requests", STEP_PEER_REQUEST, request);
    each_field_seed("peer-commands", STEP_PEER_FORWARD, &holdfastpb__command__descriptor);
    json_step_put(STEP_PEER_MESSAGE, message,
                  "{'raft':{'term':1,'append_result':{'match':4,'window_free_bytes':99999}}}");
    each_field_seed("peer-messages", STEP_PEER_MESSAGE, message);
    json_step_put(
        STEP_PEER_UNKNOWN, message,
        "{'join_query':{'protocol_version':4,'name':'n','kind':1,'peer_urls':['http://a:5']}}");
    each_field_seed("peer-strangers", STEP_PEER_UNKNOWN, message);
    step_begin(STEP_PEER_ERROR);
    fuzz_put(&seeds.w, slice_of_text(etcd_error_text(ETCD_E_TIMEOUT)));
    each_field_seed("peer-responses", STEP_PEER_RESPONSE,
                    &holdfastpb__member_stats_response__descriptor);
}

void member_seeds(fuzz_seed_fn *add, void *owner)
{
    seeds.add = add;
    seeds.owner = owner;
    each_method_seeds();
    for (size_t i = 0; i < sizeof scripts / sizeof scripts[0]; i++)
        script_seed(&scripts[i]);
    full_arena_seed();
    endpoints_seed();
    peer_seeds();
}
