#include "backup/format/keys.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define IDENTITY  "AGE-SECRET-KEY-1N8H747AV80ZJC9ADNTEGXLFWVN5TWVEK64HD90423D8WY4JR6Q6QFYD775"
#define RECIPIENT "age14mmag0cqw0qwfhe6pxf3djrasmtuzvxrheh52pp703t96l9seaqqhac6dy"

static char path[] = "/tmp/holdfast-keys-XXXXXX";

static void setup(void)
{
    close(mkstemp(path));
}

static void teardown(void)
{
    unlink(path);
}

TestSuite(keys, .init = setup, .fini = teardown);

static void write_file(const char *text, mode_t mode)
{
    FILE *file = fopen(path, "w");
    fputs(text, file);
    fclose(file);
    chmod(path, mode);
}

Test(keys, reads_each_kind_of_key)
{
    struct signing_key key = { .secret = { 1, 2, 3 } };
    struct signer signer;
    struct backup_keys keys = { 0 };
    char key_text[KEYS_TEXT_BYTES], signer_text[KEYS_TEXT_BYTES], text[1024];
    struct error error = { 0 };
    cr_assert(signing_key_signer(&key, &signer));
    signing_key_format(&key, key_text);
    signer_format(&signer, signer_text);
    snprintf(text, sizeof text, "# a comment\n\n%s\n" IDENTITY "\r\n" RECIPIENT "  \n# %s\n%s\n",
             key_text, signer_text, signer_text);
    write_file(text, 0600);
    cr_assert(keys_read(&keys, path, &error), "%s", error.message);
    cr_assert(keys.can_sign && keys.identity_count == 1 && keys.recipient_count == 1);
    cr_assert_arr_eq(keys.signing_key.secret, key.secret, sizeof key.secret);
    cr_assert_eq(keys.signer_count, 3);
    cr_assert_arr_eq(keys.signers[0].key, signer.key, sizeof signer.key);
}

Test(keys, errors_identify_the_problem)
{
    static const struct {
        const char *text;
        mode_t mode;
        const char *expected;
    } rows[] = {
        { "hello\n", 0600, "line 1 of" },
        { RECIPIENT "\n" RECIPIENT "x\n", 0600, "line 2 of" },
        { "# holdfast1qqqq\n", 0600, "line 1 of" },
        { IDENTITY "\n", 0644, "chmod 600" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct backup_keys keys = { 0 };
        struct error error = { 0 };
        write_file(rows[i].text, rows[i].mode);
        cr_assert_not(keys_read(&keys, path, &error));
        cr_assert_not_null(strstr(error.message, rows[i].expected), "row %zu: %s", i,
                           error.message);
    }
}

Test(keys, public_keys_may_be_world_readable)
{
    struct backup_keys keys = { 0 };
    struct error error = { 0 };
    write_file(RECIPIENT "\n", 0644);
    cr_assert(keys_read(&keys, path, &error), "%s", error.message);
}
