/* The volume server's web page: its findings, data directories, charts and volumes. */
#ifndef DFS_VOLUME_HEALTH_PAGE_H
#define DFS_VOLUME_HEALTH_PAGE_H

#include "net/page/frame.h"

struct health_sources;

/* What its history keeps; the argument is the `struct health_sources`. */
extern const struct timeline_spec volume_page_history;

/* Appends the page that the query asks for.  Not on a loop: it looks at every volume.  DFS_ENOMEM. */
int volume_page_write(const struct health_sources *s, struct bytes query, struct text_buffer *out);

#endif
