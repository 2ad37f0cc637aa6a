#include <criterion/criterion.h>

#include "storage/disk/cipher.h"
#include "tests/support/fake_io.h"

static struct fake_io *io;
static struct cipher_keys keys;
static struct cipher *cipher;
static uint8_t plain[64];

static void setup(void)
{
    io = fake_io_new(1);
    keys.count = 1;
    memset(keys.keys[0], 3, CIPHER_KEY_BYTES);
    cipher = cipher_new(fake_io_io(io), &keys);
}

static void done(void)
{
    cipher_free(cipher);
    fake_io_free(io);
}

TestSuite(cipher, .init = setup, .fini = done, .timeout = 600);

/* The XAES-256-GCM test vector from C2SP, prefixed with our key number. */
static const uint8_t golden[] = {
    0,    'A',  'B',  'C',  'D',  'E',  'F',  'G',  'H',  'I',  'J',  'K',  'L',  'M',
    'N',  'O',  'P',  'Q',  'R',  'S',  'T',  'U',  'V',  'W',  'X',  0x98, 0x6e, 0xc1,
    0x83, 0x25, 0x93, 0xdf, 0x54, 0x43, 0xa1, 0x79, 0x43, 0x7f, 0xd0, 0x83, 0xbf, 0x3f,
    0xdb, 0x41, 0xab, 0xd7, 0x40, 0xa2, 0x1f, 0x71, 0xeb, 0x76, 0x9d,
};

Test(cipher, golden_bytes)
{
    static const char text[] = "XAES-256-GCM";
    struct slice aad = slice_of_text("c2sp.org/XAES-256-GCM");
    cr_assert(cipher_decrypt(cipher, slice_of(golden, sizeof golden), aad, plain));
    cr_assert_arr_eq(plain, text, sizeof text - 1);
}

static struct slice encrypt(const char *text)
{
    struct slice ciphertext;
    const struct slice parts[] = { slice_of_text(text), slice_of_text("!") };
    cr_assert(cipher_encrypt_parts(cipher, parts, 2, slice_of_text("here"), &ciphertext));
    cr_assert_eq(ciphertext.size, strlen(text) + 1 + CIPHER_BYTES);
    return ciphertext;
}

Test(cipher, round_trip)
{
    for (int i = 0; i < 3; i++) {
        struct slice ciphertext = encrypt("secret");
        cr_assert_null(memmem(ciphertext.data, ciphertext.size, "secret", 6));
        cr_assert(cipher_decrypt(cipher, ciphertext, slice_of_text("here"), plain));
        cr_assert_arr_eq(plain, "secret!", 7);
        cipher_new_nonce(cipher);
    }
}

Test(cipher, nonces_never_repeat)
{
    enum { CIPHERTEXTS = 100 };
    static uint8_t nonces[CIPHERTEXTS][CIPHER_NONCE_BYTES];
    for (size_t i = 0; i < CIPHERTEXTS; i++) {
        if (i % 10 == 0)
            cipher_new_nonce(cipher);
        memcpy(nonces[i], encrypt("a").data + 1, CIPHER_NONCE_BYTES);
        for (size_t k = 0; k < i; k++)
            cr_assert_neq(memcmp(nonces[i], nonces[k], CIPHER_NONCE_BYTES), 0);
    }
}

Test(cipher, modified_ciphertext_or_aad_is_rejected)
{
    uint8_t ciphertext[64];
    struct slice aad = slice_of_text("here");
    struct slice whole = encrypt("secret");
    memcpy(ciphertext, whole.data, whole.size);
    cr_assert_not(cipher_decrypt(cipher, whole, slice_of_text("there"), plain));
    for (size_t i = 0; i < whole.size; i++) {
        ciphertext[i] ^= 0x10;
        cr_assert_not(cipher_decrypt(cipher, slice_of(ciphertext, whole.size), aad, plain), "%zu",
                      i);
        ciphertext[i] ^= 0x10;
        cr_assert_not(cipher_decrypt(cipher, slice_of(ciphertext, i), aad, plain), "%zu", i);
    }
    cr_assert(cipher_decrypt(cipher, slice_of(ciphertext, whole.size), aad, plain));
}

Test(cipher, old_ciphertext_is_readable_after_key_rotation)
{
    uint8_t old[64];
    struct slice ciphertext = encrypt("old");
    memcpy(old, ciphertext.data, ciphertext.size);
    keys.count = 2;
    memset(keys.keys[1], 4, CIPHER_KEY_BYTES);
    struct cipher *next = cipher_new(fake_io_io(io), &keys);
    cr_assert(cipher_decrypt(next, slice_of(old, ciphertext.size), slice_of_text("here"), plain));
    cr_assert_arr_eq(plain, "old!", 4);
    cipher_free(cipher);
    cipher = next;
    cr_assert(cipher_decrypt(next, encrypt("new"), slice_of_text("here"), plain));
}

Test(cipher, u64_round_trip)
{
    struct prng prng = prng_seeded(5);
    for (int i = 0; i < 1000; i++) {
        uint64_t number = prng_next(&prng);
        uint64_t aad = prng_next(&prng);
        uint64_t encrypted = cipher_encrypt_u64(cipher, number, aad);
        cr_assert_neq(encrypted, number);
        cr_assert_neq(encrypted, cipher_encrypt_u64(cipher, number, aad + 1));
        cr_assert_eq(cipher_decrypt_u64(cipher, encrypted, aad), number);
    }
    /* These values are stored on disk, so this result must not change. */
    cr_assert_eq(cipher_encrypt_u64(cipher, 1, 2), 0x521121327d7782a7u);
}
