#include "tools/ctl/backup/services.h"

#include <errno.h>
#include <string.h>

#include "backup/repository/command.h"
#include "base/bom.h"

const struct flag backup_services_flag = FLAG(
    "services", FLAG_TEXT, "", "file listing the backup and restore commands of other services");

/* ---- parsing ---- */

static char *trimmed(char *text)
{
    text += strspn(text, " \t");
    size_t size = strlen(text);
    while (size > 0 && strchr(" \t\r", text[size - 1]) != NULL)
        text[--size] = '\0';
    return text;
}

static bool line_parse(struct services *s, char *line, struct ctl_error *ret_error)
{
    char *colon = strchr(line, ':');
    if (colon == NULL || s->count == SERVICES_MAX)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        colon == NULL
                            ? "--services: invalid line \"%.100s\": expected NAME: COMMAND"
                            : "--services: too many services at line \"%.100s\"",
                        line);
    *colon = '\0';
    char *after = strstr(line, " after ");
    struct service *service = &s->items[s->count++];
    *service = (struct service){ .after = colon, .command = trimmed(colon + 1) };
    if (after != NULL) {
        *after = '\0';
        service->after = trimmed(after + strlen(" after "));
    }
    service->name = trimmed(line);
    return true;
}

static struct service *service_find(struct services *s, const char *name, size_t name_bytes)
{
    for (size_t i = 0; i < s->count; i++)
        if (strlen(s->items[i].name) == name_bytes &&
            memcmp(s->items[i].name, name, name_bytes) == 0)
            return &s->items[i];
    return NULL;
}

/* Returns true if all of the service's dependencies have been ordered. */
static bool is_ready(struct services *s, const struct service *service)
{
    for (const char *at = service->after; *at != '\0'; at += strspn(at, ", ")) {
        size_t size = strcspn(at, ", ");
        const struct service *before = service_find(s, at, size);
        if (before == NULL || !before->is_done)
            return false;
        at += size;
    }
    return true;
}

/* Sorts the services topologically. */
static bool order(struct services *s, struct ctl_error *ret_error)
{
    for (size_t done = 0; done < s->count; done++) {
        size_t next = done;
        while (next < s->count && !is_ready(s, &s->items[next]))
            next++;
        if (next == s->count)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "--services: %.100s has an unknown or circular dependency",
                            s->items[done].name);
        struct service service = s->items[next];
        memmove(&s->items[done + 1], &s->items[done], (next - done) * sizeof service);
        service.is_done = true;
        s->items[done] = service;
    }
    return true;
}

bool services_read(struct services *s, const char *path, struct ctl_error *ret_error)
{
    s->count = 0;
    if (path[0] == '\0')
        return true;
    FILE *file = fopen(path, "re");
    size_t size = file != NULL ? fread(s->text, 1, sizeof s->text - 1, file) : 0;
    bool is_read = file != NULL && feof(file);
    if (file != NULL)
        fclose(file);
    if (!is_read)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS, "--services: cannot read %.300s: %s", path,
                        file == NULL ? strerror(errno) : "file too large");
    s->text[bom_remove(s->text, size)] = '\0';
    char *rest = s->text;
    for (char *line = strsep(&rest, "\n"); line != NULL; line = strsep(&rest, "\n")) {
        line = trimmed(line);
        if (line[0] != '\0' && line[0] != '#' && !line_parse(s, line, ret_error))
            return false;
    }
    return order(s, ret_error);
}

/* ---- running the commands ---- */

static bool on_output(void *owner, struct slice bytes)
{
    return fwrite(bytes.data, 1, bytes.size, owner) == bytes.size;
}

bool services_run(const struct services *s, FILE *out, const char *action,
                  const char *restore_point, struct ctl_error *ret_error)
{
    static const atomic_bool is_cancelled;
    for (size_t i = 0; i < s->count; i++) {
        char error_text[COMMAND_STDERR_BYTES] = "";
        const char *const arguments[] = { action, restore_point, NULL };
        const struct command command = { .text = s->items[i].command,
                                         .arguments = arguments,
                                         .input_fd = -1,
                                         .output = on_output,
                                         .owner = out,
                                         .is_cancelled = &is_cancelled };
        fprintf(out, "Service   %s: %s\n", s->items[i].name, action);
        fflush(out);
        int status = command_run(&command, error_text);
        if (status == COMMAND_TIMED_OUT)
            snprintf(error_text, sizeof error_text, "killed after %d minutes without output",
                     COMMAND_MS_MAX / 60000);
        if (status != 0)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "%.100s failed with status %d: %s",
                            s->items[i].name, status, error_text);
    }
    return true;
}
