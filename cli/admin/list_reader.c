/* Fetches the pages of a list, splits them into entries, and prints those. */
#include "cli/admin/list_reader.h"

#include <errno.h>
#include <stdio.h>

#include "cli/admin/tool_run.h"
#include "needle/err.h"
#include "net/text/ascii.h"
#include "net/text/json_scan.h"

/* admin_call() does not repeat a call whose response has begun. */
#define BROKEN_RESPONSES_MAX 3u

/* ---- entries ---- */

struct bytes list_value_inside(struct bytes value)
{
    bool is_enclosed = value.n >= 2 && (value.p[0] == '{' || value.p[0] == '[' || value.p[0] == '"');

    return is_enclosed ? bytes_of(value.p + 1, value.n - 2) : BYTES_NONE;
}

void list_value_append(struct text_buffer *out, struct bytes string)
{
    struct bytes inside = list_value_inside(string);
    bool has_escapes = inside.n > 0 && memchr(inside.p, '\\', inside.n) != NULL;
    json_t *parsed = has_escapes ? json_loadb(string.p, string.n, JSON_DECODE_ANY, NULL) : NULL;

    text_append(out, json_is_string(parsed) ? bytes_str(json_string_value(parsed)) : inside);
    json_decref(parsed);
}

void list_entry_split(struct list_entry *e, struct bytes object)
{
    struct bytes rest = list_value_inside(object), name;

    for (e->count = 0; e->count < LIST_MEMBERS_MAX && (name = json_scan_next(&rest)).n > 0; e->count++) {
        e->members[e->count].name = list_value_inside(name);
        e->members[e->count].value = json_scan_next(&rest);
    }
}

struct bytes list_entry_get(const struct list_entry *e, const char *name)
{
    struct bytes wanted = bytes_str(name);

    for (uint32_t i = 0; i < e->count; i++)
        if (bytes_eq(e->members[i].name, wanted))
            return e->members[i].value;
    return BYTES_NONE;
}

uint64_t list_entry_number(const struct list_entry *e, const char *name)
{
    uint64_t number;

    return bytes_u64(list_entry_get(e, name), &number) ? number : 0;
}

/* ---- pages ---- */

static int on_body(void *body, struct bytes in)
{
    text_append(body, in);
    return 0;
}

/* master is NULL for the leader. */
static json_t *request_page(struct admin *a, const struct admin_target *target, struct text_buffer *body)
{
    struct admin_request request = {.method = HTTP_GET, .target = target, .sink = on_body, .arg = body};
    json_t *response;
    uint32_t broken = 0;

    do {
        body->len = 0;
        response = admin_call(a, &request);
    } while (response == NULL && body->len > 0 && ++broken < BROKEN_RESPONSES_MAX);
    return response;
}

static int fetch_page(struct list_reader *r, const struct admin_target *target, struct text_buffer *body)
{
    struct admin *a = &r->admin;
    json_t *response = request_page(a, target, body);

    if (response == NULL)
        return a->http_status == 400 ? tool_usagef(a->tool, "%s", a->error) : tool_complain(a->tool, "%s", a->error);
    json_decref(response);
    return body->failed ? tool_complain(a->tool, "%s", dfs_err_text(DFS_ENOMEM)) : 0;
}

static void copy_member(const struct list_entry *e, const char *name, char *out, size_t size)
{
    struct text_buffer text = {0};

    list_value_append(&text, list_entry_get(e, name));
    snprintf(out, size, "%s", text.len > 0 ? text.data : "");
    text_release(&text);
}

/* Returns false if it is not a page of the list.  `next` is "" after the last page. */
static bool take_page(struct list_reader *r, struct bytes body, char next[ADDR_TEXT_MAX], list_take_fn *take, void *arg)
{
    const char *brace = body.n > 0 ? memrchr(body.p, '}', body.n) : NULL;
    struct list_entry page;
    struct bytes array, rest, entry;

    list_entry_split(&page, brace != NULL ? bytes_of(body.p, (size_t)(brace + 1 - body.p)) : BYTES_NONE);
    array = list_entry_get(&page, r->format->array);
    if (array.n < 2 || array.p[0] != '[' || array.p[array.n - 1] != ']')
        return false;
    for (rest = list_value_inside(array); (entry = json_scan_next(&rest)).n > 0;)
        take(arg, entry);
    if (r->warning[0] == '\0')
        copy_member(&page, "Warning", r->warning, sizeof r->warning);
    r->is_local = bytes_eq(list_entry_get(&page, "Local"), BYTES_LIT("true"));
    copy_member(&page, "Next", next, ADDR_TEXT_MAX);
    return true;
}

int list_reader_fetch(struct list_reader *r, const struct admin_target *target, list_take_fn *take, void *arg)
{
    struct text_buffer body = {0};
    char after[ADDR_TEXT_MAX] = "";
    int status;

    do {
        struct admin_target page = *target;

        admin_target_text(&page, "after", after[0] != '\0' ? after : NULL);
        admin_target_flag(&page, "local", r->is_local); /* without a leader, each page would wait for one */
        status = fetch_page(r, &page, &body);
        if (status == 0 && !take_page(r, bytes_of(body.data, body.len), after, take, arg))
            status = tool_complain(r->admin.tool, "the master's response is not a list of %s", r->format->array);
        table_flush(&r->table);
        if (status == 0 && ferror(stdout) != 0 && errno == EPIPE)
            status = 1; /* a reader such as head(1) has seen enough, which needs no message */
    } while (status == 0 && after[0] != '\0' && ferror(stdout) == 0);
    text_release(&body);
    return status;
}

/* ---- output ---- */

int list_reader_open(struct list_reader *r, const char *tool, const struct tool_options *o, const struct list_format *format)
{
    int status;

    *r = (struct list_reader){.format = format};
    table_begin(&r->table, stdout, format->columns, format->column_count);
    status = admin_open(&r->admin, tool, o);
    r->admin.is_quiet = true;
    return status;
}

void list_reader_print(void *arg, struct bytes entry)
{
    struct list_reader *r = arg;
    struct list_entry e;

    if (r->admin.options->json) {
        if (r->printed == 0)
            printf("{\"%s\": [", r->format->array);
        fputs(r->printed == 0 ? "\n" : ",\n", stdout);
        fwrite(entry.p, 1, entry.n, stdout);
    } else {
        list_entry_split(&e, entry);
        r->scratch.len = 0;
        r->format->print_row(&r->table, &e, &r->scratch);
    }
    r->printed++;
}

int list_reader_close(struct list_reader *r, int status)
{
    if ((table_end(&r->table) != 0 || r->scratch.failed) && status == 0)
        status = tool_complain(r->admin.tool, "%s", dfs_err_text(DFS_ENOMEM));
    if (r->admin.options->json && status == 0) {
        if (r->printed == 0)
            printf("{\"%s\": [", r->format->array);
        printf("\n], \"Complete\": %s}\n", r->warning[0] == '\0' ? "true" : "false");
    }
    fflush(stdout);
    if (r->warning[0] != '\0')
        tool_complain(r->admin.tool, "%s", r->warning);
    text_release(&r->scratch);
    admin_close(&r->admin);
    return status;
}
