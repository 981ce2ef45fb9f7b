/* What is wrong with the options, a line each.  Reading goes on after a mistake and passes some files twice, so a line that was
 * said is left out, and so is all beyond the hundredth.  Main thread. */
#ifndef DFS_CONF_CONFIG_ERROR_H
#define DFS_CONF_CONFIG_ERROR_H

/* Says "dfs[ COMMAND]: [WHERE: ]TEXT" on standard error; command and where may be NULL.  Returns -1. */
int config_error(const char *command, const char *where, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* A daemon reads its options anew: what was said is forgotten, and the lines go to the log. */
void config_errors_to_log(void);

#endif
