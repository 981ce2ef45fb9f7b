/* Keeps the rows in an array, which a scan sorts and shortens whenever it has twice as many as may stay. */
#include "cli/du/report.h"

#include <inttypes.h>
#include <unistd.h>

#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "cli/du/du.h"
#include "needle/array.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"

#define SCAN_ROWS_MAX  ((size_t)10000)
#define PROGRESS_NAMES 10000u /* between two updates */

/* ---- collecting ---- */

void du_row_add(struct du_row *sum, const struct du_row *row)
{
    for (size_t i = 0; i < DU_VALUES_MAX; i++)
        if (row->values[i] != DU_UNKNOWN)
            sum->values[i] = row->values[i] + (sum->values[i] != DU_UNKNOWN ? sum->values[i] : 0);
    sum->garbage_bytes += row->garbage_bytes;
    sum->expires_s = max_u64(sum->expires_s, row->expires_s);
}

static int largest_first(const void *left, const void *right)
{
    const struct du_row *a = left, *b = right;
    int order = order_by_u64(&b->rank, &a->rank);

    if (order == 0)
        order = order_by_u64(&b->values[DU_VALUES_MAX - 1], &a->values[DU_VALUES_MAX - 1]);
    return order != 0 ? order : strcmp(a->name, b->name);
}

static void sort_rows(struct du_report *r)
{
    if (r->count > 0)
        qsort(r->rows, r->count, sizeof *r->rows, largest_first);
    while (r->is_scan && r->count > SCAN_ROWS_MAX) {
        r->others.kind = "others";
        du_row_add(&r->others, &r->rows[--r->count]);
        free(r->rows[r->count].name);
    }
}

void du_report_add(struct du_report *r, struct du_row row, struct bytes name)
{
    if (r->is_scan && r->count == 2 * SCAN_ROWS_MAX)
        sort_rows(r);
    du_row_add(&r->total, &row);
    for (size_t i = 0; r->columns[i].heading != NULL; i++)
        row.rank += r->columns[i].ranks && row.values[i] != DU_UNKNOWN ? row.values[i] : 0;
    if (ARRAY_RESERVE(r->rows, r->cap, r->count + 1) && (row.name = strndup(name.p, name.n)) != NULL)
        r->rows[r->count++] = row;
    else
        du_report_fail(r, "a row is missing", dfs_err_text(DFS_ENOMEM));
}

/* ---- the standard error ---- */

void du_report_progress(struct du_report *r)
{
    if (r->names++ % PROGRESS_NAMES != 0 || !isatty(STDERR_FILENO))
        return;
    r->shows_progress = true;
    fprintf(stderr, "\rscanned %s", phrase_count(r->names - 1, "name", "names").text);
}

static void erase_progress(struct du_report *r)
{
    if (r->shows_progress)
        fputs("\r\033[K", stderr);
    r->shows_progress = false;
}

void du_report_fail(struct du_report *r, const char *subject, const char *why)
{
    erase_progress(r);
    r->status = tool_complain(DU_TOOL, "%s: %s", subject, why);
}

/* ---- printing ---- */

static void put_rows(struct jsonw *w, const struct du_column *columns, const struct du_row *rows, size_t count)
{
    for (size_t n = 0; n < count; n++) {
        jsonw_object(w);
        jsonw_put_str(w, "Kind", rows[n].kind);
        if (rows[n].name != NULL)
            jsonw_put_str(w, "Name", rows[n].name);
        for (size_t i = 0; columns[i].heading != NULL; i++)
            if (rows[n].values[i] != DU_UNKNOWN)
                jsonw_put_u64(w, columns[i].json_name, rows[n].values[i]);
        if (rows[n].garbage_bytes != 0)
            jsonw_put_u64(w, "GarbageBytes", rows[n].garbage_bytes);
        if (rows[n].expires_s != 0)
            jsonw_put_u64(w, "ExpiresAt", rows[n].expires_s);
        jsonw_object_end(w);
    }
}

static void print_json(const struct du_report *r, const struct du_row *totals, size_t total_count)
{
    struct jsonw w;

    jsonw_init(&w, true);
    jsonw_object(&w);
    jsonw_put_array(&w, "Rows");
    put_rows(&w, r->columns, r->rows, r->count);
    put_rows(&w, r->columns, &r->others, r->others.kind != NULL);
    jsonw_array_end(&w);
    jsonw_put_array(&w, "Totals");
    put_rows(&w, r->columns, totals, total_count);
    jsonw_array_end(&w);
    jsonw_put_bool(&w, "IsComplete", r->status == 0 && !r->is_partial);
    jsonw_object_end(&w);
    json_print(&w);
}

static void add_rows(struct table *t, const struct du_column *columns, const struct du_row *rows, size_t count)
{
    for (size_t n = 0; n < count; n++) {
        for (size_t i = 0; columns[i].heading != NULL; i++) {
            if (rows[n].values[i] == DU_UNKNOWN)
                table_text(t, "");
            else if (columns[i].is_count)
                table_printf(t, "%" PRIu64, rows[n].values[i]);
            else
                table_bytes(t, rows[n].values[i]);
        }
        table_text(t, rows[n].kind);
        if (rows[n].name != NULL)
            table_name(t, bytes_str(rows[n].name));
        else
            table_text(t, "");
    }
}

static void print_table(struct du_report *r, const struct du_row *totals, size_t total_count)
{
    struct table_column columns[DU_VALUES_MAX + 2];
    struct table t;
    uint32_t count = 0;

    for (; r->columns[count].heading != NULL; count++)
        columns[count] = (struct table_column){r->columns[count].heading, TABLE_RIGHT};
    columns[count++] = (struct table_column){"KIND", TABLE_LEFT};
    columns[count++] = (struct table_column){"NAME", TABLE_LEFT};
    table_begin(&t, stdout, columns, count);
    add_rows(&t, r->columns, r->rows, r->count);
    add_rows(&t, r->columns, &r->others, r->others.kind != NULL);
    add_rows(&t, r->columns, totals, total_count);
    if (table_end(&t) != 0)
        du_report_fail(r, "rows are missing", dfs_err_text(DFS_ENOMEM));
}

int du_report_end(struct du_report *r, const struct du_row *totals, size_t total_count, bool as_json)
{
    erase_progress(r);
    sort_rows(r);
    if (total_count > 0 && as_json)
        print_json(r, totals, total_count);
    else if (total_count > 0)
        print_table(r, totals, total_count);
    for (size_t i = 0; i < r->count; i++)
        free(r->rows[i].name);
    free(r->rows);
    return r->status;
}
