#include "server/audit/chain.h"

#include <inttypes.h>
#include <openssl/evp.h>

#include "base/assert.h"
#include "base/number.h"

static const char number_key[] = "{\"n\":";
static const char hash_key[] = ",\"hash\":\"";
static const char line_end[] = "\"}";
static const char begin_key[] = "\"event\":\"begin\"";
static const char after_key[] = "\"after\":\"";

/* A line is parsed from both ends, since the strings in between cannot contain a bare quote. */
struct parsed_line {
    uint64_t number;
    struct slice hashed; /* everything before the hash */
    uint8_t hash[AUDIT_HASH_BYTES];
};

static void hash_next(const uint8_t *before, struct slice text, uint8_t *ret_hash)
{
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    ASSERT(context && EVP_DigestInit_ex(context, EVP_sha256(), NULL) == 1);
    ASSERT(EVP_DigestUpdate(context, before, AUDIT_HASH_BYTES) == 1);
    ASSERT(EVP_DigestUpdate(context, text.data, text.size) == 1);
    ASSERT(EVP_DigestFinal_ex(context, ret_hash, NULL) == 1);
    EVP_MD_CTX_free(context);
}

static bool ends_with(struct slice text, const char *end)
{
    size_t size = strlen(end);
    return text.size >= size && memcmp(text.data + text.size - size, end, size) == 0;
}

/* Parses the leading digits. */
static bool number_parse(struct slice text, uint64_t *ret_number)
{
    uint64_t number = 0;
    size_t i = 0;
    for (; i < text.size && text.data[i] >= '0' && text.data[i] <= '9'; i++) {
        if (__builtin_mul_overflow(number, 10, &number) ||
            __builtin_add_overflow(number, (uint64_t)(text.data[i] - '0'), &number))
            return false;
    }
    *ret_number = number;
    return i > 0;
}

static bool line_parse(struct slice line, struct parsed_line *ret_parts)
{
    enum { KEY = sizeof number_key - 1, DIGITS = AUDIT_HASH_TEXT_BYTES - 1 };
    struct parsed_line p;
    if (line.size < KEY || memcmp(line.data, number_key, KEY) != 0 || !ends_with(line, line_end))
        return false;
    if (!number_parse(slice_of(line.data + KEY, line.size - KEY), &p.number))
        return false;
    line.size -= strlen(line_end);
    if (line.size < DIGITS ||
        !number_parse_hex(line.data + line.size - DIGITS, AUDIT_HASH_BYTES, p.hash))
        return false;
    line.size -= DIGITS;
    if (!ends_with(line, hash_key))
        return false;
    p.hashed = slice_of(line.data, line.size - strlen(hash_key));
    *ret_parts = p;
    return true;
}

void audit_chain_begin(struct audit_chain *chain)
{
    *chain = (struct audit_chain){ .next = 1 };
}

void audit_chain_text(const struct audit_chain *chain, char to[AUDIT_HASH_TEXT_BYTES])
{
    struct buffer text = buffer_text(to, AUDIT_HASH_TEXT_BYTES);
    buffer_add_hex(&text, slice_of(chain->hash, AUDIT_HASH_BYTES));
}

void audit_chain_add(struct audit_chain *chain, struct slice event, struct buffer *out)
{
    size_t start = out->size;
    buffer_add_format(out, "%s%" PRIu64 ",", number_key, chain->next++);
    buffer_add(out, event);
    hash_next(chain->hash, slice_of(out->data + start, out->size - start), chain->hash);
    buffer_add_text(out, hash_key);
    buffer_add_hex(out, slice_of(chain->hash, AUDIT_HASH_BYTES));
    buffer_add_format(out, "%s\n", line_end);
    ASSERT(!out->has_overflowed);
}

bool audit_chain_resume(struct audit_chain *chain, struct slice line)
{
    struct parsed_line p;
    if (!line_parse(line, &p))
        return false;
    chain->next = p.number + 1;
    memcpy(chain->hash, p.hash, sizeof p.hash);
    return true;
}

bool audit_chain_is_begin(struct slice line, struct audit_chain *ret_after)
{
    struct parsed_line p;
    if (!line_parse(line, &p) ||
        !memmem(p.hashed.data, p.hashed.size, begin_key, strlen(begin_key)))
        return false;
    const uint8_t *after = memmem(p.hashed.data, p.hashed.size, after_key, strlen(after_key));
    size_t key_bytes = strlen(after_key);
    ret_after->next = p.number;
    return after &&
           (size_t)(p.hashed.data + p.hashed.size - after) >
               key_bytes + AUDIT_HASH_TEXT_BYTES - 1 &&
           number_parse_hex(after + key_bytes, AUDIT_HASH_BYTES, ret_after->hash);
}

enum audit_verdict audit_chain_check(struct audit_chain *chain, struct slice line,
                                     uint64_t *ret_number)
{
    struct parsed_line p;
    uint8_t hash[AUDIT_HASH_BYTES];
    if (!line_parse(line, &p))
        return AUDIT_LINE_UNREADABLE;
    *ret_number = p.number;
    if (p.number != chain->next)
        return AUDIT_LINE_MISSING;
    hash_next(chain->hash, p.hashed, hash);
    if (memcmp(hash, p.hash, sizeof hash) != 0)
        return AUDIT_LINE_CHANGED;
    memcpy(chain->hash, hash, sizeof hash);
    chain->next++;
    return AUDIT_LINE_GOOD;
}
