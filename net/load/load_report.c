/* Writes and parses the lines of a load report. */
#include "net/load/load_report.h"

#include <inttypes.h>
#include <stdio.h>

#include "needle/check.h"
#include "needle/label.h"
#include "net/text/ascii.h"

/* A greater count is lowered to this, so that no sum overflows. */
#define COUNT_MAX (UINT64_C(1) << 46)

const char *load_view_name(enum load_view view)
{
    static const char *const names[LOAD_VIEWS] = {"tenant", "key", "client"};

    return names[view];
}

enum load_view load_view_of(const char *name)
{
    if (tenant_has_kind(bytes_str(name), TENANT_KEY))
        return LOAD_BY_KEY;
    if (tenant_has_kind(bytes_str(name), TENANT_CLIENT))
        return LOAD_BY_CLIENT;
    return LOAD_BY_TENANT;
}

void load_report_append(struct text_buffer *out, struct tenant_load *load, uint64_t now_ms, size_t bytes_max)
{
    struct tenant_row rows[TENANT_LOAD_ROWS_MAX];
    uint32_t count = tenant_load_busiest(load, now_ms, rows, TENANT_LOAD_ROWS_MAX);
    size_t end = out->len + bytes_max;

    for (const struct tenant_row *row = rows; row < rows + count; row++) {
        const struct tenant_counts *c = &row->counts;
        const uint64_t columns[] = {c->reads,   c->writes, c->read_bytes, c->written_bytes, c->disk_cost,
                                    c->wait_us, c->calls,  c->continued,  c->limited_us};

        if (out->len + TENANT_NAME_MAX + ARRAY_LEN(columns) * sizeof "18446744073709551615" > end)
            return;
        text_append(out, bytes_str(row->name));
        for (size_t i = 0; i < ARRAY_LEN(columns); i++)
            text_printf(out, " %" PRIu64, columns[i] * LOAD_REPORT_SPAN_S * 1000 / tenant_load_span_ms(now_ms));
        text_append(out, BYTES_LIT("\n"));
    }
}

bool load_report_next(struct bytes *report, struct tenant_row *out)
{
    struct tenant_counts *c = &out->counts;
    uint64_t *const columns[] = {&c->reads,   &c->writes, &c->read_bytes, &c->written_bytes, &c->disk_cost,
                                 &c->wait_us, &c->calls,  &c->continued,  &c->limited_us};
    struct bytes line, word;

    if (!bytes_split(report, '\n', &line) || !bytes_split(&line, ' ', &word) || word.n == 0)
        return false;
    label_text(word, out->name, sizeof out->name);
    for (size_t i = 0; i < ARRAY_LEN(columns); i++) {
        if (!bytes_split(&line, ' ', &word) || !bytes_u64(word, columns[i]))
            return false;
        *columns[i] = min_u64(*columns[i], COUNT_MAX);
    }
    return true;
}
