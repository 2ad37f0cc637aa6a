#include <criterion/criterion.h>
#include <stdio.h>

#include "base/buffer.h"
#include "server/audit/chain.h"

enum { LINES = 3, LINE_BYTES = 512 };

static struct audit_chain chain;
static char lines[LINES][LINE_BYTES];

static struct slice line_at(size_t i)
{
    return slice_of(lines[i], strlen(lines[i]) - 1); /* without the line feed */
}

static void setup(void)
{
    audit_chain_begin(&chain);
    for (size_t i = 0; i < LINES; i++) {
        char event[64];
        int size = snprintf(event, sizeof event, "\"event\":\"call\",\"user\":\"u%zu\"", i);
        struct buffer line = buffer_text(lines[i], LINE_BYTES);
        audit_chain_add(&chain, slice_of(event, (size_t)size), &line);
    }
}

TestSuite(audit_chain, .init = setup, .timeout = 600);

static enum audit_verdict check(struct audit_chain *from, struct slice line)
{
    uint64_t number;
    return audit_chain_check(from, line, &number);
}

/* Pins the format, which other programs may verify: the hash is the SHA-256 of 32 zero bytes
 * followed by the text before ,"hash". */
Test(audit_chain, golden_line)
{
    cr_assert_str_eq(lines[0], "{\"n\":1,\"event\":\"call\",\"user\":\"u0\",\"hash\":\""
                               "52c738f2b2cdf66fff2a4c1ecc23dc9dd761ec8fad3386605b0fd5da539eb4a8"
                               "\"}\n");
}

Test(audit_chain, unmodified_lines_verify)
{
    struct audit_chain from;
    audit_chain_begin(&from);
    for (size_t i = 0; i < LINES; i++)
        cr_assert_eq(check(&from, line_at(i)), AUDIT_LINE_GOOD);
    cr_assert_eq(from.next, chain.next);
    cr_assert_arr_eq(from.hash, chain.hash, AUDIT_HASH_BYTES);
}

Test(audit_chain, every_changed_byte_is_detected)
{
    for (size_t i = 0; i < line_at(0).size; i++) {
        struct audit_chain from;
        audit_chain_begin(&from);
        lines[0][i] ^= 1;
        cr_assert_neq(check(&from, line_at(0)), AUDIT_LINE_GOOD, "byte %zu", i);
        lines[0][i] ^= 1;
    }
}

Test(audit_chain, a_missing_or_reordered_line_is_detected)
{
    struct audit_chain from;
    audit_chain_begin(&from);
    cr_assert_eq(check(&from, line_at(1)), AUDIT_LINE_MISSING);
    cr_assert_eq(check(&from, line_at(0)), AUDIT_LINE_GOOD);
    cr_assert_eq(check(&from, line_at(0)), AUDIT_LINE_MISSING);
}

Test(audit_chain, truncated_lines_are_unreadable)
{
    for (size_t size = 0; size < line_at(0).size; size++) {
        struct audit_chain from;
        audit_chain_begin(&from);
        cr_assert_eq(check(&from, slice_of(lines[0], size)), AUDIT_LINE_UNREADABLE);
    }
}

Test(audit_chain, resumes_after_a_line)
{
    struct audit_chain from = { 0 };
    cr_assert(audit_chain_resume(&from, line_at(1)));
    cr_assert_eq(check(&from, line_at(2)), AUDIT_LINE_GOOD);
}
