#include "cli/restore/listing.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#include "needle/label.h"
#include "net/text/json_print.h"
#include "net/text/reporter.h"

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

static void print_as_text(const struct listed_entry *e, const char *address)
{
    char raw[2 * RESTORE_NAME_MAX], shown[3 * sizeof raw];
    struct phrase time = {.text = "-"};
    int length = snprintf(raw, sizeof raw, "%s%s%s", kinds[e->kind].before, address, kinds[e->kind].after);

    if (e->detail.n != 0)
        snprintf(raw + length, sizeof raw - (size_t)length, "%s%.*s", kinds[e->kind].before_detail, (int)e->detail.n, e->detail.p);
    label_text(bytes_str(raw), shown, sizeof shown);
    if (e->time_s > 0)
        time = phrase_time((uint64_t)e->time_s);
    printf("%-23s %14" PRIu64 "  %s\n", time.text, e->bytes, shown);
}

void listing_print(const struct worker *w, const struct listed_entry *e, const char *fmt, ...)
{
    char address[RESTORE_NAME_MAX];
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(address, sizeof address, fmt, ap);
    va_end(ap);
    if (w->run->options->json)
        print_as_json(e, address);
    else
        print_as_text(e, address);
}
