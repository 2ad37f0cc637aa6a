#include "tools/ctl/cli/progress.h"

#include <stdio.h>
#include <unistd.h>

#include "base/number.h"
#include "client/client.h"

enum { BAR_WIDTH = 30, DRAW_EVERY_MS = 100 };

void ctl_progress_init(struct ctl_progress *progress)
{
    *progress = (struct ctl_progress){ .is_shown = isatty(STDERR_FILENO) == 1 };
}

static void draw(const struct ctl_progress *progress, uint64_t bytes, uint64_t total)
{
    static const char full[BAR_WIDTH + 1] = "##############################";
    char done[NUMBER_SIZE_TEXT_BYTES];
    char all[NUMBER_SIZE_TEXT_BYTES];
    char rate[NUMBER_SIZE_TEXT_BYTES];
    uint64_t took_ms = clock_now_ms() - progress->start_ms;
    uint64_t since = bytes > progress->start_bytes ? bytes - progress->start_bytes : 0;
    number_format_size(done, bytes);
    number_format_size(all, total);
    number_format_size(rate, took_ms == 0 ? 0 : since * 1000 / took_ms);
    double fraction = total == 0 || bytes >= total ? 1 : (double)bytes / (double)total;
    fprintf(stderr, "\r%-11s [%-*.*s] %3d%%  %s of %s, %s/s \x1b[K", progress->what, BAR_WIDTH,
            (int)(fraction * BAR_WIDTH), full, (int)(fraction * 100), done, all, rate);
    fflush(stderr);
}

void ctl_progress_show(struct ctl_progress *progress, const char *what, uint64_t bytes,
                       uint64_t total)
{
    if (!progress->is_shown)
        return;
    uint64_t now_ms = clock_now_ms();
    if (progress->what != what) {
        ctl_progress_end(progress);
        progress->what = what;
        progress->start_ms = now_ms;
        progress->start_bytes = bytes;
    } else if (now_ms - progress->drawn_ms < DRAW_EVERY_MS && bytes < total) {
        return;
    }
    progress->drawn_ms = now_ms;
    draw(progress, bytes, total);
}

void ctl_progress_end(struct ctl_progress *progress)
{
    if (progress->what != NULL)
        fputc('\n', stderr);
    progress->what = NULL;
}
