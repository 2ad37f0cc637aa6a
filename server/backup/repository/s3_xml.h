/* s3_xml.h: reads the XML in which S3 answers: elements that hold either elements or text.
 *
 * Thread: any; no state. What is no XML has no elements. */
#ifndef SERVER_BACKUP_REPOSITORY_S3_XML_H
#define SERVER_BACKUP_REPOSITORY_S3_XML_H

#include "base/assert.h"
#include "base/slice.h"

struct xml_element {
    struct slice name;
    struct slice text; /* since the last tag: all of it when the element holds no others */
};

/* Reads up to the end of the next element, the inner ones first, and shortens *rest. False: there
 * is none. */
bool xml_next(struct slice *rest, struct xml_element *ret_element);

bool xml_is(const struct xml_element *element, const char *name);

/* Copies the element's text, with "&lt;" and the like replaced. False: it does not fit. */
bool xml_text(const struct xml_element *element, char *to, size_t size) MUST_USE;

#endif
