#include "backup/repository/s3_credentials.h"

#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static char path[] = "/tmp/holdfast-credentials-XXXXXX";

static void setup(void)
{
    static const char text[] =
        "# keys\n[default]\naws_access_key_id = one\naws_secret_access_key=s=1\n"
        "region = far\n\n[ backup ]\n  aws_access_key_id=two\r\n"
        "aws_secret_access_key = s2\naws_session_token = t2\n[half]\n"
        "aws_access_key_id = three\n";
    int fd = mkstemp(path);
    cr_assert_eq(write(fd, text, sizeof text - 1), (ssize_t)sizeof text - 1);
    close(fd);
    clearenv();
}

static void teardown(void)
{
    unlink(path);
}

TestSuite(s3_credentials, .init = setup, .fini = teardown);

static void expect(const char *file, const char *key_id, const char *secret, const char *token)
{
    struct credentials found;
    struct error error = { 0 };
    cr_assert(credentials_find(&found, file, &error), "%s", error.message);
    cr_assert_str_eq(found.key_id, key_id);
    cr_assert_str_eq(found.secret, secret);
    cr_assert_str_eq(found.token, token);
}

static void expect_none(const char *file, const char *expected)
{
    struct credentials found;
    struct error error = { 0 };
    cr_assert_not(credentials_find(&found, file, &error));
    cr_assert_not_null(strstr(error.message, expected), "%s", error.message);
}

Test(s3_credentials, are_read_from_a_profile_in_a_file)
{
    expect(path, "one", "s=1", "");
    setenv("AWS_PROFILE", "backup", 1);
    expect(path, "two", "s2", "t2");
    setenv("AWS_PROFILE", "half", 1);
    expect_none(path, "section [half]");
    expect_none("/nonexistent", "cannot read the credentials in /nonexistent");
}

Test(s3_credentials, the_environment_overrides_the_shared_file)
{
    expect_none(NULL, "credentials=FILE");
    setenv("AWS_SHARED_CREDENTIALS_FILE", path, 1);
    expect(NULL, "one", "s=1", "");
    setenv("AWS_ACCESS_KEY_ID", "id", 1);
    expect_none(NULL, "set both");
    setenv("AWS_SECRET_ACCESS_KEY", "secret", 1);
    expect(NULL, "id", "secret", "");
    expect(path, "one", "s=1", ""); /* a file named in the URL wins */
}
