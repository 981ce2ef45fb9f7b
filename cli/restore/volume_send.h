/* Streams the live records of a volume from a backup to a volume server, which mounts them only once they are whole and verified.
 * All calls block; one thread. */
#ifndef DFS_CLI_RESTORE_VOLUME_SEND_H
#define DFS_CLI_RESTORE_VOLUME_SEND_H

#include "net/grpc/grpc_caller.h"
#include "net/sys/await.h"
#include "volume/backup/backup_reader.h"

struct volume_send {
    /* in */
    struct loop *loop; /* it runs only during the call */
    struct addr to;
    const struct backup_reader *reader;
    uint32_t volume_id;
    const char *collection;
    uint32_t timeout_ms;
    bool accepts_damage;
    bool (*may_mount)(void *arg); /* asked when all bytes are sent */
    void *arg;

    /* out */
    char why[GRPC_WHY_MAX];

    /* private */
    struct grpc_call *call; /* NULL once it has ended with `rc` */
    struct sync_wait wait;
    uint64_t bytes;
    int rc;
};

/* DFS_ECORRUPT: it is damaged, and that is not accepted.  DFS_EEXIST: the server has the id, or may_mount() has declined.  Also the
 * errors of the disk and of grpc_caller_call(). */
int volume_send(struct volume_send *s);

#endif
