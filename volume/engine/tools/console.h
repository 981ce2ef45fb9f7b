/* What a tool tells its user: lines, and on a terminal a bar below them.  Main thread. */
#ifndef DFS_VOLUME_ENGINE_TOOLS_CONSOLE_H
#define DFS_VOLUME_ENGINE_TOOLS_CONSOLE_H

#include "net/text/progress.h"

#define EXIT_USAGE 2

struct console {
    const char *tool;
    uint64_t total_bytes, done_bytes; /* of all volumes; of those that are finished */
    int status;                       /* 1 after a complaint */

    /* private */
    struct progress bar;
    uint64_t began_ms, drawn_ms;
};

/* Also starts the random numbers, and quiets the log but for errors.  Returns the status. */
int console_start(struct console *c, const char *tool);
/* The volume at hand is done so far.  Cheap. */
void console_progress(struct console *c, uint64_t bytes);
/* Takes the bar away; returns the status. */
int console_clear(struct console *c);
/* A line on standard output. */
void console_say(struct console *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* A line on standard error; returns 1. */
int console_error(struct console *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* The same about the command line; returns EXIT_USAGE. */
int console_usage(const char *tool, const char *why);

#endif
