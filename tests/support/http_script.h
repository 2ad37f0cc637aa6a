/* http_script.h: a loopback HTTP server that plays back scripted responses, one per request.
 *
 * Thread: its own. http_script_end joins it, and fails the test if a request did not match its
 * step. */
#ifndef TESTS_SUPPORT_HTTP_SCRIPT_H
#define TESTS_SUPPORT_HTTP_SCRIPT_H

#include <stdint.h>

struct http_step {
    const char *expected[4]; /* substrings of the request; NULL-terminated */
    const char *response;    /* response head without the length; NULL: drop the connection */
    const char *body;        /* NULL: none */
    const char *echo; /* header of an earlier request to repeat in the response; NULL: none */
};

/* Starts the server and returns its port. `steps` is terminated by a step that expects nothing. */
uint16_t http_script_begin(const struct http_step *steps);
void http_script_end(void);

#endif
