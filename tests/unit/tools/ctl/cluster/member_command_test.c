/* Tests the expansion of a command template for a member. */
#include "tools/ctl/cluster/member_command.h"

#include <criterion/criterion.h>
#include <string.h>

static char expanded[MEMBER_COMMAND_BYTES_MAX];

static const char *expand(const char *template, const char *member_name, const char *peer_url)
{
    Holdfastpb__MemberState member = HOLDFASTPB__MEMBER_STATE__INIT;
    char *urls[] = { (char *)(uintptr_t)peer_url };
    member.id = 0xabc;
    member.name = (char *)(uintptr_t)member_name;
    member.peer_urls = urls;
    member.n_peer_urls = 1;
    return member_command_make(template, &member, expanded);
}

Test(member_command, substitutes_the_host_name_and_id)
{
    cr_assert_null(expand("ssh {host} restart {name} {id} {else}", "n1", "http://10.0.0.1:2380"));
    cr_assert_str_eq(expanded, "ssh 10.0.0.1 restart n1 abc {else}");
    cr_assert_null(expand("ssh {host}", "n1", "https://[fd00::1]:2380"));
    cr_assert_str_eq(expanded, "ssh fd00::1");
}

Test(member_command, finds_placeholders)
{
    cr_assert(member_command_has_placeholder("restart {name}"));
    cr_assert(member_command_has_placeholder("restart {id}"));
    cr_assert(member_command_has_placeholder("ssh {host} reboot"));
    cr_assert_not(member_command_has_placeholder("restart n1 {else}"));
}

Test(member_command, rejects_names_that_could_inject_commands)
{
    static const char *const names[] = { "n1; reboot", "$(reboot)", "-oProxyCommand=x", "a b", "" };
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        cr_assert_not_null(expand("ssh {name}", names[i], "http://a:1"), "%s", names[i]);
        cr_assert_null(expand("restart {id}", names[i], "http://a:1"));
    }
}

Test(member_command, rejects_an_overlong_command)
{
    static char template[MEMBER_COMMAND_BYTES_MAX + 1];
    memset(template, 'x', MEMBER_COMMAND_BYTES_MAX - 1);
    cr_assert_null(expand(template, "n1", "http://a:1"));
    template[MEMBER_COMMAND_BYTES_MAX - 1] = 'x';
    cr_assert_str_eq(expand(template, "n1", "http://a:1"), "the command is too long");
}
