/* TOML 1.0 as a flat list of dotted names with text values.  Numbers and dates are passed on as they are written, without "+" and
 * "_"; the tables of an array share one name.  Pure; allocates nothing; any bytes are fine. */
#ifndef DFS_CONF_PARSERS_TOML_H
#define DFS_CONF_PARSERS_TOML_H

#include "needle/bytes.h"

#define TOML_NAME_MAX 256u
#define TOML_VALUE_MAX 16384u

/* name: the full dotted name.  value: as text, with list items separated by commas; NULL for a table header.  Both are valid
 * during the call.  Return NULL to continue, or an error message to stop. */
typedef const char *toml_entry_cb(void *arg, const char *name, const char *value, unsigned line);

/* Returns NULL, or the error at *line.  The parser's own messages are static and quote nothing, since the text holds secrets. */
const char *toml_parse(struct bytes text, unsigned *line, toml_entry_cb *on_entry, void *arg);

#endif
