/* Prints the JSON output of commands, and notes whether any of it was lost. */
#ifndef DFS_NET_TEXT_JSON_PRINT_H
#define DFS_NET_TEXT_JSON_PRINT_H

#include "net/text/jsonw.h"

/* Prints the complete document and a newline on standard output, and releases the writer.  If the writer has failed, it
 * prints nothing.  Callers need not report that: see json_print_has_failed().  Any thread. */
void json_print(struct jsonw *w);

/* Keeps standard output for json_print(), and sends all other text of the process that was meant for it to standard
 * error.  Call it once, on the main thread, before anything is printed.  A failure counts as one of json_print(). */
void json_print_divert_text(void);

/* Whether any json_print() has failed.  main() checks this beside ferror(), so lost output never ends with status 0. */
bool json_print_has_failed(void);

#endif
