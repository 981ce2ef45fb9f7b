/* Deletes a collection with all its volumes, as a job.  Runs on the leader's loop. */
#ifndef DFS_MASTER_ADMIN_COLLECTION_DELETE_H
#define DFS_MASTER_ADMIN_COLLECTION_DELETE_H

#include "master/base/job.h"
#include "master/topology/volume_layout.h"

/* The owner sets all fields. */
struct collection_deleter {
    struct loop *loop;
    struct topology *topology;
    struct raft_cluster *raft;
    struct jobs *jobs;
    struct emptied_volumes *emptied;
    struct lookups *lookups;
    struct assigner *assigner;
    struct adoption *adoption;
};

/* Returns 0 if collection_delete() would begin, or else its error.  Writes the name as text, unless it returns DFS_EINVAL. */
int collection_may_delete(struct collection_deleter *deleter, struct bytes name, char text[COLLECTION_NAME_MAX + 1]);
/* Deletes every volume of it on every server; w->fn is called when this has returned 0, never inside.  DFS_ENOTFOUND; DFS_EAGAIN:
 * not all servers have told what they have; DFS_EUNAVAILABLE: its only server is down; DFS_EBUSY, DFS_EINVAL, DFS_ENOMEM;
 * DFS_EDENIED: it holds journals. */
int collection_delete(struct collection_deleter *deleter, struct bytes name, struct job_waiter *w);

#endif
