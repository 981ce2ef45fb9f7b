/* The output of a tool: lines of text and, on a terminal, a progress bar below them. Main thread. */
#ifndef DFS_VOLUME_TOOLS_CONSOLE_H
#define DFS_VOLUME_TOOLS_CONSOLE_H

#include "net/text/progress.h"
#include "volume/tools/tools.h"

#define EXIT_USAGE 2

struct console {
    const char *tool;
    uint64_t total_bytes, done_bytes; /* of all volumes; of those that are finished */
    int status;                       /* 1 after an error */
    char first_error[FIRST_ERROR_MAX]; /* the one that has set the status */

    /* private */
    struct progress bar;
    uint64_t began_ms, drawn_ms;
};

/* Also seeds the random number generator, and limits the log to errors. Returns the exit status. */
int console_start(struct console *c, const char *tool);
/* Reports how many bytes of the current volume are done. Cheap. */
void console_progress(struct console *c, uint64_t bytes);
/* Erases the progress bar, and returns the exit status. */
int console_clear(struct console *c);
/* Prints a line on standard output. */
void console_say(struct console *c, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Prints a usage error, and returns EXIT_USAGE. */
int console_usage(const char *tool, const char *why);

#endif
