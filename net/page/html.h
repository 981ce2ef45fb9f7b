/* HTML fragments that the sections of a page share.  Any thread. */
#ifndef DFS_NET_PAGE_HTML_H
#define DFS_NET_PAGE_HTML_H

#include "net/health/findings.h"
#include "net/text/text_buffer.h"

/* Appends any bytes, escaped for an element or a quoted attribute.  Everything that is not a literal goes through here. */
void html_bytes(struct text_buffer *out, struct bytes text);
/* As html_bytes(), for an element only; prevents line breaks inside an option such as -master.recover. */
void html_prose(struct text_buffer *out, struct bytes text);
/* html_bytes() between two pieces of markup. */
void html_text(struct text_buffer *out, const char *before, const char *text, const char *after);
/* "host:port", as a link to the page of that server. */
void html_server(struct text_buffer *out, const char *url);
/* The `say` callback of a reporter: appends a paragraph to a struct text_buffer. */
void say_in_html(void *text_buffer, const char *text);
/* The class that gives a severity its colour and its sign.  Static. */
const char *html_class(enum severity severity);
/* The share that is not free, 0 to 100; and that share as a bar. */
uint64_t percent_used(uint64_t free_bytes, uint64_t total_bytes);
void html_bar(struct text_buffer *out, uint64_t percent);

#endif
