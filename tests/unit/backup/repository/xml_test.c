#include "backup/repository/xml.h"

#include <criterion/criterion.h>
#include <stdio.h>

/* Checks the parsed elements, each formatted as "name=text;". */
static void expect(const char *text, enum xml_state state, const char *expected)
{
    char all[256];
    struct buffer out = buffer_text(all, sizeof all);
    struct xml xml = xml_parse(slice_of_text(text));
    for (struct xml_element element = {}; xml_next(&xml, &element);) {
        buffer_add_format(&out, "%s=%s;", element.name, element.text);
        element.text[0] = '\0';
    }
    cr_assert_str_eq(all, expected, "%s", text);
    cr_assert_eq(xml.state, state, "%s", text);
    xml_done(&xml);
}

static enum xml_state state_of(struct slice text)
{
    struct xml xml = xml_parse(text);
    xml_done(&xml);
    return xml.state;
}

Test(xml, yields_each_element_at_its_end_tag)
{
    expect("\n<?xml version=\"1.0\"?><List xmlns=\"http://x/\"><Item> <Key>a/b</Key><Size>5</Size>"
           "</Item><Prefix/></List>",
           XML_COMPLETE, "Key=a/b;Size=5;Item=;Prefix=;List=;");
    expect("<K>a&amp;lt;b&quot;&#x2B;<![CDATA[<]]><!-- </K> --></K>", XML_COMPLETE,
           "K=a&lt;b\"+<;");
    expect("<a/>", XML_COMPLETE, "a=;");
    expect("<Error><Code>X</Code><Message>cut", XML_CUT_OFF, "Code=X;");
}

Test(xml, malformed_input_yields_no_elements)
{
    static const char *const texts[] = {
        "a>b", "<>", "</>", "not found", "<L></K>", "x<L></L>", "<L>&unknown;</L>", "<L>&#1;</L>"
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++)
        expect(texts[i], XML_INVALID, "");
}

Test(xml, only_a_whole_document_is_complete)
{
    static const char whole[] =
        "\xef\xbb\xbf<?xml version=\"1.0\"?>\n<L a=\"b/c\"><K>k&amp;</K><E /><L></L></L>";
    static const char *const others[] = { "<L></L><L></L>", "<L></L>x", "<L><K></L></K>",
                                          "<L></L><" };
    cr_assert_eq(state_of(slice_of_text(whole)), XML_COMPLETE);
    for (size_t size = 0; size < strlen(whole); size++)
        cr_assert_eq(state_of(slice_of(whole, size)), XML_CUT_OFF, "the first %zu bytes", size);
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        cr_assert_neq(state_of(slice_of_text(others[i])), XML_COMPLETE, "%s", others[i]);
}

Test(xml, no_entity_is_expanded)
{
    expect("<!DOCTYPE L [<!ENTITY e \"text\">]><L>&e;</L>", XML_INVALID, "");
}

Test(xml, the_parser_has_memory_for_a_long_page_but_not_for_endless_names)
{
    for (int are_distinct = 0; are_distinct < 2; are_distinct++) {
        struct buffer text = buffer_growable(8 << 20);
        buffer_add_text(&text, "<L>");
        for (int i = 0; buffer_space(&text) > 64; i++)
            buffer_add_format(&text, "<n%07d/>", i * are_distinct);
        buffer_add_text(&text, "</L>");
        cr_assert_eq(state_of(buffer_slice(&text)), are_distinct ? XML_INVALID : XML_COMPLETE);
        buffer_done(&text);
    }
}
