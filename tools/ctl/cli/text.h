/* text.h: formats of etcdctl's input and output that come from Go.
 *
 * Everything prints to a stream. The stream's error is checked once, at the end of the program.
 * Thread: any. Nothing is kept. */
#ifndef TOOLS_CTL_CLI_TEXT_H
#define TOOLS_CTL_CLI_TEXT_H

#include <stdio.h>

#include "base/slice.h"

enum { TEXT_DURATION_BYTES_MAX = 32, TEXT_SIZE_BYTES_MAX = 16, TEXT_WORD_BYTES_MAX = 64 };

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

/* Formats a size in powers of a thousand with two digits: 20 kB, 1.5 GB. */
void text_format_bytes(char *ret_text, uint64_t bytes);

/* Formats a time like Go's time.Duration: 2.215501ms, 1m0.5s. */
void text_format_duration(char *ret_text, uint64_t ns);

/* Like Go's strconv.ParseInt; base 0 accepts the prefixes 0x, 0o, 0b and 0. */
bool text_parse_int(const char *text, int base, int64_t *ret_value, const char **ret_why);

/* Like Go's strconv.ParseUint, with the same bases. */
bool text_parse_uint(const char *text, int base, uint64_t *ret_value, const char **ret_why);

bool text_parse_bool(const char *text, bool *ret_value);

/* Decodes the Go string literal ("..." or `...`) at the start of `text` and returns where it ends.
 * `ret_bytes` has room for at least text.size bytes. 0: there is no well-formed literal. */
size_t text_unquote(struct slice text, uint8_t *ret_bytes, size_t *ret_size);

/* The edit distance of two short words: insertions, deletions, replacements and swaps of
 * neighbours. */
unsigned text_distance(const char *a, const char *b);

#endif
