/* Delays the end of the process by SIGINT, SIGTERM or SIGHUP while a command has something to clean up.  Main thread. */
#ifndef DFS_CLI_FILES_INTERRUPT_H
#define DFS_CLI_FILES_INTERRUPT_H

#include <stdbool.h>

/* From now on, the first of these signals is only noted.  If it comes again, it ends the process.  An ignored signal stays
 * ignored. */
void interrupt_defer(void);
/* Whether a signal has been noted. */
bool interrupt_is_pending(void);
/* Undoes interrupt_defer().  If a signal has been noted, the process ends by that signal. */
void interrupt_resume(void);

#endif
