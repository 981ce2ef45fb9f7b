/* dfs top: shows the leader's table of the busiest tenants, keys or clients. */
#include <inttypes.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "cli/admin/admin_call.h"
#include "cli/admin/table.h"
#include "cli/admin/tool_run.h"
#include "needle/check.h"
#include "net/load/load_report.h"
#include "net/sys/clock.h"

#define REDRAW_MS    2000u
#define CLEAR_SCREEN "\033[H\033[2J"
#define OTHER_LINES  3u /* on the screen, beside the rows and the missing servers */

static const char *text_of(const json_t *value)
{
    return json_is_string(value) ? json_string_value(value) : "";
}

static void add_row(struct table *t, const json_t *row)
{
    table_text(t, text_of(json_object_get(row, "Name")));
    table_printf(t, "%.1f", json_number_value(json_object_get(row, "ReadsPerSecond")));
    table_printf(t, "%.1f", json_number_value(json_object_get(row, "WritesPerSecond")));
    table_bytes(t, survey_number(row, "ReadBytesPerSecond"));
    table_bytes(t, survey_number(row, "WrittenBytesPerSecond"));
    if (json_object_get(row, "DiskPercent") != NULL)
        table_printf(t, "%" PRIu64 "%%", survey_number(row, "DiskPercent"));
    else
        table_text(t, "");
    table_printf(t, "%" PRIu64 "ms", survey_number(row, "WaitMs"));
    table_printf(t, "%.1f", json_number_value(json_object_get(row, "MetadataCallsPerSecond")));
}

static size_t rows_that_fit(size_t missing_count)
{
    struct winsize screen;

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &screen) == -1 || screen.ws_row <= OTHER_LINES + missing_count)
        return SIZE_MAX;
    return screen.ws_row - OTHER_LINES - missing_count;
}

static int print_table(const json_t *top)
{
    static const struct table_column columns[] = {
        {"NAME", TABLE_LEFT},       {"READS/S", TABLE_RIGHT}, {"WRITES/S", TABLE_RIGHT}, {"READ/S", TABLE_RIGHT},
        {"WRITTEN/S", TABLE_RIGHT}, {"DISKS", TABLE_RIGHT},   {"WAIT", TABLE_RIGHT},     {"METADATA/S", TABLE_RIGHT},
    };
    const json_t *rows = json_object_get(top, "Rows");
    const json_t *missing = json_object_get(top, "Missing");
    size_t count = min_u64(json_array_size(rows), rows_that_fit(json_array_size(missing)));
    struct table t;

    table_begin(&t, stdout, columns, ARRAY_LEN(columns));
    for (size_t i = 0; i < count; i++)
        add_row(&t, json_array_get(rows, i));
    if (count == 0)
        printf("No requests were reported in the last seconds.\n");
    if (table_end(&t) != 0 || fflush(stdout) != 0)
        return tool_complain("top", "cannot print the table");
    for (size_t i = 0; i < json_array_size(missing); i++)
        tool_complain("top", "no report from %s: it is down, or runs an older release", text_of(json_array_get(missing, i)));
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

int tool_top(const struct tool_options *o)
{
    bool is_live = !o->json && isatty(STDOUT_FILENO);
    struct admin a;
    int status = admin_open(&a, "top", o);

    if (status != 0)
        return status;
    status = show(&a, is_live);
    while (status == 0 && is_live) {
        clock_sleep_ms(REDRAW_MS);
        (void)show(&a, is_live); /* an election ends, and load is most interesting just then */
        status = ferror(stdout) ? 1 : 0;
    }
    admin_close(&a);
    return status;
}
