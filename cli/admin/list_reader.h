/* Reads one of the master's lists page by page, and prints its entries as a table or as JSON.
 *
 * A list may have millions of entries, so they are only scanned (net/text/json_scan.h), and only one page is in memory.  All calls
 * block; one thread. */
#ifndef DFS_CLI_ADMIN_LIST_READER_H
#define DFS_CLI_ADMIN_LIST_READER_H

#include "cli/admin/admin_call.h"
#include "cli/admin/table.h"

/* Further members of an entry are ignored. */
#define LIST_MEMBERS_MAX 32u

/* A JSON object, split into its members.  It points into the text that it was made from. */
struct list_entry {
    uint32_t count;
    struct {
        struct bytes name, value; /* the name without its quotes; the value as JSON text */
    } members[LIST_MEMBERS_MAX];
};

/* Any text is safe; one that is not an object gives arbitrary members or none. */
void list_entry_split(struct list_entry *e, struct bytes object);
/* The member's value as JSON text; empty if there is no such member. */
struct bytes list_entry_get(const struct list_entry *e, const char *name);
/* 0 if the member is missing or is not a number. */
uint64_t list_entry_number(const struct list_entry *e, const char *name);
/* The text between the brackets or quotes of a value; empty for any other value. */
struct bytes list_value_inside(struct bytes value);
/* Appends the text of a JSON string, without its escapes. */
void list_value_append(struct text_buffer *out, struct bytes string);

struct list_format {
    const char *array; /* the JSON field that has the entries */
    const struct table_column *columns;
    uint32_t column_count;
    /* Adds one row.  scratch is empty, and may be used freely. */
    void (*print_row)(struct table *t, const struct list_entry *e, struct text_buffer *scratch);
};

struct list_reader {
    struct admin admin; /* is_quiet is set */
    const struct list_format *format;
    struct table table;
    struct text_buffer scratch;
    uint64_t printed;  /* entries */
    bool is_local;     /* the last page came from a master that is not the leader */
    char warning[256]; /* the master's reason why the list may be incomplete; or "" */
};

/* Receives the JSON text of an entry, which is valid during the call. */
typedef void list_take_fn(void *arg, struct bytes entry);

/* Finds the masters.  Returns 0, and the caller then closes the reader; or prints an error and returns the exit status. */
int list_reader_open(struct list_reader *r, const char *tool, const struct tool_options *o, const struct list_format *format);
/* Calls take() for each entry, but stops early if standard output fails.  Returns 0, or prints an error and returns the exit
 * status. */
int list_reader_fetch(struct list_reader *r, const struct admin_target *target, list_take_fn *take, void *arg);
/* Prints an entry.  arg is the reader. */
void list_reader_print(void *arg, struct bytes entry);
/* Ends the output, prints the warning on standard error, and returns the exit status.  `status` is that of the command so far.  If
 * it is not 0, a JSON document is left unfinished, so that no script takes it for the whole list. */
int list_reader_close(struct list_reader *r, int status);

#endif
