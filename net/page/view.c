/* Parses the page's query string, and repeats it in links and forms. */
#include "net/page/view.h"

#include <stdio.h>

#include "net/http/http_util.h"
#include "net/page/html.h"
#include "net/text/ascii.h"

const char *view_name(unsigned choice)
{
    static const char *const names[VIEW_CHOICES] = {
        "placeFind",     "placeSort",      "placeRows",      "find",           "sort",          "rows",       "diskFind",
        "diskSort",      "diskRows",       "partitionFind",  "partitionSort",  "partitionRows", "fsFind",     "fsSort",
        "fsRows",        "collectionFind", "collectionSort", "collectionRows", "bucketFind",    "bucketSort", "bucketRows",
        "subvolumeFind", "subvolumeSort",  "subvolumeRows",  "dirFind",        "dirSort",       "dirRows",    "tenantFind",
        "tenantSort",    "tenantRows",     "span"};

    return names[choice];
}

void view_parse(struct view *v, struct bytes query)
{
    struct http_params params;
    int rc;

    memset(v, 0, sizeof *v);
    http_params_init(&params);
    rc = http_params_parse(&params, query);
    for (unsigned i = 0; rc == 0 && i < VIEW_CHOICES; i++) {
        struct bytes given = http_params_get(&params, view_name(i));

        if (given.n > 0)
            snprintf(v->value[i], VIEW_VALUE_MAX, "%.*s", (int)given.n, given.p);
    }
    http_params_release(&params);
}

void view_link(const struct view *v, unsigned choice, const char *value, const char *section, struct text_buffer *out)
{
    const char *joint = "";

    text_printf(out, "<a href='?");
    for (unsigned i = 0; i < VIEW_CHOICES; i++) {
        const char *c = i == choice ? value : v->value[i];

        if (*c == '\0')
            continue;
        text_printf(out, "%s%s=", joint, view_name(i));
        for (; *c != '\0'; c++)
            text_printf(out, ascii_is_alnum(*c) || *c == '-' ? "%c" : "%%%02X", (unsigned char)*c);
        joint = "&amp;";
    }
    text_printf(out, "#%s'>", section);
}

void view_fields(const struct view *v, unsigned but, struct text_buffer *out)
{
    for (unsigned i = 0; i < VIEW_CHOICES; i++) {
        if (i == but || v->value[i][0] == '\0')
            continue;
        text_printf(out, "<input type='hidden' name='%s'", view_name(i));
        html_text(out, " value='", v->value[i], "'>");
    }
}
