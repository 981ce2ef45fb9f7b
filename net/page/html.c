#include "net/page/html.h"

#include <inttypes.h>
#include <string.h>

void html_bytes(struct metric_text *out, struct bytes text)
{
    for (size_t at = 0; at < text.n; at++) {
        size_t from = at;

        while (at < text.n && strchr("<>&\"'", text.p[at]) == NULL)
            at++;
        metric_text_printf(out, "%.*s", (int)(at - from), text.p + from);
        if (at < text.n)
            metric_text_printf(out, "&#%d;", text.p[at]);
    }
}

void html_text(struct metric_text *out, const char *before, const char *text, const char *after)
{
    metric_text_printf(out, "%s", before);
    html_bytes(out, bytes_str(text));
    metric_text_printf(out, "%s", after);
}

void html_server(struct metric_text *out, const char *url)
{
    html_text(out, "<a href='//", url, "/ui/index.html'>");
    html_text(out, "", url, "</a>");
}

void say_in_html(void *metric_text, const char *text)
{
    html_text(metric_text, "<p>", text, "</p>");
}

const char *html_class(enum severity severity)
{
    return severity == SEVERITY_FINE ? "fine" : severity == SEVERITY_AT_RISK ? "risk" : "grave";
}

uint64_t percent_used(uint64_t free_bytes, uint64_t total_bytes)
{
    return free_bytes < total_bytes ? (uint64_t)(100 * ((double)(total_bytes - free_bytes) / (double)total_bytes)) : 0;
}

void html_bar(struct metric_text *out, uint64_t percent)
{
    metric_text_printf(out, "<span class='bar'><span style='width:%" PRIu64 "%%'></span></span>", percent);
}
