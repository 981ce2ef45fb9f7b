/* The formats besides TOML that SeaweedFS accepts for its configuration files.  Each parser has the contract of toml_parse():
 * nested names are joined with dots, lists with commas, a null is the empty text, and messages quote nothing of the input.
 * Only TOML reports table headers.  Any bytes are safe.  Any thread. */
#ifndef DFS_CONF_PARSERS_SETTINGS_FORMATS_H
#define DFS_CONF_PARSERS_SETTINGS_FORMATS_H

#include "conf/parsers/toml.h"

typedef const char *settings_parser(struct bytes text, unsigned *line, toml_entry_cb *on_entry, void *arg);

/* Entries have line 0; a syntax error has its line. */
settings_parser settings_parse_json;
/* The first document, with aliases and merge keys. */
settings_parser settings_parse_yaml;
/* Lines of name=value.  Variables and escapes in a value are an error. */
settings_parser settings_parse_dotenv;

#endif
