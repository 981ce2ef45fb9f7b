/* Decides when the sets with a foreign member are compared, and does it on one thread: when a set has changed, when a member
 * answers again, and now and then. */
#ifndef DFS_VOLUME_LEGACY_FOREIGN_WATCH_H
#define DFS_VOLUME_LEGACY_FOREIGN_WATCH_H

struct foreign_watch;
struct volume_server;

/* When the server runs.  DFS_ENOMEM, DFS_ENOTHREAD. */
int foreign_watch_new(struct volume_server *s, struct foreign_watch **out);
/* After the server's caller and budget were stopped.  Blocks.  NULL is allowed. */
void foreign_watch_free(struct foreign_watch *w);

#endif
