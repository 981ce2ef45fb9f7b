/* A thread makes the kernel ask for the attributes.  The kernel adopts the size, and then waits for the pages of the READs that are
 * held back.  So the loop does not wait for that thread, but watches the size. */
#include "gateway/fs/fuse/shrinks.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "gateway/fs/fuse/invalidation.h"
#include "gateway/fs/fuse/own_inodes.h"
#include "needle/check.h"

#define WATCH_MS 1u

struct shrink {
    struct work work;
    struct fuse_channel *channel;
    LIST_ENTRY(shrink) link; /* until it is reported */
    uint64_t id, wanted_size;
    uint64_t old_size; /* that the kernel had when it asked */
    uint64_t deadline_ms;
    struct loop_timer timer;
    bool is_reported;
    _Atomic pid_t thread; /* 0 until it asks */

    pthread_mutex_t lock; /* for the rest */
    int fd;               /* -1 unless the thread has the file open */
    uint64_t last_size;   /* when it has closed it */
};

static uint64_t size_of(int fd, int sync)
{
    struct statx s;

    if (statx(fd, "", AT_EMPTY_PATH | sync, STATX_SIZE, &s) != 0)
        return MOUNT_SIZE_UNKNOWN;
    return s.stx_size;
}

/* ---- the thread ---- */

static void publish(struct shrink *s, int fd, uint64_t last_size)
{
    pthread_mutex_lock(&s->lock);
    s->fd = fd;
    s->last_size = last_size;
    pthread_mutex_unlock(&s->lock);
}

static void run_shrink(struct work *w)
{
    struct shrink *s = CONTAINER_OF(w, struct shrink, work);
    int fd = own_inodes_open(s->channel, s->id, 0);

    if (fd == -1)
        return;
    channel_drop_attributes(s->channel, s->id); /* the kernel then ignores the size in any earlier response */
    publish(s, fd, MOUNT_SIZE_UNKNOWN);
    s->thread = gettid();
    if (size_of(fd, AT_STATX_DONT_SYNC) > s->wanted_size)
        (void)size_of(fd, AT_STATX_FORCE_SYNC);
    s->thread = 0;
    publish(s, -1, size_of(fd, AT_STATX_DONT_SYNC));
    close(fd);
}

/* ---- the loop ---- */

/* This sends no request. */
static uint64_t kernels_size(struct shrink *s)
{
    pthread_mutex_lock(&s->lock);
    uint64_t size = s->last_size;

    if (s->fd != -1)
        size = size_of(s->fd, AT_STATX_DONT_SYNC);
    pthread_mutex_unlock(&s->lock);
    return size;
}

static void report(struct shrink *s, uint64_t size)
{
    s->is_reported = true;
    LIST_REMOVE(s, link);
    if (s->channel->mount != NULL)
        mount_size_lowered(s->channel->mount, s->id, size);
}

static void watch_size(void *arg)
{
    struct shrink *s = arg;
    uint64_t size = kernels_size(s);

    if (loop_now_ms(s->channel->loop) >= s->deadline_ms)
        report(s, MOUNT_SIZE_UNKNOWN);
    else if (size != s->old_size)
        report(s, size);
    else
        loop_timer_set(&s->timer, WATCH_MS);
}

static void on_shrunk(struct work *w)
{
    struct shrink *s = CONTAINER_OF(w, struct shrink, work);

    s->channel->invalidations--;
    if (!s->is_reported)
        report(s, s->last_size);
    loop_timer_release(&s->timer);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

bool shrinks_start(struct fuse_channel *c, uint64_t id)
{
    if (c->is_stopping)
        return false;
    struct shrink *s = malloc(sizeof *s);

    if (s == NULL)
        return false;
    *s = (struct shrink){
        .work = {.run = run_shrink, .done = on_shrunk},
        .channel = c,
        .id = id,
        .wanted_size = (uint64_t)mount_cached_attributes(c->mount, id).st_size,
        .deadline_ms = loop_now_ms(c->loop) + OWN_INODES_WAIT_MS,
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .fd = -1,
        .last_size = MOUNT_SIZE_UNKNOWN,
    };
    if (!own_inodes_submit(c, &s->work)) {
        free(s);
        return false;
    }
    LIST_INSERT_HEAD(&c->shrinks, s, link);
    loop_timer_init(&s->timer, c->loop, watch_size, s);
    loop_timer_set(&s->timer, OWN_INODES_WAIT_MS);
    return true;
}

/* The response must not raise the size, because it does not wait for an invalidation. */
bool shrinks_serve_getattr(fuse_req_t req, fuse_ino_t node)
{
    struct fuse_channel *c = libfuse.req_userdata(req);
    pid_t thread = libfuse.req_ctx(req)->pid;
    struct shrink *s;

    LIST_FOREACH (s, &c->shrinks, link)
        if (s->thread == thread && s->id == channel_id(c, node))
            break;
    if (s == NULL || thread == 0 || c->is_stopping)
        return false;
    struct stat attributes = mount_cached_attributes(c->mount, s->id);

    s->old_size = kernels_size(s);
    attributes.st_size = (off_t)min_u64((uint64_t)attributes.st_size, s->old_size);
    libfuse.reply_attr(req, &attributes, 0);
    loop_timer_set(&s->timer, WATCH_MS);
    return true;
}
