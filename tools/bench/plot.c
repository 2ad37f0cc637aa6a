#include "tools/bench/plot.h"

#include <math.h>

static const double ns_per_us = 1e3;

enum { STEPS_PER_DECADE = 20, DECADES = 4, MS_PER_S = 1000 };

/* Writes the latency at each x, where one in x operations is slower. */
static void plot_percentiles(FILE *out, const struct bench_hist *h)
{
    fprintf(out, "$latency << END\n");
    for (int i = 0; i <= DECADES * STEPS_PER_DECADE; i++) {
        double one_in = pow(10, (double)i / STEPS_PER_DECADE);
        fprintf(out, "%g %g\n", one_in, (double)bench_quantile(h, 1 - 1 / one_in) / ns_per_us);
    }
    fprintf(out, "END\n");
}

static void plot_intervals(FILE *out, const struct bench_tally *t)
{
    size_t count = BENCH_INTERVALS;
    while (count > 1 && t->intervals[count - 1].operations == 0)
        count--;
    fprintf(out, "$time << END\n");
    for (size_t i = 0; i < count; i++)
        fprintf(out, "%g %g %g\n", (double)i * BENCH_INTERVAL_MS / MS_PER_S,
                (double)t->intervals[i].operations * MS_PER_S / BENCH_INTERVAL_MS,
                (double)t->intervals[i].max_ns / ns_per_us);
    fprintf(out, "END\n");
}

/* gnuplot needs quotes inside the path to be doubled. */
static void plot_path(FILE *out, const char *path)
{
    fprintf(out, "set output '");
    for (const char *at = path; *at != '\0'; at++)
        fputs(*at == '\'' ? "''" : (const char[]){ *at, '\0' }, out);
    fprintf(out, "'\n");
}

bool bench_plot(const char *path, const struct bench_options *options,
                const struct bench_result *result, struct error *error)
{
    FILE *out = popen("gnuplot", "w");
    if (out) {
        fprintf(out, "set terminal svg size 900,700 font 'sans-serif,12'\n");
        plot_path(out, path);
        plot_percentiles(out, &result->tally.latency);
        plot_intervals(out, &result->tally);
        fprintf(out,
                "set multiplot layout 2,1 title '%s: %.0f operations per second'\n"
                "set grid\nset logscale xy\nset xlabel '1 / (1 - quantile)'\n"
                "set ylabel 'latency, us'\nplot $latency with lines linewidth 2 notitle\n"
                "unset logscale x\nset xlabel 'seconds'\nset ylabel 'operations per second'\n"
                "set y2label 'maximum latency, us'\nset logscale y2\nset ytics nomirror\n"
                "set y2tics\nunset logscale y\nset yrange [0:*]\n"
                "plot $time using 1:2 with lines linewidth 2 title 'operations per second', "
                "$time using 1:3 axes x1y2 with lines title 'maximum latency'\n",
                bench_workloads[options->workload].name,
                (double)result->tally.latency.count / result->seconds);
        if (pclose(out) == 0)
            return true;
    }
    return error_set(error, "%s: gnuplot failed; is it installed? (apt-get install gnuplot-nox)",
                     path);
}
