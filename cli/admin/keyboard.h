/* Reads single keys from the terminal on standard input, for a command that redraws the screen.  The terminal gets its mode back
 * when a signal ends or suspends the process.  Main thread. */
#ifndef DFS_CLI_ADMIN_KEYBOARD_H
#define DFS_CLI_ADMIN_KEYBOARD_H

#include <stdint.h>

/* Returns the next key, or -1 once the time is over.  It only sleeps without a terminal, or in the background. */
int keyboard_wait(uint32_t timeout_ms);
/* Restores the terminal's mode. */
void keyboard_release(void);

#endif
