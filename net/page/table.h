/* A table that can be searched and sorted.  It is offered any number of rows in any order, and keeps at most twice as many as it
 * will show.  By default, rows with problems come first.  One thread at a time. */
#ifndef DFS_NET_PAGE_TABLE_H
#define DFS_NET_PAGE_TABLE_H

#include "net/health/findings.h"
#include "net/page/view.h"

#define TABLE_COLUMNS_MAX 10u
#define TABLE_ROWS_FIRST 20u
#define TABLE_ROWS_MAX 2000u

enum column_kind {
    COLUMN_ID,     /* a number; a search finds it by itself, or by a file id */
    COLUMN_TEXT,
    COLUMN_SERVER, /* "host:port", with a link to that server's page */
    COLUMN_STATE,  /* a text in the colour of the row's severity */
    COLUMN_COUNT,  /* this and all below: amounts */
    COLUMN_BYTES,
    COLUMN_PERCENT,
};

struct table_spec {
    const char *id, *title, *hint; /* hint: what a search looks at */
    unsigned choices;              /* the first of its choices in a view, such as VIEW_VOLUMES */
    struct column {
        const char *title; /* NULL after the last */
        enum column_kind kind;
    } columns[TABLE_COLUMNS_MAX + 1];
};

/* The first cell identifies the row. */
struct table_row {
    enum severity severity;
    bool unmeasured;  /* its amounts are not known */
    const char *link; /* the URL that its first cell leads to; or NULL */
    struct cell {
        const char *text; /* NULL for a number */
        uint64_t number;
    } cells[TABLE_COLUMNS_MAX];
};

struct table {
    const struct table_spec *spec;
    const struct view *view;
    const char *caveat; /* a static text on what it omits, which the caller may set; or NULL */
    int sort; /* a column, or -1 */
    bool descending, failed;
    uint32_t limit, kept;
    uint64_t offered, matched;
    const struct table_row *last; /* what sorts after this one will not be shown; or NULL */
    struct table_row **rows;
};

/* spec and view are borrowed until the release. */
void table_init(struct table *t, const struct table_spec *spec, const struct view *view);
void table_release(struct table *t);
/* Copies what it keeps. */
void table_offer(struct table *t, const struct table_row *row);
/* Appends its section.  If a row could not be allocated, `out` fails. */
void table_write(struct table *t, struct text_buffer *out);

#endif
