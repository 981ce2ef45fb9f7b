/* Shows docs/symptoms.md as a web page, so that it is at hand where the status is, and needs no other server.  Any thread. */
#ifndef DFS_NET_PAGE_SYMPTOMS_H
#define DFS_NET_PAGE_SYMPTOMS_H

#include "net/text/text_buffer.h"

/* Appends the content of the page's <main>. */
void symptoms_write(struct text_buffer *out);

#endif
