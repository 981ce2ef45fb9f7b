/* NBD connections in the transmission phase: they receive requests, submit them to a disk and send the replies.
 *
 * Memory is bounded for each connection and for the gateway.  A connection at either limit is not read until requests have ended,
 * so its client waits and sees no error.  A connection stays on the loop of its export. */
#ifndef DFS_GATEWAY_NBD_CONNECTION_H
#define DFS_GATEWAY_NBD_CONNECTION_H

#include <stdint.h>
#include <sys/queue.h>

#include "gateway/nbd/exports.h"
#include "gateway/nbd/nbd_metrics.h"
#include "gateway/nbd/payload_budget.h"
#include "gateway/nbd/protocol.h"
#include "net/sys/sock.h"

/* All connections of one loop. */
struct connections {
    struct loop *loop;
    struct nbd_metrics *metrics;
    struct payload_budget *budget;
    struct payload_member member;
    LIST_HEAD(, connection) all;
};

/* The arguments outlive the set, which needs no release.  Before the loops run. */
void connections_init(struct connections *set, struct loop *loop, struct nbd_metrics *metrics, struct payload_budget *budget);

/* Takes the socket of a finished handshake, and shares its export, and the base of its dirty bitmap if the session has one. client:
 * a name for the log; copied.  The connection takes over the handshake's place in metrics->connections, so that the first loop
 * never finds it counted twice.  DFS_ENOMEM, and then the socket is untouched. */
int connection_start(struct connections *set, struct sock *sock, const char *client, const struct nbd_session *session,
                     const struct export_user *export, const struct export_user *base);

/* Closes the connections whose keys are no longer in the key table. */
void connections_check_keys(struct connections *set);
/* Each connection completes the requests that it has submitted, sends their replies and closes. */
void connections_stop(struct connections *set);
/* Closes all sockets at once.  A connection is freed when its disk has ended its requests. */
void connections_abort(struct connections *set);

#endif
