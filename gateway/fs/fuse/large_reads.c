/* A thread fills the buffer and writes the response.  The operation ends afterwards, as it does when the loop responds. */
#include "gateway/fs/fuse/large_reads.h"

#include "needle/check.h"

static void respond(struct work *w)
{
    struct fuse_request *r = CONTAINER_OF(w, struct fuse_request, response);

    mount_read_fill(&r->core);
    libfuse.reply_buf(r->taken_req, r->core.data.p, r->core.data.n);
}

static void on_responded(struct work *w)
{
    struct fuse_request *r = CONTAINER_OF(w, struct fuse_request, response);

    r->channel->responses--;
    mount_read_end(&r->core);
}

bool large_reads_take(struct mount_request *core)
{
    struct fuse_request *r = CONTAINER_OF(core, struct fuse_request, core);
    struct fuse_channel *c = r->channel;

    if (r->req == NULL) /* it has had an error, as all have once the server stops */
        return false;
    libfuse.req_interrupt_func(r->req, NULL, NULL);
    r->taken_req = r->req;
    r->req = NULL;
    /* Every thread of a pool takes privileged work. */
    r->response = (struct work){.loop = c->loop, .privileged = true, .run = respond, .done = on_responded};
    c->responses++;
    work_submit(c->responders, &r->response);
    return true;
}
