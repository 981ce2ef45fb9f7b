/* Reports configuration errors, one per line.  Parsing continues after an error and reads some files twice, so duplicate lines
 * are suppressed, as are all lines after the first 100.  Main thread. */
#ifndef DFS_CONF_CONFIG_ERROR_H
#define DFS_CONF_CONFIG_ERROR_H

#include <stddef.h>

/* Prints "dfs[ COMMAND]: [WHERE: ]TEXT" to standard error; command and where may be NULL.  Returns -1. */
int config_error(const char *command, const char *where, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* For a reload: forgets the errors printed so far, and sends further ones to the log. */
void config_errors_to_log(void);
/* For a dry run: until config_errors_to_log(), each error replaces the text in `out`, and is not printed. */
void config_errors_to_text(char *out, size_t cap);

#endif
