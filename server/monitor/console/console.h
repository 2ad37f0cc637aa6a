/* console.h: /console, the web console for operators. It uses the JSON gateway of the member that
 * serves it.
 *
 * Its files (*.html, *.css and *.js in this directory, and five pages of docs/) are embedded in
 * the binary. The page loads nothing from other origins, and its Content-Security-Policy forbids
 * all other scripts.
 *
 * Thread:   the event loop.
 * Bounds:   a response allocates no memory; its body is read from the binary's read-only data. */
#ifndef SERVER_MONITOR_CONSOLE_CONSOLE_H
#define SERVER_MONITOR_CONSOLE_CONSOLE_H

#include "rpc/http/request.h"

enum console_mode {
    CONSOLE_AUTO, /* enabled for local clients only */
    CONSOLE_ON,
    CONSOLE_OFF,
};

/* Serves a request for /console or one of its files. Returns false for any other path. */
bool console_on_request(enum console_mode mode, struct http_request *h);

#endif
