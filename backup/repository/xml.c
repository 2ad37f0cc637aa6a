#include "backup/repository/xml.h"

#include "base/buffer.h"

/* Only closing and self-closing tags yield an element; all others are skipped. */
bool xml_next(struct slice *rest, struct xml_element *ret_element)
{
    const uint8_t *end = rest->data + rest->size;
    while (rest->size > 0) {
        const uint8_t *open = memchr(rest->data, '<', rest->size);
        const uint8_t *close = open != NULL ? memchr(open, '>', (size_t)(end - open)) : NULL;
        if (close == NULL)
            return false;
        const struct slice text = slice_of(rest->data, (size_t)(open - rest->data));
        const struct slice tag = slice_of(open + 1, (size_t)(close - open - 1));
        *rest = slice_of(close + 1, (size_t)(end - close - 1));
        if (tag.size > 1 && tag.data[0] == '/') {
            *ret_element = (struct xml_element){ slice_of(tag.data + 1, tag.size - 1), text };
            return true;
        }
        if (tag.size > 1 && tag.data[tag.size - 1] == '/') {
            *ret_element = (struct xml_element){ slice_of(tag.data, tag.size - 1), { 0 } };
            return true;
        }
    }
    return false;
}

bool xml_is(const struct xml_element *element, const char *name)
{
    return slice_is_text(element->name, name);
}

/* Returns the length of the entity at the start of `text`, or 0 if there is none. */
static size_t entity_read(struct slice text, char *ret_byte)
{
    static const struct {
        const char *name;
        char byte;
    } entities[] = { { "&amp;", '&' },   { "&lt;", '<' },  { "&gt;", '>' },  { "&quot;", '"' },
                     { "&apos;", '\'' }, { "&#34;", '"' }, { "&#39;", '\'' } };
    for (size_t i = 0; i < sizeof entities / sizeof entities[0]; i++) {
        size_t size = strlen(entities[i].name);
        if (text.size >= size && memcmp(text.data, entities[i].name, size) == 0) {
            *ret_byte = entities[i].byte;
            return size;
        }
    }
    return 0;
}

bool xml_text(const struct xml_element *element, char *to, size_t size)
{
    struct slice text = element->text;
    struct buffer out = buffer_text(to, size);
    while (text.size > 0) {
        char byte = (char)text.data[0];
        size_t taken = entity_read(text, &byte);
        taken = taken > 0 ? taken : 1;
        if (!buffer_add_byte(&out, (uint8_t)byte))
            return false;
        text = slice_of(text.data + taken, text.size - taken);
    }
    return true;
}

bool xml_find(struct slice xml, const char *name, char *to, size_t size)
{
    struct xml_element element;
    bool is_found = false;
    while (!is_found && xml_next(&xml, &element))
        is_found = xml_is(&element, name);
    if (!is_found || !xml_text(&element, to, size))
        to[0] = '\0';
    return is_found;
}
