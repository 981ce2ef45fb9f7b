#include "gateway/fs/fuse/request.h"

#include <errno.h>
#include <stdlib.h>

#include "gateway/fs/fuse/invalidation.h"
#include "gateway/fs/fuse/kernel.h"
#include "needle/check.h"

#define KILL_POLL_MS 100u

/* ---- responses ---- */

static void fail(struct fuse_request *r, int error)
{
    libfuse.reply_err(r->req, error);
    r->req = NULL;
}

static void release_handle(struct loop_msg *msg)
{
    struct fuse_request *r = CONTAINER_OF(msg, struct fuse_request, release);

    if (!r->channel->is_stopping)
        mount_release(r->channel->mount, r->core.handle);
    free(r);
}

static void on_done(struct mount_request *core, int error)
{
    struct fuse_request *r = CONTAINER_OF(core, struct fuse_request, core);
    bool is_delivered = r->req != NULL && (error != 0 ? libfuse.reply_err(r->req, error) : r->respond(r)) == 0;

    LIST_REMOVE(r, link);
    if (!is_delivered && r->changes != 0) { /* the kernel believes that nothing has changed */
        (void)channel_invalidate(r->channel, r->changes, false);
        if (!r->channel->is_stopping)
            mount_outdate(r->channel->mount, r->changes); /* for the size, which the next open or lock must see */
    }
    if (is_delivered || error != 0 || core->handle == NULL) {
        free(r);
        return;
    }
    r->release.run = release_handle;
    loop_post(r->channel->loop, &r->release);
}

/* ---- interruptions ---- */

/* The kernel reports only the first signal, and a fatal one may follow at any time. */
static void release_killed_threads(void *arg)
{
    struct fuse_channel *c = arg;

    for (struct fuse_request *r = LIST_FIRST(&c->requests); r != NULL; r = LIST_NEXT(r, link)) {
        if (!r->is_interrupted || r->req == NULL || r->core.thread == 0)
            continue;
        if (kernel_thread_is_killed(r->core.thread))
            fail(r, EINTR);
        else
            loop_timer_set(&c->kill_timer, KILL_POLL_MS);
    }
}

/* The loop reads one request at a time, so this comes after the operation has started. */
static void on_interrupt(fuse_req_t req, void *arg)
{
    struct fuse_request *r = arg;

    (void)req;
    r->is_interrupted = true;
    mount_interrupt(&r->core);
    if (!loop_timer_pending(&r->channel->kill_timer))
        loop_timer_set(&r->channel->kill_timer, KILL_POLL_MS);
}

/* ---- beginning and ending ---- */

struct fuse_request *request_new(fuse_req_t req, int (*respond)(struct fuse_request *r), size_t buffer_bytes)
{
    struct fuse_channel *c = libfuse.req_userdata(req);
    const struct fuse_ctx *caller = libfuse.req_ctx(req);
    struct fuse_request *r = c->is_stopping ? NULL : malloc(sizeof *r + buffer_bytes);

    if (r == NULL) {
        libfuse.reply_err(req, c->is_stopping ? ENOTCONN : ENOMEM);
        return NULL;
    }
    *r = (struct fuse_request){
        .core = {.done = on_done, .uid = caller->uid, .gid = caller->gid, .thread = (uint32_t)caller->pid},
        .channel = c,
        .req = req,
        .respond = respond,
        .size = buffer_bytes,
    };
    LIST_INSERT_HEAD(&c->requests, r, link);
    libfuse.req_interrupt_func(req, on_interrupt, r);
    return r;
}

void channel_init(struct fuse_channel *c, struct loop *loop)
{
    c->loop = loop;
    loop_timer_init(&c->kill_timer, loop, release_killed_threads, c);
}

void channel_fail_requests(struct fuse_channel *c)
{
    for (struct fuse_request *r = LIST_FIRST(&c->requests); r != NULL; r = LIST_NEXT(r, link))
        if (r->req != NULL)
            fail(r, ENOTCONN);
}

void channel_release(struct fuse_channel *c)
{
    loop_run_posted(c->loop);
    for (struct fuse_request *r = LIST_FIRST(&c->requests), *next; r != NULL; r = next) {
        next = LIST_NEXT(r, link);
        free(r);
    }
    loop_timer_release(&c->kill_timer);
}
