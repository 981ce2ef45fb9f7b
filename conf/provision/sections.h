/* Reads a file of declarations: sections such as [bucket NAME], whose settings are described by a table.  A value is taken
 * literally, and whatever looks as if its writer had expected more is a mistake.  Main thread. */
#ifndef DFS_CONF_PROVISION_SECTIONS_H
#define DFS_CONF_PROVISION_SECTIONS_H

#include <stdint.h>

#include "conf/config_error.h"

#define BLANKS " \t"

/* Prints a line, and returns -1.  Every function of this directory that returns an int returns 0 or that. */
#define mistake(where, ...) config_error(NULL, where, __VA_ARGS__)

/* One line of a section.  It is valid during read(), which may change the value. */
struct line {
    void *reader;
    const struct setting *setting;
    char *value; /* without quotes */
    const char *where;
};

struct setting {
    const char *name;
    int (*read)(const struct line *l);
    int detail; /* for a read() that serves several settings */
    enum { SETTING_ONCE, SETTING_REPEATS, SETTING_SECRET } use;
};

struct section_kind {
    const char *name, *operands; /* as messages show them: "key", "NAME" */
    int (*begin)(void *reader, char *operands, const char *where);
    int (*end)(void *reader);       /* checks a section whose lines had no mistake; may be NULL */
    const struct setting *settings; /* at most 32, and a zeroed one */
};

/* Reads the file unless that is "", and then the text in the environment variable.  `kinds` ends with a zeroed one.  `hint` is
 * appended to the message about a section of another kind.  All mistakes are reported. */
int sections_read(const struct section_kind *kinds, const char *hint, const char *file, const char *variable, void *reader);

/* These parse the line's value, and report a mistake with the name of the setting. */
int line_read_switch(const struct line *l, bool *out);
int line_read_number(const struct line *l, uint64_t least, uint64_t most, uint64_t *out);
/* A size, of which 0 means no limit. */
int line_read_quota(const struct line *l, uint64_t *out);

#endif
