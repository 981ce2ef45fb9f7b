/* Starts the guard of a daemon's wall clock (net/clock/cluster_clock.h).  For a master, it also keeps the guard's checkpoint in
 * the file `raft/clock` of the master's directory.  Main thread. */
#ifndef DFS_CLI_DAEMON_CLOCK_KEEPER_H
#define DFS_CLI_DAEMON_CLOCK_KEEPER_H

struct clock_keeper;
struct loop;
struct master_options;

/* Call before any server is created.  The process follows the masters.  DFS_ENOMEM. */
int clock_keeper_new(struct loop *loop, struct clock_keeper **out);
/* Call before the process's master is created.  The checkpoint is written while the loop runs.  DFS_ENOTHREAD, DFS_ENOMEM. */
int clock_keeper_add_master(struct clock_keeper *k, const struct master_options *master);
/* Blocks, for a second at most, until the cluster's time is known, because a volume that is opened under a wrong clock takes a
 * wrong watermark.  A process without a master asks `masters`, which must outlive k.  Call it once.  DFS_ENOTHREAD. */
int clock_keeper_await_time(struct clock_keeper *k, const char *masters);
/* After the loop has ended.  Accepts NULL. */
void clock_keeper_free(struct clock_keeper *k);

#endif
