/* Turns the client's loop until the disk has opened, has room in its window, or has closed. */
#include "gateway/tools/nbd/open_disk.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/err.h"

#define WINDOW_BYTES    (16u << 20)
#define WINDOW_REQUESTS 1024u

struct transfer {
    struct vdisk_request request;
    char data[];
};

static void fail(struct open_disk *d, int rc, const char *why)
{
    if (d->rc == 0 && rc != 0)
        d->rc = journal_admin_fail(d->admin, rc, "%s", why);
}

static void on_opened(void *arg)
{
    struct open_disk *d = arg;

    d->is_open = true;
    sync_finish(&d->event, 0);
}

static void on_closed(void *arg, int rc, const char *error)
{
    struct open_disk *d = arg;

    fail(d, rc, error);
    d->disk = NULL;
    sync_finish(&d->event, 0);
}

/* closed() follows a request that was cancelled, and has the cause. */
static void on_done(struct vdisk_request *r, int rc)
{
    struct open_disk *d = r->arg;

    if (d->rc == 0 && rc == 0 && r->op == VDISK_READ)
        d->rc = d->take(d->arg, r->offset, bytes_of(r->data, r->length));
    else if (d->rc == 0 && rc == DFS_EIO)
        d->rc =
            journal_admin_fail(d->admin, rc, "a block after byte %" PRIu64 " is corrupt or missing on every replica", r->offset);
    else if (rc != DFS_ECANCELLED && rc != DFS_ESTALE)
        fail(d, rc, dfs_err_text(rc));
    d->is_open &= rc == 0;
    d->window_bytes -= r->length;
    d->requests--;
    free(CONTAINER_OF(r, struct transfer, request));
    sync_finish(&d->event, 0);
}

/* A large block map may take longer to load than the timeout. */
static void await_event(struct open_disk *d)
{
    uint32_t blobs = vdisk_loaded_blobs(d->disk);
    struct register_call now;

    d->event = (struct sync_wait){0};
    if (sync_wait_for(d->admin->sync, &d->event, d->admin->timeout_ms) || vdisk_loaded_blobs(d->disk) != blobs)
        return;
    bool has_reason = d->id != 0 && journal_admin_get(d->admin, d->id, NULL, &now) == 0 && now.report.waiting[0] != '\0';
    fail(d, DFS_ETIMEOUT, has_reason ? now.report.waiting : "timed out; see `dfs status`, or raise -timeout");
}

/* Waits until the disk is open, and has fewer requests and bytes in its window than these. */
static int await_room(struct open_disk *d, uint32_t requests, uint64_t bytes)
{
    while (d->rc == 0 && (!d->is_open || d->requests >= requests || d->window_bytes >= bytes))
        await_event(d);
    return d->rc;
}

static int open_with(struct open_disk *d, struct vdisk_options options)
{
    options.client = &d->admin->client;
    options.arg = d;
    options.opened = on_opened;
    options.closed = on_closed;
    int rc = vdisk_open(&options, &d->disk);
    fail(d, rc, dfs_err_text(rc));
    return open_disk_drain(d);
}

int open_disk_read_only(struct open_disk *d, struct bytes manifest)
{
    return manifest.n > 0 ? open_with(d, (struct vdisk_options){.manifest = manifest})
                          : journal_admin_fail(d->admin, DFS_ENOTFOUND, "it has been removed");
}

int open_disk_take(struct open_disk *d, uint64_t id)
{
    d->id = id;
    return open_with(d, (struct vdisk_options){.journal.id = id});
}

static int submit(struct open_disk *d, uint64_t offset, uint64_t length, const char *data)
{
    if (await_room(d, WINDOW_REQUESTS, WINDOW_BYTES) != 0)
        return d->rc;
    struct transfer *t = malloc(sizeof *t + length);
    if (t == NULL) {
        fail(d, DFS_ENOMEM, dfs_err_text(DFS_ENOMEM));
        return d->rc;
    }
    t->request = (struct vdisk_request){.op = data != NULL ? VDISK_WRITE : VDISK_READ,
                                        .offset = offset,
                                        .length = length,
                                        .data = t->data,
                                        .arg = d,
                                        .done = on_done};
    if (data != NULL)
        memcpy(t->data, data, length);
    d->window_bytes += length;
    d->requests++;
    vdisk_submit(d->disk, &t->request);
    return 0;
}

int open_disk_read(struct open_disk *d, uint64_t offset, uint32_t length)
{
    return submit(d, offset, length, NULL);
}

int open_disk_write(struct open_disk *d, uint64_t offset, struct bytes data)
{
    return submit(d, offset, data.n, data.p);
}

int open_disk_poll(struct open_disk *d)
{
    sync_wait_for(d->admin->sync, &(struct sync_wait){0}, 0);
    return d->rc;
}

int open_disk_drain(struct open_disk *d)
{
    return await_room(d, 1, UINT64_MAX);
}

int open_disk_close(struct open_disk *d, int rc)
{
    d->rc = rc != 0 ? rc : d->rc;
    if (d->disk != NULL && d->rc == 0)
        vdisk_close(d->disk);
    while (d->disk != NULL) {
        if (d->rc != 0)
            vdisk_abort(d->disk);
        await_event(d);
    }
    return d->rc;
}
