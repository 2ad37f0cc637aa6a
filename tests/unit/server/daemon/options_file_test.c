#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "server/daemon/options.h"

static struct options o;
static struct error error;
static char path[] = "/tmp/holdfast-options-XXXXXX";

static void setup(void)
{
    int fd = mkstemp(path);
    cr_assert_geq(fd, 0);
    close(fd);
}

static void done(void)
{
    options_done(&o);
    unlink(path);
}

TestSuite(options_file, .init = setup, .fini = done);

static bool parse(const char *text)
{
    options_done(&o);
    error_clear(&error);
    FILE *file = fopen(path, "we");
    cr_assert_not_null(file);
    cr_assert_geq(fputs(text, file), 0);
    cr_assert_eq(fclose(file), 0);
    char *argv[] = { "holdfastd", "--name=flag", "--config-file", path, NULL };
    char *environment[] = { "ETCD_HEARTBEAT_INTERVAL=7", NULL };
    return options_parse(&o, 4, argv, environment, &error);
}

Test(options_file, replaces_flags_and_environment)
{
    cr_assert(parse("---\n# a comment\nname: n1\nelection-timeout: 2000 # another\n\n"
                    "pre-vote: false\ndata-dir: '/x #y'\nlog-level: \"warn\" # c\r\n"),
              "%s", error.message);
    cr_assert_str_eq(o.name, "n1");
    cr_assert_eq(o.election_timeout_ms, 2000);
    cr_assert_not(o.pre_vote);
    cr_assert_str_eq(o.data_dir, "/x #y");
    cr_assert_str_eq(o.log_level, "warn");
    cr_assert_eq(o.heartbeat_interval_ms, 100, "the environment is ignored");
    cr_assert(parse(""));
    cr_assert_str_eq(o.name, "default", "flags are ignored");
}

Test(options_file, values_may_contain_colons)
{
    cr_assert(parse("initial-cluster: a=http://h:1,b=http://i:2\nlisten-client-urls: http://a:1"));
    cr_assert_str_eq(o.initial_cluster, "a=http://h:1,b=http://i:2");
    cr_assert_str_eq(o.listen_client_urls.texts[0], "http://a:1");
}

Test(options_file, a_list_is_equivalent_to_a_comma_separated_value)
{
    cr_assert(parse("log-outputs: [stdout]\nlisten-client-urls:\n  - http://a:1\n  - http://b:2\n"
                    "cipher-suites: [\n  A,\n  B\n]\nbackup-repository: [file:///a, 'exec:b,c']\n"),
              "%s", error.message);
    cr_assert_str_eq(o.log_outputs, "stdout");
    cr_assert_eq(o.listen_client_urls.count, 2);
    cr_assert_str_eq(o.listen_client_urls.texts[1], "http://b:2");
    cr_assert_str_eq(o.cipher_suites, "A,B");
    cr_assert_eq(o.backup_repositories.count, 2);
    cr_assert_str_eq(o.backup_repositories.texts[1], "exec:b,c");
}

Test(options_file, a_name_without_a_value_changes_nothing)
{
    cr_assert(parse("data-dir:\nquota-backend-bytes: ~\nheartbeat-interval: null\ncors:\n"
                    "client-transport-security:\n# cert-file: a\nname: n1\n"),
              "%s", error.message);
    cr_assert_str_eq(o.data_dir, "n1.etcd");
    cr_assert_eq(o.heartbeat_interval_ms, 100);
    cr_assert_str_eq(o.cors, "*");
    cr_assert(parse("# nothing\n---\n"), "%s", error.message);
    cr_assert(parse("cors: ''\n"), "%s", error.message);
    cr_assert_str_eq(o.cors, "");
}

Test(options_file, sections_configure_client_and_peer_tls)
{
    cr_assert(parse("client-transport-security:\n  cert-file: a\n  client-cert-auth: true\n\n"
                    "  allowed-cn: b\npeer-transport-security:\n    cert-file: c\n"
                    "    allowed-hostname: d\nname: n1\n"),
              "%s", error.message);
    cr_assert_str_eq(o.client_tls.cert_file, "a");
    cr_assert(o.client_tls.client_cert_auth);
    cr_assert_str_eq(o.client_tls.allowed_cn, "b");
    cr_assert_str_eq(o.peer_tls.cert_file, "c");
    cr_assert_not(o.peer_tls.client_cert_auth);
    cr_assert_str_eq(o.peer_tls.allowed_hostname, "d");
    cr_assert_str_eq(o.name, "n1");
}

Test(options_file, errors_include_their_location)
{
    static const struct {
        const char *text, *expected;
    } rows[] = {
        { "name: a\nnaem: b\n", ":2: unknown key naem; did you mean name?" },
        { "client-transport-security:\n  cert-fiel: x\n", ":2: unknown key cert-fiel" },
        { "client-transport-security:\nname: a\n  cert-file: x\n", ":3: mapping values are not" },
        { "name: a\n  indented: b\n", ":2: mapping values are not" },
        { "just words\n", ":1: expected a \"name: value\" line" },
        { "name:a\n", ":1: expected a" },
        { "heartbeat-interval: x\n", "configuration file's heartbeat-interval" },
        { "name: \"a\n", "a quoted scalar at line 1" },
        { "name: 'a' b\n", ":1: did not find expected key" },
        { "name: \"a\\0b\"\n", ":1: value contains a NUL byte" },
        { "name:\n  a: b\n", ":2: expected a value, found a section or list" },
        { "name: [[a]]\n", ":1: expected a value, found a section or list" },
        { "client-transport-security: on\n", ":1: expected a \"name: value\" line" },
        { "peer-transport-security:\n  client-transport-security:\n    cert-file: x\n",
          ":2: unknown key client-transport-security" },
        { "? [a]\n: b\n", ":1: expected a key" },
        { "name: a\n---\nname: b\n", ":2: unexpected second document" },
        { "name: *a\n", ":1: expected a value" },
        { "- name: a\n", ":1: expected a \"name: value\" line" },
        { "log-outputs: [stderr, stdout]\n", "takes one output" },
        { "discovery: x\n", "discovery are not supported" },
    };
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        cr_assert_not(parse(rows[i].text), "%s", rows[i].text);
        cr_assert(strstr(error.message, rows[i].expected), "%s: %s", rows[i].text, error.message);
    }
}

Test(options_file, an_overlong_line_is_rejected_instead_of_truncated)
{
    static char text[20000];
    memset(text, 'y', sizeof text - 1);
    memcpy(text, "name: ", 6);
    cr_assert_not(parse(text));
    cr_assert(strstr(error.message, ":1: "), "%s", error.message);
}
