/* One encrypted connection to or from another master (seal.h).  Runs on the loop that created it. */
#ifndef DFS_MASTER_RAFT_LINK_H
#define DFS_MASTER_RAFT_LINK_H

#include "needle/bytes.h"

/* Limits the handshake, the silence on an accepted link, and the wait for TCP acknowledgements on a dialled one. */
#define LINK_TIMEOUT_MS 2000u
/* Frames are dropped while more than this waits to be sent. */
#define LINK_UNSENT_MAX (4u << 20)

struct link;
struct loop;

/* Never called from inside a function of this header.  A callback must not free the link that it is called for. */
struct link_ops {
    /* Accepted links.  The frame is borrowed for the call.  False ends the link with DFS_EPROTO. */
    bool (*on_frame)(void *arg, struct link *l, struct bytes frame);
    /* The link is freed afterwards.  DFS_EUNAVAILABLE: connection refused; DFS_EDENIED: a different key; DFS_EPROTO: the other
     * end is not a master; DFS_ETIMEOUT; DFS_ECLOSED; DFS_ENOMEM. */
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
