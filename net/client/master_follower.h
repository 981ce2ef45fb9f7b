/* Follows the masters of a cluster for a process that has no heartbeat stream to them.  A thread polls /cluster/status, keeps a
 * master_map.h, publishes it in master_lists.h, and stores it for the next start.  It polls even while the process is idle, because
 * all masters may be replaced between two requests. */
#ifndef DFS_NET_CLIENT_MASTER_FOLLOWER_H
#define DFS_NET_CLIENT_MASTER_FOLLOWER_H

struct master_follower;

/* The texts are copied. */
struct master_follower_options {
    const char *masters; /* as the operator has given them */
    const char *dir;     /* for the map's file; NULL: see address_file.h */
    const char *marker;  /* a file of `dir`; nothing is written while it is missing, as it is below an empty mount point */
};

/* If a map was stored, this blocks for a few seconds at most, until its routes have been asked.  Call it after rand_init(), and
 * before clients of these masters are opened.  DFS_ENOMEM, DFS_ENOTHREAD, or an error of loop_new(). */
int master_follower_start(const struct master_follower_options *o, struct master_follower **out);
/* Stops the thread, which may be waiting for a name server or a disk.  The published list stays.  NULL is allowed. */
void master_follower_free(struct master_follower *f);

#endif
