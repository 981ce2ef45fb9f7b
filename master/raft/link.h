/* One sealed connection to or from another master (seal.h), on the loop that made it. */
#ifndef DFS_MASTER_RAFT_LINK_H
#define DFS_MASTER_RAFT_LINK_H

#include <stdbool.h>

#include "needle/bytes.h"

/* For the handshake; for the next bytes of an accepted link; for the acknowledgement of those that a dialled one has sent. */
#define LINK_TIMEOUT_MS 2000u
/* Frames are dropped while more than this waits to be sent. */
#define LINK_UNSENT_MAX (4u << 20)

struct link;
struct loop;

/* Never called inside a call of this header, and never to free the link that they are called for. */
struct link_ops {
    /* Accepted links.  The frame is borrowed for the call.  False ends the link with DFS_EPROTO. */
    bool (*on_frame)(void *arg, struct link *l, struct bytes frame);
    /* The link is freed after this.  DFS_EUNAVAILABLE: nobody listens there; DFS_EDENIED: another key; DFS_EPROTO: no master;
     * DFS_ETIMEOUT; DFS_ECLOSED; DFS_ENOMEM. */
    void (*on_ended)(void *arg, struct link *l, int rc);
};

/* Takes fd, which may still be connecting, and borrows key.  NULL without memory. */
struct link *link_new(struct loop *loop, int fd, bool dialled, const char *key, const struct link_ops *ops, void *arg);
/* No callback follows; NULL is fine. */
void link_free(struct link *l);

/* Whether it was dialled and its handshake is done; false for NULL. */
bool link_ready(const struct link *l);
/* Drops the frame unless the link is ready. */
void link_send(struct link *l, struct bytes frame);

#endif
