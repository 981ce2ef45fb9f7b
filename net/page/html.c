/* Escapes text for HTML, and writes small shared fragments. */
#include "net/page/html.h"

#include <inttypes.h>
#include <string.h>

void html_bytes(struct text_buffer *out, struct bytes text)
{
    for (size_t at = 0; at < text.n; at++) {
        size_t from = at;

        while (at < text.n && strchr("<>&\"'", text.p[at]) == NULL)
            at++;
        text_printf(out, "%.*s", (int)(at - from), text.p + from);
        if (at < text.n)
            text_printf(out, "&#%d;", text.p[at]);
    }
}

static bool is_letter(char c)
{
    return (c | 0x20) >= 'a' && (c | 0x20) <= 'z';
}

void html_prose(struct text_buffer *out, struct bytes text)
{
    size_t done = 0;

    for (size_t at = 1; at + 1 < text.n; at++) {
        if (text.p[at] != '-' || (text.p[at - 1] != ' ' && text.p[at - 1] != '(') || !is_letter(text.p[at + 1]))
            continue;
        html_bytes(out, bytes_of(text.p + done, at - done));
        for (done = at + 1; done < text.n && is_letter(text.p[done]);)
            done++;
        text_printf(out, "<span class='option'>%.*s</span>", (int)(done - at), text.p + at);
    }
    html_bytes(out, bytes_of(text.p + done, text.n - done));
}

void html_text(struct text_buffer *out, const char *before, const char *text, const char *after)
{
    text_printf(out, "%s", before);
    html_bytes(out, bytes_str(text));
    text_printf(out, "%s", after);
}

void html_server(struct text_buffer *out, const char *url)
{
    html_text(out, "<a href='//", url, "/ui/index.html'>");
    html_text(out, "", url, "</a>");
}

void say_in_html(void *text_buffer, const char *text)
{
    text_printf(text_buffer, "<p>");
    html_prose(text_buffer, bytes_str(text));
    text_printf(text_buffer, "</p>");
}

const char *html_class(enum severity severity)
{
    return severity == SEVERITY_FINE ? "fine" : severity == SEVERITY_AT_RISK ? "risk" : "grave";
}

uint64_t percent_used(uint64_t free_bytes, uint64_t total_bytes)
{
    return free_bytes < total_bytes ? (uint64_t)(100 * ((double)(total_bytes - free_bytes) / (double)total_bytes)) : 0;
}

void html_bar(struct text_buffer *out, uint64_t percent)
{
    text_printf(out, "<span class='bar'><span style='width:%" PRIu64 "%%'></span></span>", percent);
}
