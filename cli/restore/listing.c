#include "cli/restore/listing.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "needle/label.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"
#include "net/text/text_buffer.h"

static const struct {
    const char *name, *detail_key;              /* in JSON */
    const char *before, *after, *before_detail; /* around the address, in the text */
} kinds[] = {
    [LISTED_VOLUME] = {"volume", "collection", "volume ", "", " of the collection "},
    [LISTED_BLOB] = {"blob", "name", "", "", "  "},
    [LISTED_BUCKET] = {"bucket", NULL, "", "", ""},
    [LISTED_OBJECT] = {"object", NULL, "", "", ""},
    [LISTED_VERSION] = {"version", NULL, "", "  (older version)", ""},
    [LISTED_DELETE_MARKER] = {"deleteMarker", NULL, "", "  (delete marker)", ""},
    [LISTED_FILE_SYSTEM] = {"fileSystem", NULL, "", "", ""},
    [LISTED_DIRECTORY] = {"directory", NULL, "", "/", ""},
    [LISTED_FILE] = {"file", NULL, "", "", ""},
    [LISTED_DISK] = {"disk", NULL, "", "", ""},
    [LISTED_SNAPSHOT] = {"snapshot", NULL, "", "", ""},
};

static void print_as_json(const struct listed_entry *e, const char *address)
{
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "kind", kinds[e->kind].name);
    jsonw_put_str(&w, "address", address);
    jsonw_put_u64(&w, "size", e->bytes);
    if (e->time_s > 0)
        jsonw_put_i64(&w, "time", e->time_s);
    if (e->detail.n != 0)
        jsonw_put_string(&w, kinds[e->kind].detail_key, e->detail);
    jsonw_object_end(&w);
    json_print(&w);
}

/* Returns 0 or DFS_ENOMEM. */
static int print_as_text(const struct listed_entry *e, const char *address)
{
    struct text_buffer raw = {0};
    struct phrase time = {.text = "-"};

    text_printf(&raw, "%s%s%s", kinds[e->kind].before, address, kinds[e->kind].after);
    if (e->detail.n != 0)
        text_printf(&raw, "%s%.*s", kinds[e->kind].before_detail, (int)e->detail.n, e->detail.p);
    if (e->time_s > 0)
        time = phrase_time((uint64_t)e->time_s);
    size_t cap = strlen("%XX") * raw.len + LABEL_MAX;
    char *shown = raw.failed ? NULL : malloc(cap);
    int rc = shown != NULL ? 0 : DFS_ENOMEM;

    if (rc == 0) {
        label_text(bytes_of(raw.data, raw.len), shown, cap);
        printf("%-23s %14" PRIu64 "  %s\n", time.text, e->bytes, shown);
    }
    free(shown);
    text_release(&raw);
    return rc;
}

void listing_print(struct worker *w, const struct listed_entry *e, const char *fmt, ...)
{
    char *address;
    va_list ap;

    va_start(ap, fmt);
    int length = vasprintf(&address, fmt, ap);
    va_end(ap);
    if (length == -1) {
        worker_report(w, DFS_ENOMEM);
        return;
    }
    if (w->run->options->json)
        print_as_json(e, address);
    else
        worker_report(w, print_as_text(e, address));
    free(address);
}
