#include "gateway/fs/fuse/invalidation.h"

#include <stdlib.h>

#include "gateway/fs/fuse/kernel.h"
#include "needle/check.h"
#include "needle/err.h"

struct invalidation {
    struct work work;
    struct fuse_channel *channel;
    uint64_t id;
    bool is_for_core;
    const _Atomic uint64_t *least_size; /* only for the core */
};

/* It waits for locked pages, and so for requests that the loop must serve.  An error means that the kernel has nothing to drop. */
static void run_invalidation(struct work *w)
{
    const struct invalidation *i = CONTAINER_OF(w, struct invalidation, work);
    struct fuse_session *session = i->channel->session;
    fuse_ino_t node = channel_node(i->channel, i->id);

    libfuse.lowlevel_notify_inval_inode(session, node, 0, 0);
    uint64_t size = i->least_size != NULL ? *i->least_size : 0;
    if (size == 0)
        return;
    kernel_raise_size(libfuse.session_fd(session), node, size);
    /* Read-ahead would skip the empty page that this leaves, and a later, synchronous READ of it could be overtaken. */
    libfuse.lowlevel_notify_inval_inode(session, node, (off_t)size - 1, 0);
}

static void on_invalidated(struct work *w)
{
    struct invalidation *i = CONTAINER_OF(w, struct invalidation, work);

    i->channel->invalidations--;
    if (i->is_for_core && i->channel->mount != NULL)
        mount_invalidated(i->channel->mount, i->id);
    free(i);
}

static void on_nothing_to_invalidate(struct loop_msg *msg)
{
    on_invalidated(CONTAINER_OF(msg, struct work, msg));
}

int channel_invalidate(struct fuse_channel *c, uint64_t id, bool is_for_core)
{
    struct invalidation *i = malloc(sizeof *i);

    if (i == NULL)
        return DFS_ENOMEM;
    /* Every thread of a pool takes privileged work. */
    *i = (struct invalidation){
        {.loop = c->loop, .privileged = true, .run = run_invalidation, .done = on_invalidated}, c, id, is_for_core, NULL};
    i->least_size = is_for_core && c->mount != NULL ? mount_least_size(c->mount, id) : NULL;
    c->invalidations++;
    if (c->invalidators != NULL) {
        work_submit(c->invalidators, &i->work);
    } else {
        i->work.msg.run = on_nothing_to_invalidate;
        loop_post(c->loop, &i->work.msg);
    }
    return 0;
}
