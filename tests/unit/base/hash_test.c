#include "base/hash.h"

#include <criterion/criterion.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <signal.h>

#include "base/bytes.h"
#include "base/io.h"
#include "base/prng.h"

static uint64_t openssl_siphash_1_3(struct hash_seed seed, struct slice bytes)
{
    uint8_t key[16];
    uint8_t mac[8];
    size_t size = sizeof mac;
    unsigned compression_rounds = 1;
    unsigned final_rounds = 3;
    const OSSL_PARAM parameters[] = {
        OSSL_PARAM_size_t(OSSL_MAC_PARAM_SIZE, &size),
        OSSL_PARAM_uint(OSSL_MAC_PARAM_C_ROUNDS, &compression_rounds),
        OSSL_PARAM_uint(OSSL_MAC_PARAM_D_ROUNDS, &final_rounds),
        OSSL_PARAM_END,
    };
    put_le64(key, seed.k0);
    put_le64(key + 8, seed.k1);
    cr_assert_not_null(EVP_Q_mac(NULL, "SIPHASH", NULL, NULL, parameters, key, sizeof key,
                                 bytes.data, bytes.size, mac, sizeof mac, NULL));
    return get_le64(mac);
}

Test(hash, agrees_with_openssl)
{
    struct prng prng = prng_seeded(1);
    uint8_t bytes[300];
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)prng_next(&prng);
    for (size_t size = 0; size <= sizeof bytes; size++) {
        struct hash_seed seed = { prng_next(&prng), prng_next(&prng) };
        struct slice message = slice_of(bytes, size);
        cr_assert_eq(hash_bytes(seed, message), openssl_siphash_1_3(seed, message), "%zu", size);
        cr_assert_eq(hash_u64(seed, get_le64(bytes)), hash_bytes(seed, slice_of(bytes, 8)));
    }
}

static uint64_t count_up(struct io *io)
{
    static uint64_t next = 2;
    (void)io;
    return next++;
}

Test(hash, seeds_come_from_the_io)
{
    struct io io = { .ops = &(struct io_ops){ .random = count_up } };
    struct hash_seed seed = hash_seed_random(&io);
    cr_expect_eq(seed.k0, 2);
    cr_expect_eq(seed.k1, 3);
}

Test(hash, refuses_a_seed_that_is_not_set, .signal = SIGABRT)
{
    hash_u64((struct hash_seed){ 0 }, 1);
}
