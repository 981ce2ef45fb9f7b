/* Collects the rows of `dfs du`, and prints them with the largest first, as a table or as JSON.  Main thread. */
#ifndef DFS_CLI_DU_REPORT_H
#define DFS_CLI_DU_REPORT_H

#include "needle/bytes.h"

#define DU_VALUES_MAX 4u
#define DU_UNKNOWN    UINT64_MAX /* an empty cell */

struct du_column {
    const char *heading, *json_name; /* NULL after the last */
    bool is_count;                   /* otherwise bytes */
    bool ranks;                      /* rows are ordered by the sum of these, and then by the last column */
};

struct du_row {
    const char *kind; /* static */
    char *name;
    uint64_t values[DU_VALUES_MAX];
    uint64_t garbage_bytes, expires_s; /* only in JSON, unless 0 */
    uint64_t rank;                     /* private */
};

/* Set the first two members, and zero the rest. */
struct du_report {
    const struct du_column *columns;
    bool is_scan;        /* only the largest rows stay, and the others become one */
    struct du_row total; /* of the rows so far */
    int status;          /* the exit status; the caller sets it to 1 if it has left something out */
    bool is_partial;     /* something is left out, but that is no failure */

    /* private */
    struct du_row *rows, others;
    size_t count, cap;
    uint64_t names;
    bool shows_progress;
};

/* Adds the known values of a row to a sum, which expires with the last of its rows. */
void du_row_add(struct du_row *sum, const struct du_row *row);
/* Copies the row, and gives it that name.  A lack of memory shows in the status. */
void du_report_add(struct du_report *r, struct du_row row, struct bytes name);
/* Counts a name that was scanned, and shows their number if the standard error is a terminal. */
void du_report_progress(struct du_report *r);
/* Prints one line with the subject and the reason, and sets the status. */
void du_report_fail(struct du_report *r, const char *subject, const char *why);
/* Prints the rows and then these totals, frees the rows, and returns the status.  Without totals it prints nothing. */
int du_report_end(struct du_report *r, const struct du_row *totals, size_t total_count, bool as_json);

#endif
