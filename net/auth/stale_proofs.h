/* A server whose proofs of the cluster key are rejected for their time cannot report its clock in any other way.  Any thread. */
#ifndef DFS_NET_AUTH_STALE_PROOFS_H
#define DFS_NET_AUTH_STALE_PROOFS_H

#include "net/auth/proof.h"

/* Enters the clock of a proof for which proof_check() has returned PROOF_STALE in net/wrong_clocks.h. */
void stale_proofs_note(const char *host, struct bytes shown);

#endif
