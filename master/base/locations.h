/* Numbers the data directories in the Raft log (ENTRY_LOCATION).  Plans and replica sets refer to them by these numbers.
 *
 * The leader registers a directory when it first sees it, or sees it on another server.  A server that reports no directories is
 * one location, identified by its address.  Runs on the master's loop, and only on the leader. */
#ifndef DFS_MASTER_BASE_LOCATIONS_H
#define DFS_MASTER_BASE_LOCATIONS_H

#include <stdint.h>

#include "master/raft/raft_cluster.h"
#include "master/topology/topology.h"

/* locations_sweep() pauses while this many proposals are in flight, so that id allocation does not wait behind a whole fleet. */
#define LOCATIONS_PROPOSED_MAX 512u

/* To initialize it, set the first two fields and zero the rest. */
struct locations {
    struct raft_cluster *raft;
    struct topology *topology;
    /* private */
    struct known_location **buckets; /* committed or proposed; NULL until needed */
    uint32_t count, proposed;
};

/* Frees its memory; the log is read again when it is next needed.  Call it when another master may have written there. */
void locations_clear(struct locations *p);
/* The number of the first directory of a server that is up.  Its new directories are proposed first, so the next proposed entry
 * may refer to them.  Returns 0 if the log is full, or if out of memory. */
uint32_t locations_enter(struct locations *p, struct data_node *n);
/* Registers a directory that is known only from a replica set, or a placeholder, unless it has a number.  A placeholder needs the
 * use LOCATION_REPLACED, or it would count as a missing directory once its slot is reused. */
void locations_enter_absent(struct locations *p, const char *uuid, const char *server, enum location_use use);
/* The number of a directory (with uuid "": of the server) once it is committed; else 0. */
uint32_t locations_find(struct locations *p, const char *uuid, const char *server);
/* Registers the directories of new servers; call it about every MASTER_SWEEP_MS. */
void locations_sweep(struct locations *p);
/* The server that has the directory now, or else the one at its last address; NULL when neither is up. */
struct data_node *locations_server(const struct locations *p, uint32_t number);

/* Whether the location's server is up without it, and it has not been given up.  While the log has no replica sets, this is the
 * only record of a loss. */
bool locations_is_lost(const struct locations *p, const struct fsm_location *location);
/* Proposes to give up a directory of this server until it comes back, such as one that its heartbeats report as released.  False
 * if it is not lost. */
bool locations_give_up(struct locations *p, const char *uuid, const char *server);

#endif
