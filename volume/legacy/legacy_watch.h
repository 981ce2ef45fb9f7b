/* Decides when the sets with a foreign member are compared, and does it on one thread: when a set has changed, when a member
 * answers again, and now and then. */
#ifndef DFS_VOLUME_LEGACY_LEGACY_WATCH_H
#define DFS_VOLUME_LEGACY_LEGACY_WATCH_H

struct legacy_watch;
struct volume_server;

/* When the server runs.  DFS_ENOMEM, DFS_ENOTHREAD. */
int legacy_watch_new(struct volume_server *s, struct legacy_watch **out);
/* After the server's caller and budget were stopped.  Blocks.  NULL is allowed. */
void legacy_watch_free(struct legacy_watch *w);

#endif
