#include "server/daemon/backup_keys.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define IDENTITY  "AGE-SECRET-KEY-1N8H747AV80ZJC9ADNTEGXLFWVN5TWVEK64HD90423D8WY4JR6Q6QFYD775\n"
#define RECIPIENT "age14mmag0cqw0qwfhe6pxf3djrasmtuzvxrheh52pp703t96l9seaqqhac6dy\n"

Test(backup_keys, must_match_the_role_of_the_node)
{
    static const struct {
        const char *about;
        bool decrypts, writes;     /* the keys in the file */
        bool archives, is_standby; /* the flags */
        const char *expected;      /* expected error; NULL: valid */
    } rows[] = {
        { "a member", false, true, true, false, NULL },
        { "a member that could read the backup", true, true, true, false, "members need only" },
        { "a standby", true, true, true, true, NULL },
        { "a standby that would write plaintext", true, false, true, true,
          "cat recovery.key members.keys" },
        { "a standby that could not decrypt the archive", false, true, true, true,
          "lacks the recovery key" },
        { "a standby that could not sign its claim", true, false, false, true,
          "encryption and signing" },
        { "a member that would not sign", false, false, true, false, "encrypt and sign" },
        { "nothing to write or read", false, true, false, false, "requires --backup-repository" },
    };
    const struct signing_key signing = { .secret = { 1, 2, 3 } };
    char signs[KEYS_TEXT_BYTES], path[] = "/tmp/backup-keys-XXXXXX";
    signing_key_format(&signing, signs);
    close(mkstemp(path));
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct backup_keys keys = { 0 };
        struct error error = { 0 };
        const struct options flags = { .backup_keys = path,
                                       .standby_of = rows[i].is_standby ? "file:///srv" : "",
                                       .fork_of = "",
                                       .witness = "",
                                       .backup_repositories.count = rows[i].archives };
        FILE *file = fopen(path, "we");
        cr_assert(file &&
                  fprintf(file, "%s%s%s\n", rows[i].decrypts ? IDENTITY : "",
                          rows[i].writes ? RECIPIENT : "", rows[i].writes ? signs : "") > 0);
        fclose(file);
        bool ok = backup_keys_load(&keys, &flags, &error);
        cr_assert_eq(ok, rows[i].expected == NULL, "%s: %s", rows[i].about, error.message);
        cr_assert(ok || strstr(error.message, rows[i].expected), "%s: %s", rows[i].about,
                  error.message);
    }
    unlink(path);
}
