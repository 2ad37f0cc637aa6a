/* clients.h: the clients of the member, which speak gRPC, JSON over HTTP/1.1, or WebSocket.
 *
 * A client keeps its principal and its protocol, and has at most one connection, which it opens
 * when it needs one. So everything that the member sends can be attributed to a principal.
 *
 * Lifetime: clients_open .. harness_close. Thread: one. */
#ifndef TESTS_FUZZ_MEMBER_CLIENTS_H
#define TESTS_FUZZ_MEMBER_CLIENTS_H

#include "server/services/methods.h"
#include "tests/fuzz/member/recipe.h"

/* In order of privilege. */
enum principal { PRINCIPAL_ANONYMOUS, PRINCIPAL_LIMITED, PRINCIPAL_ROOT, PRINCIPALS };
enum protocol { PROTOCOL_GRPC, PROTOCOL_JSON, PROTOCOL_WEBSOCKET, PROTOCOLS };

struct client;

/* Receives what the member has sent to a principal. Successive calls overlap by up to
 * CLIENTS_OVERLAP_BYTES, so a shorter text is seen whole at least once. */
typedef void clients_output_fn(enum principal principal, struct slice output);
enum { CLIENTS_OVERLAP_BYTES = 32 };

void clients_open(clients_output_fn *on_output);
/* Passes new output to on_output. */
void clients_observe(void);

/* Every byte selects a client. */
struct client *client_of(uint8_t number);
uint8_t client_number(enum principal principal, enum protocol protocol);
enum principal client_principal(const struct client *c);

/* The first method whose gRPC path ends with `suffix`. There must be one. */
const struct api_method *client_method_find(const char *suffix);

/* ---- steps of an input: each reads its operands from the recipe, and runs no turn ---- */

void client_call(struct client *c, const struct api_method *method, struct recipe *r);
void client_more(struct client *c, struct recipe *r);   /* another request for the last call */
void client_end(struct client *c, struct recipe *r);    /* ends the requests of the last call */
void client_cancel(struct client *c, struct recipe *r); /* one of the last calls */
void client_header(struct client *c, struct recipe *r); /* an extra header for later calls */
void client_split(struct client *c, struct recipe *r);  /* the frame size of later requests */
void client_pad(struct client *c, struct recipe *r);    /* later requests nearly fill their arena */
void client_frame(struct client *c, struct recipe *r);  /* a frame or chunk of any type and size */
void client_get(struct client *c, struct recipe *r);    /* an HTTP/1.1 request for any path */
void client_raw(struct client *c, struct recipe *r);    /* any bytes */
void client_hang_up(struct client *c, struct recipe *r);

/* ---- for setup and checks ---- */

/* Sends a JSON request, with ' in place of ", on a connection that inputs cannot use, and runs the
 * member until it has responded. Ends a stall. Returns the HTTP response, which is valid until the
 * next call; aborts if there is none. */
const char *clients_request(enum principal principal, const char *path, const char *json);
/* Gets a new token for the principal's clients. False: it was refused, and the old one stays. */
bool clients_log_in(enum principal principal);

#endif
