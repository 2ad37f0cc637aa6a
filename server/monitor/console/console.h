/* console.h: /console, a page for operators. It asks the JSON gateway of the member that serves it.
 *
 * Its files (*.html, *.css, *.js beside this one, docs/runbook.md) are in the program. The page
 * loads nothing from elsewhere, and a browser that obeys its headers runs no script but these.
 *
 * Lifetime: `c` lives as long as the server.
 * Thread:   the loop's.
 * Bounds:   an answer takes no memory: its bytes come from the program's own file. */
#ifndef SERVER_MONITOR_CONSOLE_CONSOLE_H
#define SERVER_MONITOR_CONSOLE_CONSOLE_H

#include "rpc/http/http1.h"

enum console_mode {
    CONSOLE_AUTO, /* for browsers on this machine */
    CONSOLE_ON,
    CONSOLE_OFF,
};

/* Answers a request for /console or one of its files. False: it is for something else. */
bool console_on_request(enum console_mode mode, struct http1 *h);

#endif
