/* Waits for the directories of a master and of gateways that were missing at the start, while the volume server serves the disks
 * that it has.  Main thread; the search has a thread of its own. */
#ifndef DFS_CLI_DAEMON_STATE_WATCH_H
#define DFS_CLI_DAEMON_STATE_WATCH_H

#include "cli/daemon/found_dirs.h"
#include "net/sys/loop.h"

struct state_watch;

/* Called once, when `later` has all directories that were awaited.  `later` is borrowed for the call. */
typedef void state_watch_fn(const struct found_dirs *later, void *arg);

/* Sets *out to NULL if nothing is awaited.  The arguments are borrowed until state_watch_free().  DFS_ENOMEM, DFS_ENOTHREAD. */
int state_watch_new(struct loop *loop, const struct config *listed, const struct found_dirs *at_start, state_watch_fn *on_return,
                    void *arg, struct state_watch **out);
/* After the loop has ended, and before it is freed.  Blocks.  NULL is allowed. */
void state_watch_free(struct state_watch *w);

#endif
