/* What the reader of a page has chosen.  All of it stands in the address, so it needs no script and can be passed on.  Pure; any
 * thread. */
#ifndef DFS_NET_PAGE_VIEW_H
#define DFS_NET_PAGE_VIEW_H

#include "net/text/text_buffer.h"

#define VIEW_VALUE_MAX 256u

/* Each of the two tables has three choices in a row.  Places are servers on a master, and folders on a volume server. */
enum { VIEW_FIND, VIEW_SORT, VIEW_ROWS, VIEW_OF_TABLE };
enum { VIEW_LOCATIONS, VIEW_VOLUMES = VIEW_LOCATIONS + VIEW_OF_TABLE, VIEW_SPAN = VIEW_VOLUMES + VIEW_OF_TABLE, VIEW_CHOICES };

struct view {
    char value[VIEW_CHOICES][VIEW_VALUE_MAX]; /* as given, cut to fit; one that makes no sense counts as "" */
};

/* From a query string; a broken one chooses nothing. */
void view_parse(struct view *v, struct bytes query);
/* The name of a choice in a query.  Static. */
const char *view_name(unsigned choice);
/* Opens a link to this view with one choice changed, at the section with that id. */
void view_link(const struct view *v, unsigned choice, const char *value, const char *section, struct text_buffer *out);
/* Hidden fields that carry all other choices through a form. */
void view_fields(const struct view *v, unsigned but, struct text_buffer *out);

#endif
