/* Keeps a relay connected to one of its gateways.  It names the client, so that the masters attach the disk to that, and it never
 * gives up by itself.
 *
 * It leaves a gateway that does not greet a second connection, does not complete its oldest request, or is excluded.  It then
 * avoids that one for as long as another is likely to serve the disk.  The relay's loop only; no callback runs inside a call of the
 * owner. */
#ifndef DFS_CLI_NBD_ATTACH_UPLINK_H
#define DFS_CLI_NBD_ATTACH_UPLINK_H

#include "cli/nbd/attach/dial.h"
#include "cli/nbd/attach/disk_relay.h"
#include "net/sys/log.h"
#include "net/sys/work.h"

struct uplink {
    /* Set by the owner; the rest starts zeroed.  The pointers outlive the uplink. */
    struct loop *loop;
    struct work_pool *pool;
    struct disk_relay *relay;
    struct dial_settings settings;
    struct dial_plan *plan; /* taken */
    const char *disk;
    uint64_t id; /* of the client to which the disk is attached; 0 until the first connection, if it is not */
    void (*connected)(struct uplink *u, const struct nbd_session *session);
    /* Every gateway has been tried once more.  `error` is the most telling failure.  is_final: there is no such disk. */
    void (*failed)(struct uplink *u, const char *error, bool is_final);
    /* The attachment has ended, and the uplink has stopped. */
    void (*detached)(struct uplink *u, const char *error);

    /* private */
    struct dial dial, probe;
    struct loop_timer next, watch;
    uint32_t target, failures; /* the latter in this round */
    bool is_connected, is_ending, is_refreshing;
    bool avoids_failed; /* gateways, in this round */
    uint64_t dialled_ms, probed_ms, refreshed_ms;
    uint64_t last_connection;
    enum dial_result best_result;
    char best_error[DIAL_ERROR_MAX];
    struct log_gate gate;
    struct work refresh;
    struct dial_plan *next_plan;
};

/* Begins to dial, as a reconnect if `id` is set. */
void uplink_start(struct uplink *u);
/* Ends the attachment, and calls detached() once a gateway has confirmed that.  The relay must be idle, and have no client. */
void uplink_end(struct uplink *u);
/* No callback follows.  It may be repeated. */
void uplink_stop(struct uplink *u);
/* Dials again after a stop, first at this target of the plan.  uplink_target() is the one that was used last. */
void uplink_resume(struct uplink *u, uint32_t target);
uint32_t uplink_target(const struct uplink *u);
/* After uplink_stop(), and after the pool's work has ended. */
void uplink_release(struct uplink *u);

#endif
