/* The log and the sequencer of a master without peers, on a loop that the test's own thread runs while it waits. */
#ifndef DFS_TESTS_SUPPORT_LONE_MASTER_H
#define DFS_TESTS_SUPPORT_LONE_MASTER_H

#include "master/base/sequencer.h"
#include "net/sys/loop.h"

struct lone_master {
    char *dir; /* set by the test */
    struct loop *loop;
    struct raft_cluster *group;
    struct sequencer *seq;
};

/* As raft_cluster_open(); after a failure it is closed.  Its first write may still be under way. */
int lone_master_open(struct lone_master *m);
/* As a process ends that is killed: nothing is written on the way out. */
void lone_master_close(struct lone_master *m);

/* Each waits as the master would, and returns how that has ended. */
int lone_master_written(struct lone_master *m);
int lone_master_keys(struct lone_master *m, uint64_t count, uint64_t *first);
/* *id is 0 when they are used up. */
int lone_master_volume_id(struct lone_master *m, uint32_t *id);

#endif
