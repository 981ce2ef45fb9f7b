/* `dfs help`, `-h`, the options' part of the man pages, and the annotated dfs.ini: all printed from the option table. */
#ifndef DFS_CLI_HELP_H
#define DFS_CLI_HELP_H

#include <stdio.h>

#include "conf/option.h"

/* What the program is, and its everyday commands or all of them. */
void help_overview(FILE *out, bool all);
/* Lists the commands of two words that begin with `word`.  Returns false, and prints nothing, if there are none. */
bool help_group(FILE *out, const char *word);
/* One command: usage, an example, its options with default and range, the usual ones first. */
void help_command(FILE *out, enum command_id cmd);
/* mdoc(7) list of a command's options. */
void help_man(FILE *out, enum command_id cmd);
/* Every key of dfs.ini with its default, commented out. */
void help_ini(FILE *out);
/* For the shells: what the last of the words behind "dfs" may become, a line each.  Nothing where a file's name may stand. */
void help_complete(FILE *out, int argc, char **argv);

#endif
