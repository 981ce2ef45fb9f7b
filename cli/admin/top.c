/* dfs top: shows the leader's table of the busiest tenants, keys or clients. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/keyboard.h"
#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "needle/check.h"
#include "net/load/load_report.h"
#include "net/sys/clock.h"

#define REDRAW_MS    2000u
#define CLEAR_SCREEN "\033[H\033[2J"
#define OTHER_LINES  3u /* on the screen, beside the rows and the missing servers */
#define COLUMNS_MIN  2u
#define ELLIPSIS     "..."

static const char *text_of(const json_t *value)
{
    return json_is_string(value) ? json_string_value(value) : "";
}

/* On a narrow screen, the last ones are left out. */
static const struct table_column columns[] = {
    {"NAME", TABLE_LEFT},       {"READS/S", TABLE_RIGHT}, {"WRITES/S", TABLE_RIGHT}, {"READ/S", TABLE_RIGHT},
    {"WRITTEN/S", TABLE_RIGHT}, {"DISKS", TABLE_RIGHT},   {"WAIT", TABLE_RIGHT},     {"METADATA/S", TABLE_RIGHT},
};

/* The part of the table that is shown. */
struct extent {
    size_t rows, name_bytes;
    uint32_t columns;
};

static void add_name(struct table *t, const char *name, size_t max_bytes)
{
    if (strlen(name) <= max_bytes) {
        table_text(t, name);
        return;
    }
    size_t kept = max_bytes - min_u64(max_bytes, strlen(ELLIPSIS));

    while (kept > 0 && ((unsigned char)name[kept] & 0xc0) == 0x80) /* the middle of a character */
        kept--;
    table_printf(t, "%.*s" ELLIPSIS, (int)kept, name);
}

static void add_number(struct table *t, const json_t *row, uint32_t column)
{
    static const struct {
        const char *member;
        enum { RATE, BYTES, PERCENT, MS } unit;
    } numbers[ARRAY_LEN(columns)] = {
        [1] = {"ReadsPerSecond", RATE},   {"WritesPerSecond", RATE}, {"ReadBytesPerSecond", BYTES},
        {"WrittenBytesPerSecond", BYTES}, {"DiskPercent", PERCENT},  {"WaitMs", MS},
        {"MetadataCallsPerSecond", RATE},
    };
    const char *member = numbers[column].member;

    if (numbers[column].unit == RATE)
        table_printf(t, "%.1f", json_number_value(json_object_get(row, member)));
    else if (numbers[column].unit == BYTES)
        table_bytes(t, survey_number(row, member));
    else if (numbers[column].unit == MS)
        table_printf(t, "%" PRIu64 "ms", survey_number(row, member));
    else if (json_object_get(row, member) != NULL)
        table_printf(t, "%" PRIu64 "%%", survey_number(row, member));
    else
        table_text(t, "");
}

/* DFS_ENOMEM. */
static int write_rows(FILE *out, const json_t *rows, struct extent shown)
{
    struct table t;

    table_begin(&t, out, columns, shown.columns);
    for (size_t i = 0; i < shown.rows; i++) {
        add_name(&t, text_of(json_object_get(json_array_get(rows, i), "Name")), shown.name_bytes);
        for (uint32_t column = 1; column < shown.columns; column++)
            add_number(&t, json_array_get(rows, i), column);
    }
    return table_end(&t);
}

/* The last column is aligned right, so every line is as wide as the heading.  0 if the memory runs out. */
static size_t width_of(const json_t *rows, struct extent shown)
{
    char *text = NULL;
    size_t bytes;
    FILE *out = open_memstream(&text, &bytes);

    if (out == NULL)
        return 0;
    int rc = write_rows(out, rows, shown);
    size_t width = fclose(out) == 0 && rc == 0 ? strcspn(text, "\n") : 0;

    free(text);
    return width;
}

/* Without a terminal it is the whole table.  Otherwise long names are cut first, but they keep half of the width. */
static struct extent extent_that_fits(const json_t *rows, size_t missing_count)
{
    struct extent shown = {json_array_size(rows), SIZE_MAX, ARRAY_LEN(columns)};
    struct winsize screen;

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &screen) == -1 || screen.ws_col == 0)
        return shown;
    if (screen.ws_row > OTHER_LINES + missing_count)
        shown.rows = min_u64(shown.rows, screen.ws_row - OTHER_LINES - missing_count);
    if (width_of(rows, shown) > screen.ws_col)
        shown.name_bytes = screen.ws_col / 2u;
    while (shown.columns > COLUMNS_MIN && width_of(rows, shown) > screen.ws_col)
        shown.columns--;
    return shown;
}

static int print_table(const json_t *top)
{
    const json_t *rows = json_object_get(top, "Rows");
    const json_t *missing = json_object_get(top, "Missing");

    if (json_array_size(rows) == 0)
        printf("No requests were reported in the last seconds.\n");
    if (write_rows(stdout, rows, extent_that_fits(rows, json_array_size(missing))) != 0 || fflush(stdout) != 0)
        return tool_complain("top", "cannot print the table");
    for (size_t i = 0; i < json_array_size(missing); i++)
        tool_complain("top", "no report from %s: it is down, or runs SeaweedFS", text_of(json_array_get(missing, i)));
    return 0;
}

static int show(struct admin *a, bool is_live)
{
    struct admin_target target = admin_target("/cluster/top");

    admin_target_text(&target, "by", load_view_name((enum load_view)a->options->load_view));
    json_t *top = admin_get(a, &target);

    if (top == NULL || a->options->json)
        return admin_print(a, top);
    if (is_live)
        printf(CLEAR_SCREEN);
    int status = print_table(top);

    json_decref(top);
    return status;
}

/* Returns false when the next table is due.  Other keys do not hasten that, since one that is held down would flood the leader. */
static bool wait_for_quit(void)
{
    uint64_t due_ms = clock_mono_ms() + REDRAW_MS;

    for (uint64_t now_ms; (now_ms = clock_mono_ms()) < due_ms;) {
        int key = keyboard_wait((uint32_t)(due_ms - now_ms));

        if (key == 'q' || key == 'Q')
            return true;
    }
    return false;
}

int tool_top(const struct tool_options *o)
{
    bool is_live = !o->json && isatty(STDOUT_FILENO);
    struct admin a;
    int status = admin_open(&a, "top", o);

    if (status != 0)
        return status;
    status = show(&a, is_live);
    while (status == 0 && is_live && !wait_for_quit()) {
        (void)show(&a, is_live); /* an election ends, and load is most interesting just then */
        status = ferror(stdout) ? 1 : 0;
    }
    keyboard_release();
    admin_close(&a);
    return status;
}
