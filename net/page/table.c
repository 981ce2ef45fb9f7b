/* Filters, sorts and writes the tables of the web page. */
#include "net/page/table.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "net/page/html.h"
#include "net/text/ascii.h"
#include "net/text/reporter.h"

/* On a phone, a longer state gets a line of its own. */
#define STATE_SHORT_BYTES 24u

static const char *chosen(const struct table *t, unsigned what)
{
    return t->view->value[t->spec->choices + what];
}

void table_init(struct table *t, const struct table_spec *spec, const struct view *view)
{
    const char *sort;
    uint64_t rows;

    *t = (struct table){.spec = spec, .view = view, .sort = -1, .limit = TABLE_ROWS_FIRST};
    sort = chosen(t, VIEW_SORT);
    for (int i = 0; spec->columns[i].title != NULL; i++)
        if (strcasecmp(sort + (sort[0] == '-'), spec->columns[i].title) == 0)
            t->sort = i;
    t->descending = t->sort >= 0 && sort[0] == '-';
    if (bytes_u64(bytes_str(chosen(t, VIEW_ROWS)), &rows) && rows > 0)
        t->limit = (uint32_t)min_u64(rows, TABLE_ROWS_MAX);
    t->rows = calloc(2 * (size_t)t->limit, sizeof(struct table_row *));
    t->failed = t->rows == NULL;
}

void table_release(struct table *t)
{
    while (t->kept > 0)
        free(t->rows[--t->kept]);
    free(t->rows);
    t->rows = NULL;
}

/* ---- searching ---- */

/* Every address has digits, so a number that can be an id must fill a whole cell. */
static bool has_word(const struct table *t, const struct table_row *row, const char *word)
{
    uint64_t id = 0;
    bool is_id = t->spec->columns[0].kind == COLUMN_ID && word[0] != '0' && bytes_u64(bytes_of(word, strcspn(word, ",")), &id);

    for (const struct cell *c = row->cells; c < row->cells + TABLE_COLUMNS_MAX; c++)
        if (c->text != NULL && (is_id ? strcmp(c->text, word) == 0 : strcasestr(c->text, word) != NULL))
            return true;
    return is_id && row->cells[0].number == id;
}

static bool matches(const struct table *t, const struct table_row *row)
{
    char words[VIEW_VALUE_MAX], *rest;

    memcpy(words, chosen(t, VIEW_FIND), sizeof words);
    for (const char *word = strtok_r(words, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest))
        if (!has_word(t, row, word))
            return false;
    return true;
}

/* ---- sorting ---- */

static int compare_cells(const struct cell *a, const struct cell *b)
{
    return a->text != NULL ? strverscmp(a->text, b->text) : (a->number > b->number) - (a->number < b->number);
}

static int compare_rows(const struct table *t, const struct table_row *a, const struct table_row *b)
{
    int order = t->sort < 0 || t->spec->columns[t->sort].kind == COLUMN_STATE ? (int)b->severity - (int)a->severity : 0;

    if (order == 0 && t->sort >= 0)
        order = compare_cells(&a->cells[t->sort], &b->cells[t->sort]);
    if (order == 0)
        return compare_cells(a->cells, b->cells);
    return t->descending ? -order : order;
}

static int compare_kept(const void *a, const void *b, void *table)
{
    return compare_rows(table, *(struct table_row *const *)a, *(struct table_row *const *)b);
}

static void sort_and_trim(struct table *t)
{
    qsort_r(t->rows, t->kept, sizeof(struct table_row *), compare_kept, t);
    while (t->kept > t->limit)
        free(t->rows[--t->kept]);
}

/* One allocation, with the texts behind the row. */
static struct table_row *copy_row(const struct table_row *row)
{
    size_t size = sizeof *row;
    struct table_row *copy;
    char *at;

    for (const struct cell *c = row->cells; c < row->cells + TABLE_COLUMNS_MAX; c++)
        size += c->text != NULL ? strlen(c->text) + 1 : 0;
    if (row->link != NULL)
        size += strlen(row->link) + 1;
    copy = malloc(size);
    if (copy == NULL)
        return NULL;
    at = mempcpy(copy, row, sizeof *row);
    for (unsigned i = 0; i < TABLE_COLUMNS_MAX; i++) {
        if (row->cells[i].text == NULL)
            continue;
        copy->cells[i].text = at;
        at = mempcpy(at, row->cells[i].text, strlen(row->cells[i].text) + 1);
    }
    if (row->link != NULL)
        copy->link = memcpy(at, row->link, strlen(row->link) + 1);
    return copy;
}

void table_offer(struct table *t, const struct table_row *row)
{
    t->offered++;
    if (t->failed || !matches(t, row))
        return;
    t->matched++;
    if (t->last != NULL && compare_rows(t, row, t->last) >= 0)
        return;
    t->rows[t->kept] = copy_row(row);
    t->failed = t->rows[t->kept] == NULL;
    if (t->failed || ++t->kept < 2 * t->limit)
        return;
    sort_and_trim(t);
    t->last = t->rows[t->limit - 1];
}

/* ---- writing ---- */

static bool is_amount(const struct column *c)
{
    return c->kind >= COLUMN_COUNT;
}

