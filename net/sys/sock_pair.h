/* A connection in memory, whose two ends belong to one thread.  To its owner, each end is a struct sock without a descriptor.
 * It cannot be half closed or moved, and its owners must not give it files, which the loop would have to read. */
#ifndef DFS_NET_SYS_SOCK_PAIR_H
#define DFS_NET_SYS_SOCK_PAIR_H

#include "net/sys/sock.h"

/* Connects two socks that were initialized with SOCK_NO_DESCRIPTOR on one event base, and wait for nothing yet.  Returns false if
 * memory runs out. */
bool sock_pair_join(struct sock *a, struct sock *b);

#endif
