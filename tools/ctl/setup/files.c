#include "tools/ctl/setup/files.h"

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file_system.h"

struct path path_join(const char *dir, const char *name)
{
    struct path path;
    struct buffer text = buffer_text(path.text, sizeof path.text);
    buffer_add_format(&text, "%s%s%s", dir,
                      dir[0] != '\0' && dir[strlen(dir) - 1] == '/' ? "" : "/", name);
    return path;
}

static bool failed(struct error *error, const char *action, const char *path)
{
    return error_set(error, "cannot %s %.300s: %s", action, path, strerror(errno));
}

bool files_open(struct files *f, mode_t mode)
{
    const char *dir = f->dir.text;
    bool ok = mkdir(dir, mode) == 0 ? chmod(dir, mode) == 0 && file_system_sync_parent(dir)
                                    : errno == EEXIST;
    return ok || failed(f->error, "create", dir);
}

bool files_has(const struct files *f, const char *name)
{
    return access(path_join(f->dir.text, name).text, F_OK) == 0;
}

static bool text_read(const char *path, char ret_text[FILES_TEXT_BYTES])
{
    FILE *file = fopen(path, "re");
    if (file == NULL)
        return false;
    ret_text[fread(ret_text, 1, FILES_TEXT_BYTES - 1, file)] = '\0';
    int err = feof(file) ? 0 : ferror(file) ? errno : EFBIG;
    fclose(file);
    errno = err;
    return err == 0;
}

bool files_write(struct files *f, const char *name, const char *text, mode_t mode)
{
    char old[FILES_TEXT_BYTES];
    const struct path path = path_join(f->dir.text, name);
    struct path temporary = path_join(f->dir.text, ".new-XXXXXX");
    if (text_read(path.text, old) && strcmp(old, text) == 0)
        return true;
    f->has_changed = true;
    int fd = mkostemp(temporary.text, O_CLOEXEC);
    if (fd < 0)
        return failed(f->error, "write", path.text);
    bool ok = dprintf(fd, "%s", text) >= 0 && fchmod(fd, mode) == 0 && fsync(fd) == 0 &&
              rename(temporary.text, path.text) == 0 && file_system_sync_parent(path.text);
    if (!ok) {
        failed(f->error, "write", path.text);
        unlink(temporary.text);
    }
    close(fd);
    return ok;
}

bool files_copy(struct files *f, const char *name, const char *from, mode_t mode)
{
    char text[FILES_TEXT_BYTES];
    return text_read(from, text) ? files_write(f, name, text, mode)
                                 : failed(f->error, "read", from);
}

/* ---- settings ---- */

static void line_add(struct buffer *to, const struct setting *s)
{
    const char *value = s->value;
    bool is_plain = (isalnum((uint8_t)value[0]) || value[0] == '/') &&
                    strpbrk(value, " \t\n") == NULL && value[strlen(value) - 1] != ':' &&
                    strcasecmp(value, "null") != 0;
    buffer_add_format(to, "%s: %s", s->key, is_plain ? "" : "'");
    for (; *value != '\0'; value++)
        buffer_add_format(to, "%c%s", *value, *value == '\'' && !is_plain ? "'" : "");
    buffer_add_text(to, is_plain ? "\n" : "'\n");
}

static bool setting_apply(char text[FILES_TEXT_BYTES], const struct setting *s)
{
    char edited[FILES_TEXT_BYTES];
    struct buffer to = buffer_text(edited, sizeof edited);
    size_t key_bytes = strlen(s->key);
    bool is_done = s->value[0] == '\0';
    bool is_replaced = false;
    for (char *rest = text; rest != NULL && *rest != '\0';) {
        const char *line = strsep(&rest, "\n");
        if (line[0] != ' ' && line[0] != '-') /* otherwise it continues a value */
            is_replaced = strncmp(line, s->key, key_bytes) == 0 && line[key_bytes] == ':';
        if (!is_replaced)
            buffer_add_format(&to, "%s\n", line);
        else if (!is_done)
            line_add(&to, s);
        is_done |= is_replaced;
    }
    if (!is_done && s->comment != NULL)
        buffer_add_format(&to, "%s# %s\n", to.size > 0 ? "\n" : "", s->comment);
    if (!is_done)
        line_add(&to, s);
    memcpy(text, edited, to.size + 1);
    return !to.has_overflowed;
}

bool files_configure(struct files *f, const char *name, const struct setting *settings,
                     size_t count)
{
    char text[FILES_TEXT_BYTES] = "";
    const struct path path = path_join(f->dir.text, name);
    bool is_new = !text_read(path.text, text);
    if (is_new && errno != ENOENT)
        return failed(f->error, "read", path.text);
    for (const struct setting *s = settings; s < settings + count; s++)
        if ((is_new || !s->is_initial) && !setting_apply(text, s))
            return error_set(f->error, "%.300s is too large", path.text);
    return files_write(f, name, text, 0644);
}