static void write_search(const struct table *t, struct text_buffer *out)
{
    const struct table_spec *f = t->spec;

    text_printf(out,
                "<form role='search' action='#%s'><input type='search' name='%s' aria-label='Search %s' "
                "placeholder='%s' autocapitalize='off'",
                f->id, view_name(f->choices + VIEW_FIND), f->id, f->hint);
    html_text(out, " value='", chosen(t, VIEW_FIND), "'><button>Search</button>");
    view_fields(t->view, f->choices + VIEW_FIND, out);
    text_printf(out, "</form>");
}

/* Amounts are sorted in descending order first. */
static void write_heading(const struct table *t, int index, struct text_buffer *out)
{
    const struct column *c = &t->spec->columns[index];
    bool sorted = index == t->sort;
    char sort[VIEW_VALUE_MAX];

    snprintf(sort, sizeof sort, "%s%s", (sorted ? !t->descending : is_amount(c)) ? "-" : "", c->title);
    text_printf(out, "<th scope='col'%s%s>", is_amount(c) ? " class='amount'" : "",
                !sorted         ? ""
                : t->descending ? " aria-sort='descending'"
                                : " aria-sort='ascending'");
    view_link(t->view, t->spec->choices + VIEW_SORT, sort, t->spec->id, out);
    text_printf(out, "%s</a></th>", c->title);
}

static void write_value(enum column_kind kind, const struct cell *c, struct text_buffer *out)
{
    switch (kind) {
    case COLUMN_ID:
        text_printf(out, "%" PRIu64, c->number);
        break;
    case COLUMN_TEXT:
    case COLUMN_STATE:
        html_bytes(out, bytes_str(c->text));
        break;
    case COLUMN_SERVER:
        html_server(out, c->text);
        break;
    case COLUMN_COUNT:
    case COLUMN_BYTES:
        text_printf(out, "%s", (kind == COLUMN_COUNT ? phrase_number(c->number) : phrase_bytes(c->number)).text);
        break;
    case COLUMN_PERCENT:
        text_printf(out, "%" PRIu64 " %%", c->number);
        html_bar(out, c->number);
        break;
    }
}

static const char *class_of(const struct column *c, const struct cell *cell)
{
    if (c->kind == COLUMN_STATE)
        return strlen(cell->text) > STATE_SHORT_BYTES ? " class='state long'" : " class='state'";
    return is_amount(c) ? " class='amount'" : "";
}

static void write_row(const struct column *columns, const struct table_row *row, struct text_buffer *out)
{
    text_printf(out, "<tr class='%s'>", html_class(row->severity));
    for (const struct column *c = columns; c->title != NULL; c++) {
        bool is_link = c == columns && row->link != NULL;

        text_printf(out, "<td data-title='%s'%s>", c->title, class_of(c, &row->cells[c - columns]));
        if (is_link)
            html_text(out, "<a href='", row->link, "'>");
        if (!row->unmeasured || !is_amount(c))
            write_value(c->kind, &row->cells[c - columns], out);
        if (is_link)
            text_printf(out, "</a>");
        text_printf(out, "</td>");
    }
    text_printf(out, "</tr>\n");
}

static void write_rows(const struct table *t, struct text_buffer *out)
{
    text_printf(out, "<table class='list' aria-label='%s'><thead><tr>", t->spec->title);
    for (int i = 0; t->spec->columns[i].title != NULL; i++)
        write_heading(t, i, out);
    text_printf(out, "</tr></thead><tbody>\n");
    for (uint32_t i = 0; i < t->kept; i++)
        write_row(t->spec->columns, t->rows[i], out);
    text_printf(out, "</tbody></table>");
}

static void write_counts(const struct table *t, struct text_buffer *out)
{
    uint64_t more = min_u64(10 * (uint64_t)t->limit, TABLE_ROWS_MAX);
    char rows[VIEW_VALUE_MAX];

    if (t->matched < t->offered)
        text_printf(out, "%s found among %s.", phrase_number(t->matched).text, phrase_number(t->offered).text);
    else
        text_printf(out, "%s in total.", phrase_number(t->offered).text);
    if (t->kept == t->matched)
        return;
    text_printf(out, " These are the first %s. ", phrase_number(t->kept).text);
    if (t->limit == TABLE_ROWS_MAX) {
        text_printf(out, "Search or sort to see others.");
        return;
    }
    snprintf(rows, sizeof rows, "%" PRIu64, more);
    view_link(t->view, t->spec->choices + VIEW_ROWS, rows, t->spec->id, out);
    text_printf(out, "Show %s</a>", more >= t->matched ? "all" : phrase_number(more).text);
}

void table_write(struct table *t, struct text_buffer *out)
{
    if (t->failed) {
        out->failed = 1;
        return;
    }
    sort_and_trim(t);
    text_printf(out, "<section id='%s'><header><h2>%s</h2>", t->spec->id, t->spec->title);
    write_search(t, out);
    text_printf(out, "</header><div id='%s-rows' data-live>", t->spec->id);
    if (t->kept > 0)
        write_rows(t, out);
    text_printf(out, "<p class='note'>");
    write_counts(t, out);
    if (t->caveat != NULL)
        html_text(out, " ", t->caveat, "");
    text_printf(out, "</p></div></section>\n");
}
