/* Finds out whether a new connection begins with a given text, without taking a byte from it.  A listener chooses a loop
 * by that.  The accept loop, unless stated otherwise. */
#ifndef DFS_NET_PEEKER_H
#define DFS_NET_PEEKER_H

#include <sys/queue.h>
#include <sys/socket.h>

#include "needle/bytes.h"
#include "net/sys/loop.h"

#define PEEKER_PREFIX_MAX 16u
#define PEEKER_WAIT_MS    1000u /* a connection that has sent too little by then does not match */

/* Its owner zeroes it, and sets the first three fields. */
struct peeker {
    struct loop *loop;
    struct bytes prefix; /* borrowed */
    /* Takes fd.  May be called inside peeker_add(). */
    void (*decided)(struct peeker *p, int fd, const struct sockaddr_storage *peer, bool matches);
    _Atomic uint32_t count; /* of the undecided connections; any thread may read it */

    /* private */
    LIST_HEAD(, peeked_socket) sockets;
};

/* Takes fd until decided().  If memory is short, the connection does not match. */
void peeker_add(struct peeker *p, int fd, const struct sockaddr_storage *peer);
/* Closes the undecided connections.  Also allowed after the loop has ended. */
void peeker_clear(struct peeker *p);

#endif
