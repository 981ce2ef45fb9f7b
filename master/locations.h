/* The numbers of data directories in the Raft log (PLACE), by which plans and replica sets name them.
 *
 * The leader enters a directory when it first sees it, or sees it at another server.  A server that names no directories is one
 * place, known by its address.  Runs on the master's loop; only for a master that leads. */
#ifndef DFS_MASTER_LOCATIONS_H
#define DFS_MASTER_LOCATIONS_H

#include <stdbool.h>
#include <stdint.h>

#include "master/raft/raft_cluster.h"
#include "master/topology/topology.h"

/* locations_sweep() proposes no more while so many are on their way: ids must not wait behind a whole fleet. */
#define LOCATIONS_PROPOSED_MAX 512u

/* Zeroed but for the first two, it is ready. */
struct locations {
    struct raft_cluster *raft;
    struct topology *topology;
    /* private */
    struct known_location **buckets; /* what is agreed on or proposed; NULL until it is needed */
    uint32_t count, proposed;
};

/* Frees its memory; the log is read again when it is next needed.  Call it when another master may have written there. */
void locations_clear(struct locations *p);
/* The number of the first directory of a server that is up.  What is new of its directories is proposed first, so an entry that is
 * proposed next may name it.  0: the log has no room for it, or there is no memory. */
uint32_t locations_enter(struct locations *p, struct data_node *n);
/* Enters a directory that only a replica set has told of, unless it has a number. */
void locations_enter_absent(struct locations *p, const char *uuid, const char *server);
/* The number of a directory (with uuid "": of the server), once it is agreed on; else 0. */
uint32_t locations_find(struct locations *p, const char *uuid, const char *server);
/* Enters the directories of servers that have come; call it each MASTER_SWEEP_MS or so. */
void locations_sweep(struct locations *p);
/* The server that has the directory now, or else the one at its last address; NULL when neither is up. */
struct data_node *locations_server(const struct locations *p, uint32_t number);

/* While the log has no replica sets, these are all that it knows of a loss.  Lost: its server is up without it, and nobody has
 * given it up. */
bool locations_is_lost(const struct locations *p, const struct fsm_location *location);
/* Proposes to give up all of those, until they come back; returns how many. */
uint32_t locations_give_up_lost(struct locations *p);

#endif
