#include "tools/ctl/backup/services.h"

#include <errno.h>
#include <string.h>

#include "server/backup/repository/command.h"

const struct flag backup_services_flag =
    FLAG("services", FLAG_TEXT, "", "file with the commands of other services");

/* ---- the file ---- */

static char *trimmed(char *text)
{
    text += strspn(text, " \t");
    size_t size = strlen(text);
    while (size > 0 && strchr(" \t\r", text[size - 1]) != NULL)
        text[--size] = '\0';
    return text;
}

static bool timeline_read(struct services *s, char *timeline, struct ctl_error *ret_error)
{
    char *colon = strchr(timeline, ':');
    if (colon == NULL || s->count == SERVICES_MAX)
        return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                        colon == NULL ? "--services: \"%.100s\" is not NAME: COMMAND"
                                      : "--services: there are too many before \"%.100s\"",
                        timeline);
    *colon = '\0';
    char *after = strstr(timeline, " after ");
    struct service *service = &s->items[s->count++];
    *service = (struct service){ .after = colon, .command = trimmed(colon + 1) };
    if (after != NULL) {
        *after = '\0';
        service->after = trimmed(after + strlen(" after "));
    }
    service->name = trimmed(timeline);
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

/* Whether all that it comes after are done. */
static bool is_due(struct services *s, const struct service *service)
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

/* Moves each service behind those that it comes after. */
static bool order(struct services *s, struct ctl_error *ret_error)
{
    for (size_t done = 0; done < s->count; done++) {
        size_t next = done;
        while (next < s->count && !is_due(s, &s->items[next]))
            next++;
        if (next == s->count)
            return ctl_fail(ret_error, CTL_EXIT_BAD_ARGS,
                            "--services: %.100s comes after a service that does not exist, or that "
                            "comes after it",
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
                        file == NULL ? strerror(errno) : "it is too large");
    s->text[size] = '\0';
    char *rest = s->text;
    for (char *timeline = strsep(&rest, "\n"); timeline != NULL; timeline = strsep(&rest, "\n")) {
        timeline = trimmed(timeline);
        if (timeline[0] != '\0' && timeline[0] != '#' && !timeline_read(s, timeline, ret_error))
            return false;
    }
    return order(s, ret_error);
}

/* ---- the commands ---- */

static bool on_output(void *owner, struct slice bytes)
{
    return fwrite(bytes.data, 1, bytes.size, owner) == bytes.size;
}

bool services_run(const struct services *s, FILE *out, const char *verb, const char *restore_point,
                  struct ctl_error *ret_error)
{
    static const atomic_bool is_cancelled;
    for (size_t i = 0; i < s->count; i++) {
        char complaint[COMMAND_COMPLAINT_BYTES] = "";
        const char *const arguments[] = { verb, restore_point, NULL };
        const struct command command = { .text = s->items[i].command,
                                         .arguments = arguments,
                                         .input_fd = -1,
                                         .output = on_output,
                                         .owner = out,
                                         .is_cancelled = &is_cancelled };
        fprintf(out, "Service   %s: %s\n", s->items[i].name, verb);
        fflush(out);
        int status = command_run(&command, complaint);
        if (status == COMMAND_SILENT)
            snprintf(complaint, sizeof complaint,
                     "it was killed: it printed nothing for %d minutes", COMMAND_MS_MAX / 60000);
        if (status != 0)
            return ctl_fail(ret_error, CTL_EXIT_ERROR, "%.100s failed, status %d: %s",
                            s->items[i].name, status, complaint);
    }
    return true;
}
