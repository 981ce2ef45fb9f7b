/* Fuzzes the tables of `dfs node ls` and its siblings.  Whatever a master sends as an entry becomes one printable line. */
#include <stdlib.h>

#include "cli/admin/list_formats.h"
#include "needle/check.h"
#include "net/text/printable.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void print(const struct list_format *format, const struct list_entry *e)
{
    struct text_buffer scratch = {0};
    struct table t;
    char *text;
    size_t n;
    FILE *out = open_memstream(&text, &n);

    CHECK(out != NULL);
    table_begin(&t, out, format->columns, format->column_count);
    format->print_row(&t, e, &scratch);
    CHECK(t.cell_count == format->column_count && table_end(&t) == 0 && fclose(out) == 0);
    const char *row = strchr(text, '\n') + 1;

    CHECK(text[n - 1] == '\n' && printable_is_all(bytes_of(row, (size_t)(text + n - 1 - row))));
    text_release(&scratch);
    free(text);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct list_format *formats[] = {&node_format, &disk_format, &volume_format, &collection_format};
    struct list_entry e;

    list_entry_split(&e, bytes_of(data, size));
    for (size_t i = 0; i < ARRAY_LEN(formats); i++)
        print(formats[i], &e);
    return 0;
}
