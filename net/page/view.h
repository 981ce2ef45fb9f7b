/* The filters and sort order that the reader has chosen.  They are kept in the URL, so they need no script and can be shared.
 * Pure; any thread. */
#ifndef DFS_NET_PAGE_VIEW_H
#define DFS_NET_PAGE_VIEW_H

#include "net/text/text_buffer.h"

#define VIEW_VALUE_MAX 256u

/* Each table has three consecutive choices.  Locations are servers on a master, and directories on a volume server. */
enum { VIEW_FIND, VIEW_SORT, VIEW_ROWS, VIEW_OF_TABLE };
enum {
    VIEW_LOCATIONS,
    VIEW_VOLUMES = VIEW_LOCATIONS + VIEW_OF_TABLE,
    VIEW_VDISKS = VIEW_VOLUMES + VIEW_OF_TABLE,
    VIEW_PARTITIONS = VIEW_VDISKS + VIEW_OF_TABLE,
    VIEW_FILE_SYSTEMS = VIEW_PARTITIONS + VIEW_OF_TABLE,
    VIEW_COLLECTIONS = VIEW_FILE_SYSTEMS + VIEW_OF_TABLE,
    VIEW_BUCKETS = VIEW_COLLECTIONS + VIEW_OF_TABLE,
    VIEW_SUBVOLUMES = VIEW_BUCKETS + VIEW_OF_TABLE,
    VIEW_DISKS = VIEW_SUBVOLUMES + VIEW_OF_TABLE,
    VIEW_TENANTS = VIEW_DISKS + VIEW_OF_TABLE,
    VIEW_SPAN = VIEW_TENANTS + VIEW_OF_TABLE,
    VIEW_CHOICES,
};

struct view {
    char value[VIEW_CHOICES][VIEW_VALUE_MAX]; /* as given, truncated to fit; an invalid one counts as "" */
};

/* Parses a query string; a malformed one chooses nothing. */
void view_parse(struct view *v, struct bytes query);
/* The name of a choice in a query.  Static. */
const char *view_name(unsigned choice);
/* Opens a link to this view with one choice changed, at the section with that id. */
void view_link(const struct view *v, unsigned choice, const char *value, const char *section, struct text_buffer *out);
/* Hidden fields that carry all other choices through a form. */
void view_fields(const struct view *v, unsigned but, struct text_buffer *out);

#endif
