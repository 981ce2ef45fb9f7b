/* The hosts whose heartbeats were recently rejected only for the time in their proof of the cluster key.  Such a server cannot
 * report its clock in any other way.  There is one list in a process.  Any thread. */
#ifndef DFS_NET_AUTH_STALE_PROOFS_H
#define DFS_NET_AUTH_STALE_PROOFS_H

#include "net/auth/proof.h"

#define STALE_PROOFS_MAX 8u

struct stale_proof {
    struct addr from;  /* the port means nothing */
    int64_t offset_s;  /* its clock minus ours */
    uint64_t noted_ms; /* monotonic */
};

/* Records a proof for which proof_check() has returned PROOF_STALE.  peer: "host:port".  The oldest entry makes room. */
void stale_proofs_note(const char *peer, struct proof_headers shown);
/* Copies the recent entries, and returns their number. */
uint32_t stale_proofs_list(struct stale_proof out[STALE_PROOFS_MAX]);

#endif
