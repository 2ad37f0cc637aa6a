/* text.h: formats of etcdctl's input and output that come from Go.
 *
 * Everything prints to a stream. The stream's error is checked once, at the end of the program.
 * Thread: any. Nothing is kept. */
#ifndef TOOLS_CTL_CLI_TEXT_H
#define TOOLS_CTL_CLI_TEXT_H

#include <stdio.h>

#include "base/slice.h"

void text_print(FILE *out, struct slice bytes);

/* Prints "a\x01\n" with the quotes, as Go's %q does. */
void text_print_quoted(FILE *out, struct slice bytes);

/* For reports: quotes bytes that contain control characters, which could forge or erase lines. */
void text_print_safe(FILE *out, struct slice bytes);

/* Prints a JSON string as Go's encoding/json does: <, > and & are escaped too, and invalid UTF-8 is
 * replaced. */
void text_print_json(FILE *out, struct slice bytes);

void text_print_base64(FILE *out, struct slice bytes);

/* Prints \x61\x62, as etcdctl --hex does for keys and values. */
void text_print_hex(FILE *out, struct slice bytes);

/* Decodes the Go string literal ("..." or `...`) at the start of `text` and returns where it ends.
 * `ret_bytes` has room for at least text.size bytes. 0: there is no well-formed literal. */
size_t text_unquote(struct slice text, uint8_t *ret_bytes, size_t *ret_size);

#endif
