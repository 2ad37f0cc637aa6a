/* clients.h: the member's clients, which speak gRPC, JSON over HTTP/1.1, or WebSocket.
 *
 * Each client has a fixed principal and protocol, and at most one connection, opened on demand. All
 * output from the member can therefore be attributed to a principal.
 *
 * Lifetime: from clients_open to harness_close. Thread: one. */
#ifndef TESTS_FUZZ_MEMBER_CLIENTS_H
#define TESTS_FUZZ_MEMBER_CLIENTS_H

#include "server/services/methods.h"
#include "tests/fuzz/member/recipe.h"

/* In order of privilege. */
enum principal { PRINCIPAL_ANONYMOUS, PRINCIPAL_LIMITED, PRINCIPAL_ROOT, PRINCIPALS };
enum protocol { PROTOCOL_GRPC, PROTOCOL_JSON, PROTOCOL_WEBSOCKET, PROTOCOLS };

struct client;

/* Receives what the member has sent to a principal. Successive calls overlap by up to
 * CLIENTS_OVERLAP_BYTES, so any shorter string appears unsplit in at least one call. */
typedef void clients_output_fn(enum principal principal, struct slice output);
enum { CLIENTS_OVERLAP_BYTES = 32 };

void clients_open(clients_output_fn *on_output);
/* Passes new output to on_output. */
void clients_observe(void);

/* Any byte value selects a client. */
struct client *client_of(uint8_t number);
uint8_t client_number(enum principal principal, enum protocol protocol);
enum principal client_principal(const struct client *c);

/* Returns the first method whose gRPC path ends with `suffix`, which must exist. */
const struct api_method *client_method_find(const char *suffix);

/* ---- steps: each reads its operands from the recipe, without running a turn ---- */

void client_begin(struct client *c, const struct api_method *method, struct recipe *r);
void client_more(struct client *c, struct recipe *r);   /* sends another request on the last call */
void client_end(struct client *c, struct recipe *r);    /* half-closes the last call */
void client_cancel(struct client *c, struct recipe *r); /* cancels a recent call */
void client_header(struct client *c, struct recipe *r); /* adds a header to later calls */
void client_split(struct client *c, struct recipe *r);  /* sets the frame size of later requests */
void client_pad(struct client *c, struct recipe *r);    /* later requests nearly fill their arena */
void client_frame(struct client *c, struct recipe *r);  /* a frame or chunk of any type and size */
void client_get(struct client *c, struct recipe *r);    /* an HTTP/1.1 request for any path */
void client_raw(struct client *c, struct recipe *r);    /* arbitrary bytes */
void client_hang_up(struct client *c, struct recipe *r);

/* ---- for setup and checks ---- */

/* Sends a JSON request, written with ' in place of ", on a connection that inputs cannot use, and
 * runs the member until it responds. Clears any stall. Returns the HTTP response, which is valid
 * until the next call. Aborts if there is no response. */
const char *clients_request(enum principal principal, const char *path, const char *json);
/* Gets a new token for the principal's clients. Returns false and keeps the old token if the login
 * is rejected. */
bool clients_log_in(enum principal principal);

#endif
