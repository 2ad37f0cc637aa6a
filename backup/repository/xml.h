/* xml.h: reads the XML of S3 and Azure with expat. There, an element holds either elements or text,
 * so a document is kept as a flat list of elements, in the order in which they end.
 *
 * Owner:    the caller; xml_done frees the document, and with it all names and texts.
 * Thread:   one at a time.
 * Bounds:   the size of the input, and 4 MiB for the parser. A document that needs more, or that
 *           has a DTD, is invalid, so no entity can expand.
 * Errors:   `state`. A document that is not complete has the elements before the error. */
#ifndef BACKUP_REPOSITORY_XML_H
#define BACKUP_REPOSITORY_XML_H

#include "base/buffer.h"

enum xml_state : uint8_t {
    XML_INVALID,
    XML_CUT_OFF, /* valid as far as it goes */
    XML_COMPLETE,
};

struct xml {
    enum xml_state state;
    char root[64];          /* the name of the root element; "": none */
    struct buffer elements; /* internal */
};

struct xml xml_parse(struct slice text);
void xml_done(struct xml *xml); /* accepts a zeroed struct */

struct xml_element {
    const char *name;
    char *text; /* since the previous tag: the whole content of a leaf. It may be shortened */
    size_t end; /* internal */
};

/* Advances the element, which is zeroed at first. Returns false at the end. */
bool xml_next(const struct xml *xml, struct xml_element *element);

bool xml_is(const struct xml_element *element, const char *name);

/* Both return the text of the first element with this name; if there is none, NULL or "". */
const char *xml_find(const struct xml *xml, const char *name);
const char *xml_text(const struct xml *xml, const char *name);

#endif
