/* Renders the Markdown that this one document uses: headings, paragraphs, tables, code and links.  A link to another page of the
 * manual becomes the name of that page. */
#include "net/page/symptoms.h"

#include <string.h>

#include "net/page/html.h"
#include "net/text/ascii.h"

static const unsigned char symptoms_md[] = {
#embed "docs/symptoms.md" suffix(, 0)
};

static void write_between(const char *before, struct bytes text, const char *after, struct text_buffer *out)
{
    text_append(out, bytes_str(before));
    html_bytes(out, text);
    text_append(out, bytes_str(after));
}

static void write_prose(struct bytes text, struct text_buffer *out)
{
    struct bytes part;

    while (text.n > 0) {
        char first = text.p[0];

        text = bytes_of(text.p + 1, text.n - 1);
        if (first == '`' && bytes_split(&text, '`', &part)) {
            write_between("<code>", part, "</code>", out);
        } else if (first == '[' && bytes_split(&text, '(', &part) && part.n > 0) {
            write_between("<strong>", bytes_of(part.p, part.n - 1), "</strong>", out);
            if (bytes_split(&text, ')', &part))
                write_between(" <span class='note'>(docs/", part, ")</span>", out);
        } else {
            html_bytes(out, bytes_of(&first, 1));
        }
    }
}

static void write_element(const char *tag, struct bytes text, struct text_buffer *out)
{
    text_printf(out, "<%s>", tag);
    write_prose(text, out);
    text_printf(out, "</%s>", tag);
}

static void write_table(struct bytes lines, struct text_buffer *out)
{
    struct bytes line, cell;

    text_printf(out, "<table>");
    for (unsigned row = 0; bytes_split(&lines, '\n', &line); row++) {
        if (row == 1) /* the rule below the head */
            continue;
        text_printf(out, "<tr>");
        while (bytes_split(&line, '|', &cell))
            if (cell.n > 0)
                write_element(row == 0 ? "th" : "td", cell, out);
        text_printf(out, "</tr>\n");
    }
    text_printf(out, "</table>");
}

void symptoms_write(struct text_buffer *out)
{
    text_printf(out, "<section class='symptoms'>");
    for (const char *at = (const char *)symptoms_md; *at != '\0'; at += strspn(at, "\n")) {
        const char *end = strstr(at, "\n\n");
        struct bytes block = bytes_of(at, end != NULL ? (size_t)(end - at) : strlen(at));
        size_t level = strspn(at, "#");

        if (level > 0)
            write_element(level == 1 ? "h2" : "h3", bytes_of(at + level, block.n - level), out);
        else if (*at == '|')
            write_table(block, out);
        else
            write_element("p", block, out);
        at += block.n;
    }
    text_printf(out, "</section>");
}
