/* Finds the values in JSON text without parsing them.  Nothing is allocated, nesting needs no memory, and numbers keep their
 * spelling.  The text is not validated, but any bytes are safe.  Pure; any thread. */
#ifndef DFS_NET_TEXT_JSON_SCAN_H
#define DFS_NET_TEXT_JSON_SCAN_H

#include "needle/bytes.h"

/* Consumes and returns the next value or name, with its quotes or brackets.  The result is empty at a closing bracket and at the
 * end. */
struct bytes json_scan_next(struct bytes *text);
/* `inside` is the text after the opening brace of an object.  Returns the value of the first member whose name is spelled that
 * way, or BYTES_NONE. */
struct bytes json_scan_member(struct bytes inside, struct bytes name);

#endif
