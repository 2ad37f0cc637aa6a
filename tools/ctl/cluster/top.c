/* top: live statistics for all members. Refreshes until q is pressed, or prints once if not on a
 * terminal. */
#include "tools/ctl/cluster/top.h"

#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "tools/ctl/cluster/survey.h"
#include "tools/ctl/commands.h"

static const struct flag interval_flag =
    FLAG("interval", FLAG_DURATION, "2s", "refresh interval", .max = CTL_TIMEOUT_MS_MAX);
static const struct flag once_flag =
    FLAG("once", FLAG_BOOL, "false", "print once and exit, even on a terminal");

/* ---- the terminal ---- */

static volatile sig_atomic_t should_quit;

/* SIGWINCH only interrupts the wait, which triggers a redraw. */
static void on_signal(int number)
{
    if (number != SIGWINCH)
        should_quit = 1;
}

static void catch_signals(void)
{
    static const int numbers[] = { SIGINT, SIGTERM, SIGHUP, SIGWINCH };
    struct sigaction action = { .sa_handler = on_signal }; /* without SA_RESTART: poll returns */
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
        sigaction(numbers[i], &action, NULL);
}

/* Disables line buffering and echo, and switches to the alternate screen. */
static void screen_open(struct termios *ret_before)
{
    tcgetattr(STDIN_FILENO, ret_before);
    struct termios raw = *ret_before;
    raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    tcsetattr(STDIN_FILENO, TCSANOW, &raw);
    fputs("\x1b[?1049h\x1b[?25l\x1b[?7l", stdout); /* also hides the cursor and disables wrapping */
}

static void screen_close(const struct termios *before)
{
    fputs("\x1b[?7h\x1b[?25h\x1b[?1049l", stdout);
    fflush(stdout);
    tcsetattr(STDIN_FILENO, TCSANOW, before);
}

/* Draws as many lines as fit on the screen, and the keys below them. */
static void screen_draw(const char *text)
{
    struct winsize size;
    int rows = ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_row > 0 ? size.ws_row : 24;
    fputs("\x1b[H", stdout);
    for (int row = 1; *text != '\0' && row < rows; row++) {
        const char *end = strchrnul(text, '\n');
        printf("%.*s\x1b[K\n", (int)(end - text), text);
        text = *end == '\0' ? end : end + 1;
    }
    fputs("q: quit  w: who is busy, or everything\x1b[J", stdout);
    fflush(stdout);
}

/* ---- rendering ---- */

/* After a failure, `t` keeps its last assessment, but not the one before. */
static bool top_read(struct survey *survey, struct top *t, struct ctl_error *ret_error)
{
    const struct health *read = survey_read(survey, ret_error);
    const struct health *before = read ? t->health : NULL;
    t->health = read ? read : t->health;
    t->count = t->health ? t->health->count : 0;
    for (size_t i = 0; i < t->count; i++) {
        const struct health_member *m = &t->health->members[i];
        t->members[i] = (struct top_member){ .health = m, .now = m->report };
        for (size_t k = 0; before && k < before->count; k++)
            if (before->members[k].id == m->id)
                t->members[i].before = before->members[k].report;
    }
    return read != NULL;
}

static char *frame_of(const struct top *t, const struct ctl_error *error, bool is_colored)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    if (!out)
        return NULL;
    if (error)
        fprintf(out, "%s: %s\n", t->health ? "The data shown is stale" : "No member is reachable",
                error->cause.message);
    if (t->health)
        top_show(out, t, is_colored);
    return fclose(out) == 0 ? text : NULL;
}

/* Waits for the interval to elapse or a key to be pressed. */
static void wait_for_key(struct top *t, uint64_t interval_ms)
{
    struct pollfd keys = { .fd = STDIN_FILENO, .events = POLLIN };
    char key = '\0';
    if (poll(&keys, 1, (int)interval_ms) > 0 && (read(STDIN_FILENO, &key, 1) <= 0 || key == 'q'))
        should_quit = 1;
    if (key == 'w')
        t->shows_only_traffic = !t->shows_only_traffic;
}

static void show_live(struct survey *survey, struct top *t, uint64_t interval_ms)
{
    struct termios before;
    struct ctl_error error;
    bool is_colored = getenv("NO_COLOR") == NULL;
    catch_signals();
    screen_open(&before);
    while (!should_quit) {
        bool is_first = !t->health;
        bool ok = top_read(survey, t, &error);
        char *frame = frame_of(t, ok ? NULL : &error, is_colored);
        screen_draw(frame ? frame : "");
        free(frame);
        /* Rates need two samples, so take the second one early. */
        wait_for_key(t, ok && is_first ? 500 : interval_ms);
    }
    screen_close(&before);
}

static bool show_once(struct output *o, struct survey *survey, struct top *t, uint64_t interval_ms,
                      struct ctl_error *ret_error)
{
    if (!top_read(survey, t, ret_error))
        return false;
    poll(NULL, 0, (int)interval_ms);
    if (!top_read(survey, t, ret_error))
        return false;
    if (o->is_json)
        top_show_json(o, t);
    else
        top_show(stdout, t, false);
    return true;
}

static enum ctl_exit top_run(struct ctl *ctl)
{
    struct ctl_error error;
    struct top t = { 0 };
    uint64_t interval_ms = ctl_flag_ms(&ctl->args, &interval_flag);
    bool is_live = isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
    bool ok = true;
    if (interval_ms < 100 || interval_ms > 3600000)
        return ctl_report_format(ctl, CTL_EXIT_BAD_ARGS, "--interval must be between 100ms and 1h");
    struct output o = output_begin(ctl);
    is_live = is_live && !o.is_json && !ctl_flag_bool(&ctl->args, &once_flag);
    struct survey *survey = survey_open(
        ctl, &(struct survey_options){ .probes_witness = !is_live, .lists_traffic = true });
    if (is_live)
        show_live(survey, &t, interval_ms);
    else
        ok = show_once(&o, survey, &t, interval_ms, &error);
    survey_close(survey);
    return output_end(&o, ok ? NULL : &error);
}

const struct ctl_command ctl_top_command = {
    .name = "top",
    .summary = "Shows live statistics for all members: requests, latency, disk and memory",
    .details =
        "On a terminal, refreshes until you press q. Otherwise, or with -w json, prints the\n"
        "statistics for one interval. Works even if the cluster has no leader.\n"
        "Root also sees which clients and prefixes were busiest in the last minute (press w).",
    .examples = "holdfastctl top\n"
                "holdfastctl top -w json --interval 10s",
    .has_json = true,
    .run = top_run,
    .flags = CTL_COMMAND_FLAGS(&interval_flag, &once_flag),
};
