/* Spreads the allowlist that the masters have chosen (master/raft/allowlist_vote.h): the leader stores it in the Raft log, and
 * tells the volume servers in its responses to their heartbeats.
 *
 * Each master also collects the addresses of the members that the list lacks.  A member with an enforced key needs no entry, and
 * its address would admit the other users of its machine, so it counts only if the list admits the private networks anyway.
 * Runs on the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_ALLOWLIST_SPREAD_H
#define DFS_MASTER_HEARTBEAT_ALLOWLIST_SPREAD_H

#include "net/text/text_buffer.h"

struct heartbeats;

/* Further members need entries in the list.  The limit keeps the responses small. */
#define ALLOWLIST_MEMBERS_MAX 1024u

struct allowlist_texts {
    struct text_buffer list, members;
    struct text_buffer for_keyless; /* all members, for a server that cannot check their key */
};

/* Begins zeroed. */
struct allowlist_spread {
    struct allowlist_texts texts; /* what the servers are told */
    bool is_shared;               /* they are told at all */
    uint32_t server_changes;      /* the owner counts the servers that come up or go down */
    uint32_t digest;              /* changes with the texts and is_shared */

    /* private */
    uint32_t inputs; /* a digest of what the texts were made from */
    char *proposed;  /* the list whose entry is in flight, or NULL */
};

/* Call it before responses are sent, and with each sweep. */
void allowlist_spread_update(struct heartbeats *heartbeats);
/* After raft_cluster_stop(). */
void allowlist_spread_release(struct allowlist_spread *s);

#endif
