/* NBD connections in the transmission phase: they receive requests, submit them to a disk and send the replies.
 *
 * Memory is bounded for each connection and for the gateway.  A connection at either limit is not read until requests have ended,
 * so its client waits and sees no error.  The gateway's loop only. */
#ifndef DFS_GATEWAY_NBD_CONNECTION_H
#define DFS_GATEWAY_NBD_CONNECTION_H

#include <stdint.h>
#include <sys/queue.h>

#include "gateway/buffer_pool.h"
#include "gateway/nbd/exports.h"
#include "gateway/nbd/nbd_metrics.h"
#include "gateway/nbd/protocol.h"
#include "net/sys/sock.h"

/* All connections of a gateway. */
struct connections {
    struct loop *loop;
    struct nbd_metrics *metrics;
    uint64_t shared_bytes; /* of the connections that hold more than each is guaranteed */
    uint64_t buffer_limit_bytes;
    struct buffer_pool pool;
    LIST_HEAD(, connection) all;
    TAILQ_HEAD(, connection) waiting; /* for the gateway's memory, in the order of their turns */
    struct connection *promoted;      /* one of them that is not proven, but keeps its turn; or NULL */
};

/* buffer_limit_bytes: at least NBD_PAYLOAD_MAX. */
void connections_init(struct connections *set, struct loop *loop, struct nbd_metrics *metrics, uint64_t buffer_limit_bytes);
/* No connection may be left. */
void connections_release(struct connections *set);

/* Takes the socket of a finished handshake, and shares its export, and the base of its dirty bitmap if the session has one. client:
 * a name for the log; copied.  DFS_ENOMEM, and then the socket is untouched. */
int connection_start(struct connections *set, struct sock *sock, const char *client, const struct nbd_session *session,
                     const struct export_user *export, const struct export_user *base);

/* Each connection completes the requests that it has submitted, sends their replies and closes. */
void connections_stop(struct connections *set);
/* Closes all sockets at once.  A connection is freed when its disk has ended its requests. */
void connections_abort(struct connections *set);

#endif
