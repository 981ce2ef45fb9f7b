#include "gateway/fs/fuse/invalidation.h"

#include <stdlib.h>

#include "gateway/fs/fuse/kernel.h"
#include "needle/check.h"
#include "needle/err.h"

struct invalidation {
    struct work work;
    struct fuse_channel *channel;
    uint64_t id;
    off_t offset, length; /* a length of 0 reaches to the end of the file */
    bool is_for_core;
    const _Atomic uint64_t *least_size; /* only for the core */
};

/* It waits for locked pages, and so for requests that the loop must serve.  An error means that the kernel has nothing to drop. */
static void run_invalidation(struct work *w)
{
    const struct invalidation *i = CONTAINER_OF(w, struct invalidation, work);
    struct fuse_session *session = i->channel->session;
    fuse_ino_t node = channel_node(i->channel, i->id);

    libfuse.lowlevel_notify_inval_inode(session, node, i->offset, i->length);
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

static int submit(const struct invalidation *wanted)
{
    struct fuse_channel *c = wanted->channel;
    struct invalidation *i = malloc(sizeof *i);

    if (i == NULL)
        return DFS_ENOMEM;
    *i = *wanted;
    /* Every thread of a pool takes privileged work. */
    i->work = (struct work){.loop = c->loop, .privileged = true, .run = run_invalidation, .done = on_invalidated};
    c->invalidations++;
    if (c->invalidators != NULL) {
        work_submit(c->invalidators, &i->work);
    } else {
        i->work.msg.run = on_nothing_to_invalidate;
        loop_post(c->loop, &i->work.msg);
    }
    return 0;
}

int channel_invalidate(struct fuse_channel *c, uint64_t id, bool is_for_core)
{
    struct invalidation wanted = {.channel = c, .id = id, .is_for_core = is_for_core};

    if (is_for_core && c->mount != NULL)
        wanted.least_size = mount_least_size(c->mount, id);
    return submit(&wanted);
}

void channel_drop_pages(struct fuse_channel *c, uint64_t id, uint64_t offset, uint64_t end)
{
    const struct invalidation wanted = {.channel = c, .id = id, .offset = (off_t)offset, .length = (off_t)(end - offset)};

    CHECK(offset < end);
    (void)submit(&wanted);
}

void channel_drop_attributes(struct fuse_channel *c, uint64_t id)
{
    const off_t no_pages = -1;

    if (c->invalidators != NULL)
        libfuse.lowlevel_notify_inval_inode(c->session, channel_node(c, id), no_pages, 0);
}

/* ---- names ---- */

#define EXPIRY_THREADS 4u

struct expiry {
    struct work work;
    struct fuse_channel *channel;
    struct mount_recall *recall;
    uint64_t directory;
    bool has_succeeded;
    char name[];
};

static void run_expiry(struct work *w)
{
    struct expiry *e = CONTAINER_OF(w, struct expiry, work);
    const struct fuse_channel *c = e->channel;

    if (c->caches_names)
        e->has_succeeded = kernel_expire_name(libfuse.session_fd(c->session), channel_node(c, e->directory), e->name);
    else
        e->has_succeeded = true;
}

static void on_expired(struct work *w)
{
    struct expiry *e = CONTAINER_OF(w, struct expiry, work);

    e->channel->invalidations--;
    if (e->channel->mount != NULL)
        mount_name_expired(e->recall, e->has_succeeded);
    free(e);
}

bool channel_expire_name(struct fuse_channel *c, uint64_t directory, const char *name, struct mount_recall *recall)
{
    size_t name_bytes = strlen(name) + 1;

    if (c->invalidators == NULL || c->is_stopping || (c->caches_names && !c->expires_names))
        return false;
    if (c->expirers == NULL && work_pool_new("dfs-expire", EXPIRY_THREADS, &c->expirers) != 0)
        return false;
    struct expiry *e = malloc(sizeof *e + name_bytes);

    if (e == NULL)
        return false;
    *e = (struct expiry){.channel = c, .recall = recall, .directory = directory};
    e->work = (struct work){.loop = c->loop, .privileged = true, .run = run_expiry, .done = on_expired};
    memcpy(e->name, name, name_bytes);
    c->invalidations++;
    work_submit(c->expirers, &e->work);
    return true;
}
