/* Writes text from users or servers so that it cannot break a line or control a terminal.  Pure; any thread. */
#ifndef DFS_NET_TEXT_PRINTABLE_H
#define DFS_NET_TEXT_PRINTABLE_H

#include <stdio.h>

#include "needle/bytes.h"

/* The length in bytes of the character that the non-empty text begins with.  Returns 0 for invalid UTF-8, a control character, a
 * line separator, or a character that changes the direction of text. */
size_t printable_length(struct bytes text);
/* Whether the text consists of printable characters only. */
bool printable_is_all(struct bytes text);
/* Writes the text, with \xNN for each byte that is not part of a printable character. */
void printable_write(FILE *out, struct bytes text);

#endif
