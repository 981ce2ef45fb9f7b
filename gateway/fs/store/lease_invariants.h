/* Checks the holder's invariants of ../LEASES.md.  The gateway's loop. */
#ifndef DFS_GATEWAY_FS_STORE_LEASE_INVARIANTS_H
#define DFS_GATEWAY_FS_STORE_LEASE_INVARIANTS_H

#include "gateway/fs/store/txn.h"

/* For a call whose result is complete, if verify_enabled is set.  It reads no row, and aborts if an invariant is broken. */
void fs_leases_verify_call(struct fs_txn *t, bool is_rejected);

#endif
