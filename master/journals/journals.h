/* What the files of this directory share: the leases, the calls that wait, and the roots that were read.  Belongs to the master's
 * loop. */
#ifndef DFS_MASTER_JOURNALS_JOURNALS_H
#define DFS_MASTER_JOURNALS_JOURNALS_H

#include "master/base/master_node.h"
#include "master/journals/calls.h"
#include "master/journals/registry.h"

/* The owner sets the first group of fields, and zeroes the rest. */
struct journals {
    struct loop *loop;
    struct http_client *client;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct sequencer *sequencer;
    struct controller *controller;
    struct lookups *lookups;
    struct policies *policies;
    void (*on_rebuild)(void *arg); /* a rebuild of the registers has begun or ended */
    void (*on_names)(void *arg);   /* the log may have new names for the collections of journals */
    void *arg;

    struct journal_registry registry;
    struct journal_calls calls;
    struct root_watch *roots;
};

#endif
