/* A heartbeat stream to one address: looking its name up, dialling, waiting for the first answer, saying why it broke.  When it is
 * dialled and what is sent is the matter of heartbeat.c, which alone uses it.  Control loop. */
#ifndef DFS_VOLUME_HEARTBEAT_MASTER_LINK_H
#define DFS_VOLUME_HEARTBEAT_MASTER_LINK_H

#include <stdbool.h>
#include <stdint.h>

#include "net/grpc/grpc.h"
#include "net/pb/master.pb-c.h"
#include "net/sys/log.h"
#include "net/sys/work.h"

#define MASTER_LINK_REJECTION_MAX 600

struct master_link;

/* None is called inside a function of this header. */
struct master_link_ops {
    /* `resolved` is known.  False: it is not dialled, and on_down follows. */
    bool (*may_dial)(struct master_link *l);
    /* The first beat is due. */
    void (*on_up)(struct master_link *l);
    void (*on_response)(struct master_link *l, const MasterPb__HeartbeatResponse *m);
    /* The stream has ended, or there was none; why has been logged.  refused: the master does not take this server. */
    void (*on_down)(struct master_link *l, bool rejected);
};

enum master_link_state { LINK_IDLE, LINK_WAITING, LINK_RESOLVING, LINK_DIALLING, LINK_UP };

/* Embedded. */
struct master_link {
    struct addr addr;     /* may be changed while it is idle */
    struct addr resolved; /* in numbers, from LINK_DIALLING on */
    enum master_link_state state;
    struct grpc_channel *channel; /* of the last dial, for other calls too; may be NULL */
    struct grpc_call *call;

    /* private */
    const struct master_link_ops *ops;
    struct work_pool *pool;
    struct loop_timer timer;
    uint32_t response_ms;
    struct work work;
    bool working;
    struct addr looked_up; /* the worker's, with resolve_rc */
    int resolve_rc;
    struct log_gate down_gate;
    char rejection[MASTER_LINK_REJECTION_MAX];
};

/* Zeroed memory becomes an idle link.  Names are looked up in the pool. */
void master_link_init(struct master_link *l, struct loop *loop, struct work_pool *pool, const struct master_link_ops *ops);
/* Dials an idle link after delay_ms.  It goes down when the master has not answered within response_ms. */
void master_link_dial(struct master_link *l, uint32_t delay_ms, uint32_t response_ms);
/* For a link that is up: looks its name up again, and ends the stream (with on_down) if the name has other addresses now. */
void master_link_check_address(struct master_link *l);
/* Makes it idle, without on_down.  What was sent still arrives. */
void master_link_hang_up(struct master_link *l);
/* After the loop and the pool have ended.  Other calls on its channel are cancelled. */
void master_link_release(struct master_link *l);

#endif
