/* Turns volumes that SeaweedFS has erasure-coded into ordinary ones (DESIGN.md).  Runs on the master's loop. */
#ifndef DFS_MASTER_ADOPTION_ADOPTION_H
#define DFS_MASTER_ADOPTION_ADOPTION_H

#include "net/cluster/id_table.h"
#include "net/health/findings.h"

struct data_node;

/* The owner sets the first group of fields, and zeroes the rest. */
struct adoption {
    struct loop *loop;
    const struct master_node *self;
    struct topology *topology;
    struct raft_cluster *raft;
    struct locations *locations;
    struct controller *controller;
    struct lookups *lookups;
    struct repair *repair;

    struct id_table tasks; /* of struct adoption_task */
    bool is_due;           /* something is under way, or a server's shards have changed */
    uint64_t leader_epoch; /* of the tasks */
    uint32_t decoding;     /* calls in flight that read a whole volume */
};

/* Takes the next steps.  Call it about every MASTER_SWEEP_MS, on any master. */
void adoption_sweep(struct adoption *a);
/* After all calls and proposals have ended. */
void adoption_release(struct adoption *a);

struct adoption_request {
    const char *collection;  /* as text */
    const char *replication; /* valid, or "" */
    bool apply;              /* else it is a dry run */
};
struct adoption_progress {
    uint32_t volumes; /* that still have shards on a server that is up, or have not been adopted */
    uint32_t blocked; /* of those: they need an operator */
};
/* Starts the adoption of the collection's volumes, unless it is running, and says in sentences how far it is.  Only on the leader,
 * and with `apply` only while controller_is_active().  DFS_ENOMEM. */
int adoption_request(struct adoption *adoption, const struct adoption_request *q, struct reporter *story,
                     struct adoption_progress *out);
/* The collection is being deleted, and this server cannot be told.  It loses its shards of that
 * collection when it returns. */
void adoption_drop_collection(struct adoption *adoption, const struct data_node *n, const char *collection);

#endif
