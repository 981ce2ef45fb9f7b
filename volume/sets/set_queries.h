/* Queries masters and peers for replica sets (GetSets), on behalf of requests that wait. Internal to volume/sets; control loop. */
#ifndef DFS_VOLUME_SETS_SET_QUERIES_H
#define DFS_VOLUME_SETS_SET_QUERIES_H

#include "volume/sets/set_updates.h"

#define GET_SETS_PATH "/dfs_pb.Sets/GetSets"
#define GET_SETS_MAX 1024u /* volumes in one call */

/* Begins zeroed; all private. */
struct set_queries {
    struct set_updates *set_updates;
    struct loop *loop;
    volume_lookup_channel_fn *master;
    void *master_arg;
    struct set_wait *awaiting;
    struct poll *polls;
    struct loop_timer timer, refresh;
    bool stopped;
};

/* Call it before the loop runs. `master` supplies the channels to the masters. */
void set_queries_init(struct set_queries *q, struct set_updates *set_updates, struct loop *control,
                      volume_lookup_channel_fn *master, void *arg);
void set_queries_start(struct set_queries *q);
/* Ends all waits.  After the loop has ended. */
void set_queries_stop(struct set_queries *q);

/* As sets_await() and sets_confirm(). */
void set_queries_await(struct set_queries *q, struct set_wait *w);
void set_queries_confirm(struct set_queries *q, struct set_wait *w);
/* Call it when a view has changed. */
void set_queries_wake(struct set_queries *q);

#endif
