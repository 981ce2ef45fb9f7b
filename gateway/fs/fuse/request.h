/* The life of a request of the kernel: its operation in the core, its response, and its interruption.  Private to this
 * directory; on the loop. */
#ifndef DFS_GATEWAY_FS_FUSE_REQUEST_H
#define DFS_GATEWAY_FS_FUSE_REQUEST_H

#include <sys/queue.h>

#include "gateway/fs/fuse/library.h"
#include "gateway/fs/mount/mount.h"
#include "net/sys/work.h"

/* The userdata of the session. */
struct fuse_channel {
    struct loop *loop;
    struct fuse_session *session;
    struct mount *mount; /* NULL once the unmount has begun */
    uint64_t root;       /* the id that the kernel calls FUSE_ROOT_ID */
    const char *mount_point;
    uint32_t connection;  /* see kernel_connection_at() */
    bool has_one_user;    /* see MOUNT_ONE_USER */
    bool caches_names;    /* the kernel may */
    bool expires_names;   /* it can end the timeout of a name without removing it */
    bool maps_any_handle; /* see mount_request */
    bool rejects_changes;
    bool allows_id_mappings;    /* see MOUNT_IDMAP */
    bool has_extended_setxattr; /* see negotiation.c */
    bool keeps_set_gid;         /* for the SETXATTR that is being processed */
    bool is_exported;           /* see MOUNT_EXPORT */
    uint64_t next_sample_ms;    /* from then on, an open is checked for coming from an NFS server */
    uint32_t ordinary_thread;   /* the last one checked that was not of an NFS server; it affects only the warning */
    bool is_stopping;
    LIST_HEAD(, fuse_request) requests;
    struct loop_timer kill_timer;
    struct work_pool *invalidators; /* NULL while nothing is mounted */
    uint32_t invalidations;         /* that have not ended, with the work of own_inodes.h */
    struct work_pool *own_callers;  /* for that work; NULL until it is needed */
    struct work_pool *watchers;     /* of shrinks.c, for which that work waits; likewise */
    struct work_pool *expirers;     /* of names, which wait for requests that wait for `invalidators`; likewise */
    struct work_pool *responders;   /* of large_reads.h; NULL if the loop does their work */
    uint32_t responses;             /* that they have not ended */
    LIST_HEAD(, shrink) shrinks;
    LIST_HEAD(, move) moves;
    LIST_HEAD(, user_result) user_results; /* the newest first */
};

struct fuse_request {
    struct mount_request core;
    struct fuse_channel *channel;
    LIST_ENTRY(fuse_request) link;
    fuse_req_t req; /* NULL once it has a response */
    /* Sends the response to a success, and returns what libfuse does. */
    int (*respond)(struct fuse_request *r);
    uint64_t changes; /* the id of the file whose content the operation changes, or 0 */
    uint64_t reads;   /* the id of the file of a READ, or 0 */
    uint64_t arrived_ms;
    bool is_interrupted;
    struct loop_msg release;
    struct work response; /* these two belong to large_reads.c */
    fuse_req_t taken_req;
    size_t size, used; /* what the kernel has asked for, and how much of `buffer` is filled */
    char buffer[];
};

/* Convert between the kernel's node ids and the ids of inodes. */
static inline uint64_t channel_id(const struct fuse_channel *c, fuse_ino_t node)
{
    return node == FUSE_ROOT_ID ? c->root : node;
}

static inline fuse_ino_t channel_node(const struct fuse_channel *c, uint64_t id)
{
    return id == c->root ? FUSE_ROOT_ID : id;
}

/* The generation that the kernel has for a node.  If a response gave its root any other, it would fail all further requests. */
static inline uint32_t node_generation(fuse_ino_t node, uint32_t generation)
{
    return node == FUSE_ROOT_ID ? 0 : generation;
}

/* For zeroed memory. */
void channel_init(struct fuse_channel *c, struct loop *loop);
/* Responds with ENOTCONN to the requests that are running.  Their operations go on. */
void channel_fail_requests(struct fuse_channel *c);
/* After mount_free(). */
void channel_release(struct fuse_channel *c);

/* The caller must start an operation with `core`, whose end frees the request.  NULL: the request has got an error. */
struct fuse_request *request_new(fuse_req_t req, int (*respond)(struct fuse_request *r), size_t buffer_bytes);
/* The same for the write of a mapping's dirty pages, which is also served while the mount stops. */
struct fuse_request *request_new_writeback(fuse_req_t req, int (*respond)(struct fuse_request *r));

#endif
