/* A heartbeat stream to one address: resolves the name, dials, waits for the first response, and logs why the stream broke.
 * heartbeat.c, its only user, decides when to dial and what to send. Control loop. */
#ifndef DFS_VOLUME_HEARTBEAT_MASTER_LINK_H
#define DFS_VOLUME_HEARTBEAT_MASTER_LINK_H

#include <stdint.h>

#include "net/grpc/grpc.h"
#include "net/keyring.h"
#include "net/pb/master.pb-c.h"
#include "net/sys/log.h"
#include "net/sys/work.h"

#define MASTER_LINK_REJECTION_MAX 600

struct master_link;

/* These are never called synchronously from a function of this header. */
struct master_link_ops {
    /* Called once `resolved` is known. If it returns false, the address is not dialled, and on_down follows. */
    bool (*may_dial)(struct master_link *l);
    /* The first heartbeat is due, also on a stream that replaces the previous one after a change of the cluster key. */
    void (*on_up)(struct master_link *l);
    void (*on_response)(struct master_link *l, const MasterPb__HeartbeatResponse *m);
    /* The stream has ended or could not be opened, and the reason has been logged. rejected: the master rejects this server. */
    void (*on_down)(struct master_link *l, bool rejected);
};

enum master_link_state { LINK_IDLE, LINK_WAITING, LINK_RESOLVING, LINK_DIALLING, LINK_UP };

/* Embedded. */
struct master_link {
    struct addr addr;     /* may be changed while it is idle */
    struct addr resolved; /* numeric, from LINK_DIALLING on */
    enum master_link_state state;
    struct grpc_channel *channel; /* from the last dial, and shared with other calls; may be NULL */
    struct grpc_call *call;

    /* private */
    const struct master_link_ops *ops;
    struct work_pool *pool;
    struct loop_timer timer, key_timer;
    uint32_t response_ms;
    struct work work;
    bool has_key;                 /* when the stream began */
    char key_id[KEYRING_ID_TEXT]; /* of that key */
    bool working;
    struct addr looked_up; /* belongs to the worker, as does resolve_rc */
    int resolve_rc;
    struct log_gate down_gate;
    char rejection[MASTER_LINK_REJECTION_MAX];
};

/* Zeroed memory becomes an idle link.  Names are looked up in the pool. */
void master_link_init(struct master_link *l, struct loop *loop, struct work_pool *pool, const struct master_link_ops *ops);
/* Dials an idle link after delay_ms.  It goes down when the master has not responded within response_ms. */
void master_link_dial(struct master_link *l, uint32_t delay_ms, uint32_t response_ms);
/* Resolves the name of a connected link again, and ends the stream (with on_down) if its addresses have changed. */
void master_link_check_address(struct master_link *l);
/* Makes it idle, without on_down.  What was sent still arrives. */
void master_link_hang_up(struct master_link *l);
/* After the loop and the pool have ended.  Other calls on its channel are cancelled. */
void master_link_release(struct master_link *l);

#endif
