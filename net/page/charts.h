/* Draws a timeline as charts, each with its figures as text.  Any thread. */
#ifndef DFS_NET_PAGE_CHARTS_H
#define DFS_NET_PAGE_CHARTS_H

#include "net/page/timeline.h"
#include "net/page/view.h"

/* Appends the section, for the span that the view has chosen.  `hidden` has a bit for each chart that is left out. */
void charts_write(struct timeline *t, uint32_t hidden, const struct view *view, struct text_buffer *out);

#endif
