#include "tools/ctl/setup/document.h"

static const yaml_node_t *node_at(struct document *doc, int index)
{
    return yaml_document_get_node(&doc->tree, index);
}

static bool is_plain(const yaml_node_t *node, const char *words)
{
    return node->type == YAML_SCALAR_NODE && node->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
           str_list_has(words, (const char *)node->data.scalar.value);
}

static bool is_empty(const yaml_node_t *node)
{
    return (node->type == YAML_SCALAR_NODE && node->data.scalar.length == 0) ||
           is_plain(node, "~,null,Null,NULL");
}

const char *document_scalar(struct document *doc, const yaml_node_t *node)
{
    const char *text =
        node->type == YAML_SCALAR_NODE ? (const char *)node->data.scalar.value : nullptr;
    doc->line = node->start_mark.line + 1;
    if (text && strcspn(text, "\r\n") == node->data.scalar.length)
        return str_format("%s", text);
    error_set(doc->error, "expected a single value");
    return nullptr;
}

const yaml_node_t *document_item(struct document *doc, const yaml_node_t *list, ptrdiff_t i)
{
    if (list->type != YAML_SEQUENCE_NODE)
        return i == 0 && !is_empty(list) ? list : nullptr;
    const yaml_node_item_t *first = list->data.sequence.items.start;
    return i < list->data.sequence.items.top - first ? node_at(doc, first[i]) : nullptr;
}

/* ---- mappings ---- */

struct key {
    const char *text;
    const struct key *next;
};

struct walk {
    const char *example;
    document_entry_fn *read;
    void *owner;
    const struct key *seen;
};

static bool pair_read(struct document *doc, struct walk *w, const yaml_node_t *mapping,
                      const yaml_node_pair_t *pair, bool is_merged)
{
    const char *text = document_scalar(doc, node_at(doc, pair->key));
    if (text == nullptr)
        return false;
    for (const struct key *k = w->seen; k; k = k->next)
        if (str_equal(k->text, text))
            return is_merged || error_set(doc->error, "%.100s appears twice", text);
    struct key *key = str_alloc(sizeof *key);
    *key = (struct key){ text, w->seen };
    w->seen = key;
    bool holds_anchors = mapping == node_at(doc, 1) && text_has_prefix(text, "x-");
    return holds_anchors || w->read(doc, text, node_at(doc, pair->value), w->owner);
}

/* A mapping's own keys take precedence over those that it merges, and earlier merges over later. */
static bool mapping_walk(struct document *doc, struct walk *w, const yaml_node_t *node,
                         bool is_merged)
{
    if (node->type != YAML_MAPPING_NODE)
        return is_empty(node) || error_set(doc->error, "expected entries like \"%s\"", w->example);
    if (is_merged && ++doc->merge_count > DOCUMENT_MERGES_MAX)
        return error_set(doc->error, "too many merge keys, or one that refers to itself");
    const yaml_node_pair_t *first = node->data.mapping.pairs.start;
    const yaml_node_pair_t *end = node->data.mapping.pairs.top;
    for (const yaml_node_pair_t *pair = first; pair < end; pair++)
        if (!is_plain(node_at(doc, pair->key), "<<") && !pair_read(doc, w, node, pair, is_merged))
            return false;
    for (const yaml_node_pair_t *pair = first; pair < end; pair++) {
        const yaml_node_t *merged;
        for (ptrdiff_t i = 0; is_plain(node_at(doc, pair->key), "<<") &&
                              (merged = document_item(doc, node_at(doc, pair->value), i));
             i++) {
            doc->line = node_at(doc, pair->key)->start_mark.line + 1;
            if (!mapping_walk(doc, w, merged, true))
                return false;
        }
    }
    return true;
}

bool document_mapping(struct document *doc, const yaml_node_t *node, const char *example,
                      document_entry_fn *read, void *owner)
{
    return mapping_walk(doc, &(struct walk){ example, read, owner, nullptr }, node, false);
}

/* ---- the file ---- */

/* The hints are for what cannot be seen in an editor. */
static bool syntax_refuse(struct document *doc, const yaml_parser_t *parser, struct slice text)
{
    const char *all = str_format("\n%s", str_of(text));
    doc->line = parser->problem_mark.line + 1;
    if (parser->error == YAML_READER_ERROR) {
        doc->line = 1;
        for (size_t i = 0; i < parser->problem_offset && i < text.size; i++)
            doc->line += text.data[i] == '\n';
    }
    return error_set(doc->error, "invalid YAML: %s%s", parser->problem ?: "out of memory",
                     parser->error == YAML_READER_ERROR ? "; save the file as UTF-8"
                     : strstr(all, "\n\t")              ? "; indent with spaces, not tabs"
                     : strstr(all, "\u00a0")
                         ? "; the file has a no-break space, perhaps from a web page"
                         : "");
}

bool document_read(struct document *doc, struct slice text, const char *example,
                   document_entry_fn *read, void *owner)
{
    yaml_parser_t parser;
    bool ok = true, has_read = false, is_last = false;
    doc->line = 1;
    if (!yaml_parser_initialize(&parser))
        return error_set(doc->error, "out of memory");
    yaml_parser_set_input_string(&parser, text.size > 0 ? text.data : (const uint8_t *)"",
                                 text.size);
    while (ok && !is_last && yaml_parser_load(&parser, &doc->tree)) {
        const yaml_node_t *root = yaml_document_get_root_node(&doc->tree);
        is_last = root == nullptr;
        if (root && !is_empty(root)) {
            doc->line = doc->tree.start_mark.line + 1;
            ok = has_read ? error_set(doc->error, "a second YAML document would have no effect; "
                                                  "remove the \"---\"")
                          : document_mapping(doc, root, example, read, owner);
            has_read = true;
        }
        yaml_document_delete(&doc->tree);
    }
    if (ok && !is_last)
        ok = syntax_refuse(doc, &parser, text);
    yaml_parser_delete(&parser);
    return ok && (has_read || error_set(doc->error, "expected entries like \"%s\"", example));
}
