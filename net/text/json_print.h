/* The JSON output of commands.  Main thread. */
#ifndef DFS_NET_TEXT_JSON_PRINT_H
#define DFS_NET_TEXT_JSON_PRINT_H

#include "net/text/jsonw.h"

/* Prints the complete document and a newline on standard output, and releases the writer.  Returns 0, or the error of
 * jsonw_done(), and then prints nothing.  An error of the stream stays in the stream. */
int json_print(struct jsonw *w);

/* Whether any json_print() has failed.  main() checks this beside ferror(), so lost output never ends with status 0. */
bool json_print_has_failed(void);

#endif
