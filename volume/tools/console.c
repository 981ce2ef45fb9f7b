/* Prints the messages and the progress bar of the offline tools. */
#include "volume/tools/console.h"

#include <stdarg.h>

#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

#define DRAW_EVERY_MS 200u

int console_start(struct console *c, const char *tool)
{
    *c = (struct console){.tool = tool, .began_ms = clock_mono_ms()};
    progress_init(&c->bar, stderr);
    log_threshold = LOG_ERROR;
    return rand_init() == 0 ? 0 : console_error(c, "cannot start the random number generator");
}

void console_progress(struct console *c, uint64_t bytes)
{
    if (!c->bar.is_shown || c->total_bytes == 0 || clock_mono_ms() < c->drawn_ms + DRAW_EVERY_MS)
        return;
    c->drawn_ms = clock_mono_ms();
    struct progress_state now = {
        .what = c->tool,
        .share = (double)(c->done_bytes + bytes) / (double)c->total_bytes,
        .elapsed_s = (double)(c->drawn_ms - c->began_ms) / 1000,
        .requests_per_s = -1,
        .bytes_per_s = -1,
    };
    progress_draw(&c->bar, &now);
}

int console_clear(struct console *c)
{
    progress_clear(&c->bar);
    return c->status;
}

void console_say(struct console *c, const char *fmt, ...)
{
    va_list ap;

    console_clear(c);
    va_start(ap, fmt);
    vprintf(fmt, ap);
    va_end(ap);
    putchar('\n');
    fflush(stdout);
}

int console_error(struct console *c, const char *fmt, ...)
{
    va_list ap;

    console_clear(c);
    fprintf(stderr, "dfs %s: ", c->tool);
    va_start(ap, fmt);
    vfprintf(stderr, fmt, ap);
    va_end(ap);
    fputc('\n', stderr);
    va_start(ap, fmt);
    if (c->status == 0)
        vsnprintf(c->first_error, sizeof c->first_error, fmt, ap);
    va_end(ap);
    return c->status = 1;
}

int console_usage(const char *tool, const char *why)
{
    console_error(&(struct console){.tool = tool}, "%s; see `dfs help %s`", why, tool);
    return EXIT_USAGE;
}
