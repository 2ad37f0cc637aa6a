#include "server/backup/mark.h"

#include <stdio.h>
#include <stdlib.h>

#include "server/backup/private.h"

static enum stored_err failed(const struct repository *r, char *detail)
{
    snprintf(detail, STORED_DETAIL_BYTES, "%s", repository_detail(r));
    return STORED_FAILED;
}

static enum stored_err no_memory(char *detail)
{
    snprintf(detail, STORED_DETAIL_BYTES, "out of memory");
    return STORED_FAILED;
}

/* The reason names a key prefix. The padding hides its length. */
static bool reason_pack(const struct backup_keys *keys, const struct mark *mark,
                        ProtobufCBinaryData *ret_field)
{
    uint8_t padded[MARK_REASON_BYTES] = { 0 };
    memcpy(padded, mark->reason, strnlen(mark->reason, sizeof padded));
    return padded[0] == 0 || private_pack(keys, slice_of(padded, sizeof padded), ret_field);
}

enum stored_err mark_put(struct repository *r, const struct place_line *line,
                         const struct mark *mark, char detail[STORED_DETAIL_BYTES])
{
    uint8_t *bytes;
    size_t size;
    Holdfastpb__ArchiveObject head = HOLDFASTPB__ARCHIVE_OBJECT__INIT;
    Holdfastpb__ArchiveMark m = HOLDFASTPB__ARCHIVE_MARK__INIT;
    m.cluster_id = line->cluster_id;
    m.line = (char *)(uintptr_t)line->name; /* packing only reads the texts */
    m.name = (char *)(uintptr_t)mark->name;
    m.revision = mark->revision;
    m.index = mark->index;
    m.made_ms = mark->made_ms;
    head.object_case = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_MARK;
    head.mark = &m;
    bool ok = reason_pack(repository_keys(r), mark, &m.private_reason) &&
              object_pack(repository_keys(r), &head, NULL, 0, &bytes, &size);
    free(m.private_reason.data);
    if (!ok)
        return no_memory(detail);
    enum repository_err err =
        repository_create(r, place_mark(line, mark->name).text, slice_of(bytes, size));
    free(bytes);
    if (err == REPOSITORY_OK)
        return STORED_OK;
    failed(r, detail);
    return err == REPOSITORY_E_EXISTS || err == REPOSITORY_E_OBSTRUCTED ? STORED_DAMAGED
                                                                        : STORED_FAILED;
}

/* ---- reading ---- */

struct names {
    struct mark *marks;
    size_t count;
    size_t prefix_bytes;
    bool are_too_many;
};

static bool on_name(void *owner, const struct repository_entry *entry)
{
    struct names *names = owner;
    const char *name = entry->name + names->prefix_bytes;
    if (strlen(name) >= MARK_NAME_BYTES)
        return true;
    names->are_too_many = names->count == MARKS_MAX;
    if (!names->are_too_many)
        snprintf(names->marks[names->count++].name, MARK_NAME_BYTES, "%s", name);
    return !names->are_too_many;
}

/* An alarm counts whether or not its reason can be read. */
static void reason_unpack(const struct backup_keys *keys, ProtobufCBinaryData field,
                          struct mark *mark)
{
    mark->reason[0] = '\0';
    if (field.len > 0 &&
        private_unpack(keys, field, (uint8_t *)mark->reason, sizeof mark->reason) != SEALED_OK)
        snprintf(mark->reason, sizeof mark->reason,
                 "an anomaly was detected (the details need the recovery key)");
    mark->reason[sizeof mark->reason - 1] = '\0';
    repository_text_sanitize(mark->reason);
}

enum stored_err mark_read(struct repository *r, const struct place_line *line, struct mark *mark,
                          char detail[STORED_DETAIL_BYTES])
{
    uint8_t bytes[SEALED_FIRST_BYTES];
    struct repository_got got;
    Holdfastpb__ArchiveObject *head;
    struct place_name name = place_mark(line, mark->name);
    enum repository_err get_err = repository_get(r, name.text, 0, bytes, sizeof bytes, &got);
    if (get_err != REPOSITORY_OK) {
        failed(r, detail);
        return get_err == REPOSITORY_E_ABSENT ? STORED_ABSENT : STORED_FAILED;
    }
    const object_kind kind = HOLDFASTPB__ARCHIVE_OBJECT__OBJECT_MARK;
    enum sealed_err err = object_head(repository_keys(r), slice_of(bytes, got.size), kind, &head);
    bool is_signed = err == SEALED_OK;
    if (!is_signed)
        err = object_head(NULL, slice_of(bytes, got.size), kind, &head);
    if (err != SEALED_OK) {
        snprintf(detail, STORED_DETAIL_BYTES, "%s: %s", name.text, sealed_strerror(err));
        return STORED_DAMAGED;
    }
    mark->is_genuine = is_signed && strcmp(head->mark->name, mark->name) == 0 &&
                       head->mark->cluster_id == line->cluster_id &&
                       strcmp(head->mark->line, line->name) == 0;
    mark->revision = head->mark->revision;
    mark->index = head->mark->index;
    mark->made_ms = head->mark->made_ms;
    reason_unpack(repository_keys(r), head->mark->private_reason, mark);
    object_head_free(head);
    return STORED_OK;
}

enum stored_err marks_read(struct repository *r, const struct place_line *line,
                           struct mark **ret_marks, size_t *ret_count,
                           char detail[STORED_DETAIL_BYTES])
{
    struct place_name folder = place_folder(line, "mark");
    struct names names = { .marks = calloc(MARKS_MAX, sizeof *names.marks),
                           .prefix_bytes = strlen(folder.text) };
    if (names.marks == NULL)
        return no_memory(detail);
    enum stored_err err = repository_list(r, folder.text, "", on_name, &names) == REPOSITORY_OK
                              ? STORED_OK
                              : failed(r, detail);
    if (names.are_too_many) {
        snprintf(detail, STORED_DETAIL_BYTES, "%s has more than %d marks: remove some of its files",
                 folder.text, (int)MARKS_MAX);
        err = STORED_FAILED;
    }
    for (size_t i = 0; i < names.count && err == STORED_OK; i++)
        err = mark_read(r, line, &names.marks[i], detail);
    if (err != STORED_OK) {
        free(names.marks);
        return err;
    }
    *ret_marks = names.marks;
    *ret_count = names.count;
    return STORED_OK;
}

/* Searches the timeline and its ancestors. */
static bool history_has_mark(struct repository *r, const struct place_line *line, const char *name,
                             bool must_be_genuine)
{
    enum { LINES_MAX = 1024 }; /* damaged lines may name each other */
    struct place_line place = *line;
    for (int i = 0; i < LINES_MAX && strlen(name) < MARK_NAME_BYTES; i++) {
        struct mark mark;
        struct line read;
        char why[STORED_DETAIL_BYTES];
        snprintf(mark.name, sizeof mark.name, "%s", name);
        enum stored_err err = mark_read(r, &place, &mark, why);
        if (must_be_genuine ? err == STORED_OK && mark.is_genuine
                            : err == STORED_OK || err == STORED_DAMAGED)
            return true;
        if (stored_line(r, &place, &read, why) != STORED_OK ||
            !place_parse_line(read.parent.text, &place))
            break;
    }
    return false;
}

bool mark_is_known(struct repository *r, const struct place_line *line, const char *name)
{
    return history_has_mark(r, line, name, false);
}

bool mark_is_overridden(struct repository *r, const struct place_line *line,
                        const struct mark *mark)
{
    return !mark->is_genuine && history_has_mark(r, line, mark->name, true);
}
