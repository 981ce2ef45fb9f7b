/* Keeps callers without the key from the slots that are kept for the gateways (net/cluster/gateway_slots.h).  A call claims a slot
 * for as long as it runs, so that parallel calls cannot all take the last one.  Any thread that may wait. */
#ifndef DFS_VOLUME_BASE_KEYLESS_SLOTS_H
#define DFS_VOLUME_BASE_KEYLESS_SLOTS_H

#include <sys/queue.h>

#include "volume/base/rpc.h"

/* The caller zeroes it, and sets the first two fields. */
struct slot_claim {
    uint32_t volume_id;
    bool is_mount; /* of files that are here already */
    bool is_held;
    LIST_ENTRY(slot_claim) entry;
};

/* Succeeds if the caller has the key, the volume is here already, or a slot is free for blobs.  A mount also succeeds if it only
 * undoes an unmount, so that the server has no more volumes of blobs than before.  May be repeated to check again.  DFS_ENOSPC. */
int keyless_slot_claim(struct rpc *c, struct store *store, struct slot_claim *claim);
/* Once the volume is mounted, or the call has failed.  The claim need not be held. */
void keyless_slot_release(struct slot_claim *claim);
/* Before a volume is unmounted. */
void keyless_slot_note_unmount(struct store *store);

#endif
