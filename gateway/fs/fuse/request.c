#include "gateway/fs/fuse/request.h"

#include <errno.h>
#include <stdlib.h>

#include "gateway/fs/fuse/callers.h"
#include "gateway/fs/fuse/invalidation.h"
#include "gateway/fs/fuse/user_requests.h"
#include "needle/check.h"

#define KILL_POLL_MS 100u
#define STALL_MS     1000u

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

/* Returns whether the kernel has taken the response. */
static bool deliver(struct fuse_request *r, int error)
{
    if (r->req == NULL)
        return false;
    if (error != 0)
        return libfuse.reply_err(r->req, error) == 0;
    return r->respond(r) == 0;
}

static void on_done(struct mount_request *core, int error)
{
    struct fuse_request *r = CONTAINER_OF(core, struct fuse_request, core);
    bool is_delivered = deliver(r, error);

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

/* Whether the thread gets its response before the operation has ended.  DESIGN.md gives the reasons. */
static bool must_release(const struct fuse_request *r, uint64_t stalled_ms)
{
    uint64_t waited_ms = loop_now_ms(r->channel->loop) - r->arrived_ms;
    uint64_t longest_ms = max_u64(waited_ms, stalled_ms);

    if (longest_ms < (r->is_interrupted ? KILL_POLL_MS : STALL_MS))
        return false;
    switch (caller_state_of(r->core.thread)) {
    case CALLER_KILLED:
        return !r->core.is_close || stalled_ms >= STALL_MS || waited_ms >= MOUNT_OUTAGE_MS;
    case CALLER_EXITING:
        return r->core.is_close && stalled_ms >= MOUNT_OUTAGE_MS;
    case CALLER_UNKNOWN:
        return r->is_interrupted && longest_ms >= MOUNT_OUTAGE_MS;
    default:
        return false;
    }
}

/* A thread that lives on would repeat its call after EINTR, so a change that may still take effect gets EIO. */
static void release_caller(struct fuse_request *r)
{
    bool may_take_effect = mount_abandon(r->channel->mount, &r->core);

    fail(r, may_take_effect || r->changes != 0 || r->core.is_close ? EIO : EINTR);
}

/* The kernel reports only the first signal, and none for an exiting thread or for asynchronous direct I/O. */
static void release_callers(void *arg)
{
    struct fuse_channel *c = arg;
    struct fuse_request *r;

    if (c->is_stopping || LIST_EMPTY(&c->requests))
        return;
    uint64_t stalled_ms = mount_stalled_ms(c->mount);

    LIST_FOREACH (r, &c->requests, link) {
        if (r->req == NULL || !must_release(r, stalled_ms))
            continue;
        if (must_release(r, mount_request_stalled_ms(c->mount, &r->core))) /* not for another collection's outage */
            release_caller(r);
    }
    loop_timer_set(&c->kill_timer, KILL_POLL_MS);
}

/* The loop reads one request at a time, so this comes after the operation has started. */
static void on_interrupt(fuse_req_t, void *arg)
{
    struct fuse_request *r = arg;

    r->is_interrupted = true;
    mount_interrupt(&r->core);
}

/* ---- beginning and ending ---- */

static struct fuse_request *begin(fuse_req_t req, int (*respond)(struct fuse_request *r), size_t buffer_bytes, bool is_refused)
{
    struct fuse_channel *c = libfuse.req_userdata(req);
    const struct fuse_ctx *caller = libfuse.req_ctx(req);

    if (is_refused) {
        libfuse.reply_err(req, ENOTCONN);
        return NULL;
    }
    struct fuse_request *r = malloc(sizeof *r + buffer_bytes);
    if (r == NULL) {
        libfuse.reply_err(req, ENOMEM);
        return NULL;
    }
    *r = (struct fuse_request){
        .core = {.done = on_done, .uid = caller->uid, .gid = caller->gid, .thread = (uint32_t)caller->pid, .umask = caller->umask},
        .channel = c,
        .req = req,
        .respond = respond,
        .arrived_ms = loop_now_ms(c->loop),
        .size = buffer_bytes,
    };
    mount_squash(r->channel->mount, &r->core);
    LIST_INSERT_HEAD(&c->requests, r, link);
    if (!loop_timer_pending(&c->kill_timer))
        loop_timer_set(&c->kill_timer, KILL_POLL_MS);
    libfuse.req_interrupt_func(req, on_interrupt, r);
    return r;
}

struct fuse_request *request_new(fuse_req_t req, int (*respond)(struct fuse_request *r), size_t buffer_bytes)
{
    const struct fuse_channel *c = libfuse.req_userdata(req);

    return begin(req, respond, buffer_bytes, c->is_stopping);
}

/* Some kernels name the thread that has started the writeback.  Its death must not fail the write, because the pages are shared. */
struct fuse_request *request_new_writeback(fuse_req_t req, int (*respond)(struct fuse_request *r))
{
    const struct fuse_channel *c = libfuse.req_userdata(req);
    struct fuse_request *r = begin(req, respond, 0, c->mount == NULL);

    if (r != NULL)
        r->core.thread = 0;
    return r;
}

void channel_init(struct fuse_channel *c, struct loop *loop)
{
    c->loop = loop;
    loop_timer_init(&c->kill_timer, loop, release_callers, c);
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
    user_results_release(c);
    loop_timer_release(&c->kill_timer);
}
