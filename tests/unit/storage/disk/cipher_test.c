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

/* The example of C2SP's XAES-256-GCM, behind the number of our key. */
static const uint8_t golden[] = {
    0,    'A',  'B',  'C',  'D',  'E',  'F',  'G',  'H',  'I',  'J',  'K',  'L',  'M',
    'N',  'O',  'P',  'Q',  'R',  'S',  'T',  'U',  'V',  'W',  'X',  0x98, 0x6e, 0xc1,
    0x83, 0x25, 0x93, 0xdf, 0x54, 0x43, 0xa1, 0x79, 0x43, 0x7f, 0xd0, 0x83, 0xbf, 0x3f,
    0xdb, 0x41, 0xab, 0xd7, 0x40, 0xa2, 0x1f, 0x71, 0xeb, 0x76, 0x9d,
};

Test(cipher, golden_bytes)
{
    static const char text[] = "XAES-256-GCM";
    struct slice place = slice_of_text("c2sp.org/XAES-256-GCM");
    cr_assert(cipher_decrypt(cipher, slice_of(golden, sizeof golden), place, plain));
    cr_assert_arr_eq(plain, text, sizeof text - 1);
}

static struct slice encrypt(const char *text)
{
    struct slice piece;
    const struct slice parts[] = { slice_of_text(text), slice_of_text("!") };
    cr_assert(cipher_encrypt_parts(cipher, parts, 2, slice_of_text("here"), &piece));
    cr_assert_eq(piece.size, strlen(text) + 1 + CIPHER_BYTES);
    return piece;
}

Test(cipher, gives_back_what_was_encrypted)
{
    for (int i = 0; i < 3; i++) {
        struct slice piece = encrypt("secret");
        cr_assert_null(memmem(piece.data, piece.size, "secret", 6));
        cr_assert(cipher_decrypt(cipher, piece, slice_of_text("here"), plain));
        cr_assert_arr_eq(plain, "secret!", 7);
        cipher_renew(cipher);
    }
}

Test(cipher, no_nonce_comes_twice)
{
    enum { PIECES = 100 };
    static uint8_t nonces[PIECES][CIPHER_NONCE_BYTES];
    for (size_t i = 0; i < PIECES; i++) {
        if (i % 10 == 0)
            cipher_renew(cipher);
        memcpy(nonces[i], encrypt("a").data + 1, CIPHER_NONCE_BYTES);
        for (size_t k = 0; k < i; k++)
            cr_assert_neq(memcmp(nonces[i], nonces[k], CIPHER_NONCE_BYTES), 0);
    }
}

Test(cipher, changed_bytes_and_other_places_do_not_verify)
{
    uint8_t piece[64];
    struct slice place = slice_of_text("here");
    struct slice whole = encrypt("secret");
    memcpy(piece, whole.data, whole.size);
    cr_assert_not(cipher_decrypt(cipher, whole, slice_of_text("there"), plain));
    for (size_t i = 0; i < whole.size; i++) {
        piece[i] ^= 0x10;
        cr_assert_not(cipher_decrypt(cipher, slice_of(piece, whole.size), place, plain), "%zu", i);
        piece[i] ^= 0x10;
        cr_assert_not(cipher_decrypt(cipher, slice_of(piece, i), place, plain), "%zu", i);
    }
    cr_assert(cipher_decrypt(cipher, slice_of(piece, whole.size), place, plain));
}

Test(cipher, a_new_key_leaves_older_pieces_readable)
{
    uint8_t old[64];
    struct slice piece = encrypt("old");
    memcpy(old, piece.data, piece.size);
    keys.count = 2;
    memset(keys.keys[1], 4, CIPHER_KEY_BYTES);
    struct cipher *next = cipher_new(fake_io_io(io), &keys);
    cr_assert(cipher_decrypt(next, slice_of(old, piece.size), slice_of_text("here"), plain));
    cr_assert_arr_eq(plain, "old!", 4);
    cipher_free(cipher);
    cipher = next;
    cr_assert(cipher_decrypt(next, encrypt("new"), slice_of_text("here"), plain));
}

Test(cipher, numbers_are_hidden_and_shown)
{
    struct prng chance = prng_seeded(5);
    for (int i = 0; i < 1000; i++) {
        uint64_t number = prng_next(&chance);
        uint64_t place = prng_next(&chance);
        uint64_t hidden = cipher_encrypt_u64(cipher, number, place);
        cr_assert_neq(hidden, number);
        cr_assert_neq(hidden, cipher_encrypt_u64(cipher, number, place + 1));
        cr_assert_eq(cipher_decrypt_u64(cipher, hidden, place), number);
    }
    /* They are on disks: this value must not change. */
    cr_assert_eq(cipher_encrypt_u64(cipher, 1, 2), 0x521121327d7782a7u);
}
