/* The Unix socket of `dfs nbd attach -socket`.  It negotiates with NBD clients, and gives one at a time to the relay.  The export
 * has the disk's name, and is also the default one.  The relay's loop only. */
#ifndef DFS_CLI_NBD_ATTACH_LOCAL_SERVER_H
#define DFS_CLI_NBD_ATTACH_LOCAL_SERVER_H

#include <sys/queue.h>

#include "cli/nbd/attach/disk_relay.h"

struct local_server {
    /* Set by the owner; the rest starts zeroed.  The pointers outlive the server. */
    struct loop *loop;
    struct disk_relay *relay;
    const char *path, *disk;
    uint64_t size_bytes; /* the owner keeps these two up to date */
    bool read_only;
    /* Gives the socket to the relay, which has no client. */
    void (*admit)(struct local_server *s, struct sock *sock);

    /* private */
    struct listener *listener;
    LIST_HEAD(, local_handshake) handshakes;
    uint32_t handshake_count;
};

/* Returns 0, or an errno. */
int local_server_listen(struct local_server *s);
/* Closes the handshakes, and removes the socket.  It may be repeated, and accepts a server that has never listened. */
void local_server_close(struct local_server *s);

#endif
