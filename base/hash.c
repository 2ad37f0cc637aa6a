#include "base/hash.h"

#include "base/assert.h"
#include "base/bytes.h"
#include "base/io.h"

struct hash_seed hash_seed_random(struct io *io)
{
    /* Two statements, because the order of evaluation in an initialiser is unspecified. */
    struct hash_seed seed;
    seed.k0 = io->ops->random(io);
    seed.k1 = io->ops->random(io) | 1;
    return seed;
}

struct hash_seed hash_seed_fixed(uint64_t number)
{
    return (struct hash_seed){ .k0 = number, .k1 = 1 };
}

struct sip {
    uint64_t v0, v1, v2, v3;
};

static inline uint64_t rotate(uint64_t x, int bits)
{
    return x << bits | x >> (64 - bits);
}

static inline void sip_round(struct sip *s)
{
    s->v0 += s->v1;
    s->v2 += s->v3;
    s->v1 = rotate(s->v1, 13) ^ s->v0;
    s->v3 = rotate(s->v3, 16) ^ s->v2;
    s->v0 = rotate(s->v0, 32) + s->v3;
    s->v2 += s->v1;
    s->v1 = rotate(s->v1, 17) ^ s->v2;
    s->v3 = rotate(s->v3, 21) ^ s->v0;
    s->v2 = rotate(s->v2, 32);
}

static inline struct sip sip_begin(struct hash_seed seed)
{
    ASSERT(hash_seed_is_set(seed));
    return (struct sip){ seed.k0 ^ 0x736f6d6570736575, seed.k1 ^ 0x646f72616e646f6d,
                         seed.k0 ^ 0x6c7967656e657261, seed.k1 ^ 0x7465646279746573 };
}

static inline void sip_absorb(struct sip *s, uint64_t word)
{
    s->v3 ^= word;
    sip_round(s);
    s->v0 ^= word;
}

/* tail: the last size % 8 bytes of the message. */
static inline uint64_t sip_end(struct sip *s, uint64_t tail, size_t size)
{
    sip_absorb(s, (uint64_t)size << 56 | tail);
    s->v2 ^= 0xff;
    sip_round(s);
    sip_round(s);
    sip_round(s);
    return s->v0 ^ s->v1 ^ s->v2 ^ s->v3;
}

static inline uint64_t tail_of(struct slice bytes)
{
    size_t size = bytes.size % 8;
    if (size > 0 && bytes.size > 8)
        return get_le64(bytes.data + bytes.size - 8) >> (64 - 8 * size);
    uint64_t tail = 0;
    while (size > 0)
        tail = tail << 8 | bytes.data[--size];
    return tail;
}

uint64_t hash_bytes(struct hash_seed seed, struct slice bytes)
{
    struct sip s = sip_begin(seed);
    size_t whole = bytes.size - bytes.size % 8;
    for (size_t at = 0; at < whole; at += 8)
        sip_absorb(&s, get_le64(bytes.data + at));
    return sip_end(&s, tail_of(bytes), bytes.size);
}

uint64_t hash_u64(struct hash_seed seed, uint64_t value)
{
    struct sip s = sip_begin(seed);
    sip_absorb(&s, value);
    return sip_end(&s, 0, sizeof value);
}
