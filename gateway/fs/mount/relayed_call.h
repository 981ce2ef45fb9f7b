/* A read or write that a mount with a key sends to a gateway, in place of a request to a volume server.  Private to this directory;
 * the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_RELAYED_CALL_H
#define DFS_GATEWAY_FS_MOUNT_RELAYED_CALL_H

#include "gateway/fs/mount/routes.h"
#include "gateway/fs/mount/state.h"

/* Its owner zeroes it once. */
struct relayed_call {
    struct partition_call call;
    /* The owner may set it.  As verify() and is_verified of struct relay_call. */
    bool (*verify)(struct relayed_call *c, struct bytes response);
    bool is_verified;

    /* private */
    char head[FS_TASK_HEAD_BYTES];
    struct mount *mount;
    void (*done)(struct partition_call *call, int rc, struct bytes response);
    struct bytes request, data;
    uint64_t ticket;
    uint32_t length;
    bool is_reserving;
    char reservation[FS_TASK_HEAD_BYTES];
    uint32_t volume_id; /* 0 for a write */
    struct route_wait wait;
    struct relay_call attempt;
    uint32_t failures; /* of relays */
    uint32_t pauses;   /* because they lacked memory */
    struct loop_timer timer;
};

/* `data` is borrowed until done(), which is called once, and never inside the start.  An outage is waited out, and so is
 * the limit of the subvolume. */
void relayed_call_start(struct mount *m, struct relayed_call *c, const Fs__Task *task, struct bytes data,
                        void (*done)(struct partition_call *call, int rc, struct bytes response));
/* Ends it without done().  Does nothing if it is not running. */
void relayed_call_cancel(struct relayed_call *c);

#endif
