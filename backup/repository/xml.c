#include "backup/repository/xml.h"

#include <ctype.h>
#include <expat.h>
#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/number.h"

constexpr size_t PARSER_BYTES_MAX = 4 << 20;
constexpr size_t PIECE_BYTES = 64 << 10; /* expat copies what it is given */

/* ---- expat's memory ---- */

/* expat remembers every distinct name, and its allocator takes no context. It reuses its memory
 * rather than freeing it, so the sum of all requests will do as a measure. */
static thread_local size_t budget_bytes;

static void *budget_realloc(void *old, size_t size)
{
    size_t left;
    if (ckd_sub(&left, budget_bytes, size))
        return nullptr;
    budget_bytes = left;
    return realloc(old, size);
}

static void *budget_malloc(size_t size)
{
    return budget_realloc(nullptr, size);
}

/* ---- parsing ---- */

/* An element is stored as its text, a NUL, SEPARATOR, its name and a NUL. No XML text can contain
 * the separator, so it marks the name even after the text has been shortened. */
constexpr char SEPARATOR = '\1';

struct reader {
    XML_Parser parser;
    struct xml *xml;
    size_t text_at; /* where the text since the last tag begins */
};

static void on_start(void *owner, const char *name, const char **)
{
    struct reader *r = owner;
    if (r->xml->root[0] == '\0')
        snprintf(r->xml->root, sizeof r->xml->root, "%s", name);
    if (!r->xml->elements.has_overflowed)
        buffer_truncate(&r->xml->elements, r->text_at);
}

static void on_text(void *owner, const char *text, int size)
{
    buffer_add(&((struct reader *)owner)->xml->elements, slice_of(text, (size_t)size));
}

static void on_end(void *owner, const char *name)
{
    struct reader *r = owner;
    struct buffer *elements = &r->xml->elements;
    buffer_add_byte(elements, '\0');
    buffer_add_byte(elements, SEPARATOR);
    if (buffer_add(elements, slice_of(name, strlen(name) + 1)))
        r->text_at = elements->size;
}

static void on_doctype(void *owner, const char *, const char *, const char *, int)
{
    XML_StopParser(((struct reader *)owner)->parser, XML_FALSE);
}

static enum xml_state pieces_parse(XML_Parser parser, struct slice text)
{
    for (size_t at = 0; at < text.size; at += PIECE_BYTES)
        if (XML_Parse(parser, (const char *)text.data + at,
                      (int)min_u64(PIECE_BYTES, text.size - at), XML_FALSE) != XML_STATUS_OK)
            return XML_INVALID;
    if (XML_Parse(parser, "", 0, XML_TRUE) == XML_STATUS_OK)
        return XML_COMPLETE;
    enum XML_Error why = XML_GetErrorCode(parser);
    return why == XML_ERROR_NO_ELEMENTS || why == XML_ERROR_UNCLOSED_TOKEN ||
                   why == XML_ERROR_PARTIAL_CHAR
               ? XML_CUT_OFF
               : XML_INVALID;
}

struct xml xml_parse(struct slice text)
{
    static const XML_Memory_Handling_Suite memory = { budget_malloc, budget_realloc, free };
    while (text.size > 0 && isspace(text.data[0])) /* servers send it to keep a connection open */
        text = slice_of(text.data + 1, text.size - 1);
    struct xml xml = { .elements = buffer_growable(text.size) };
    budget_bytes = PARSER_BYTES_MAX;
    struct reader r = { .parser = XML_ParserCreate_MM("UTF-8", &memory, nullptr), .xml = &xml };
    if (r.parser == nullptr)
        return xml;
    XML_SetUserData(r.parser, &r);
    XML_SetElementHandler(r.parser, on_start, on_end);
    XML_SetCharacterDataHandler(r.parser, on_text);
    XML_SetStartDoctypeDeclHandler(r.parser, on_doctype);
    xml.state = pieces_parse(r.parser, text);
    XML_ParserFree(r.parser);
    if (xml.elements.has_overflowed)
        xml.state = XML_INVALID;
    buffer_truncate(&xml.elements, r.text_at);
    return xml;
}

void xml_done(struct xml *xml)
{
    if (xml->elements.size > 0)
        explicit_bzero(xml->elements.data, xml->elements.size); /* it may hold credentials */
    buffer_done(&xml->elements);
}

/* ---- reading ---- */

bool xml_next(const struct xml *xml, struct xml_element *element)
{
    size_t left = xml->elements.size - element->end;
    if (left == 0)
        return false;
    element->text = (char *)xml->elements.data + element->end;
    element->name = (const char *)memchr(element->text, SEPARATOR, left) + 1;
    element->end += (size_t)(element->name - element->text) + strlen(element->name) + 1;
    return true;
}

bool xml_is(const struct xml_element *element, const char *name)
{
    return strcmp(element->name, name) == 0;
}

const char *xml_find(const struct xml *xml, const char *name)
{
    for (struct xml_element element = {}; xml_next(xml, &element);)
        if (xml_is(&element, name))
            return element.text;
    return nullptr;
}

const char *xml_text(const struct xml *xml, const char *name)
{
    return xml_find(xml, name) ?: "";
}
