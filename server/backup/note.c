#include "server/backup/note.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum { TEXT_BYTES = 24 };

static bool on_name(void *owner, const struct repository_entry *entry)
{
    uint64_t *last = owner;
    uint64_t number = strtoull(strrchr(entry->name, '/') + 1, NULL, 10);
    if (number > *last)
        *last = number;
    return true;
}

enum repository_err note_read(struct repository *r, const struct place_line *line, const char *note,
                              uint64_t *value)
{
    char *end, text[TEXT_BYTES] = "";
    struct repository_got got;
    uint64_t last = 0;
    enum repository_err err = repository_list(r, place_folder(line, note).text, "", on_name, &last);
    if (err != REPOSITORY_OK || last == 0)
        return err;
    err = repository_get(r, place_note(line, note, last).text, 0, (uint8_t *)text, sizeof text - 1,
                         &got);
    uint64_t number = strtoull(text, &end, 10);
    if (err == REPOSITORY_OK && end > text && *end == '\n')
        *value = number;
    return err;
}

enum repository_err note_put(struct repository *r, const struct place_line *line, const char *note,
                             uint64_t value)
{
    char text[TEXT_BYTES];
    uint64_t last = 0;
    enum repository_err err = repository_list(r, place_folder(line, note).text, "", on_name, &last);
    if (err != REPOSITORY_OK)
        return err;
    snprintf(text, sizeof text, "%" PRIu64 "\n", value);
    return repository_put(r, place_note(line, note, last + 1).text, REPOSITORY_IF_ABSENT,
                          slice_of_text(text));
}
