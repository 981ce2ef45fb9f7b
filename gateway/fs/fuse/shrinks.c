/* A thread makes the kernel ask for the attributes.  The kernel adopts the size, and then waits for the pages of the READs that are
 * held back.  So those do not wait for that thread, but for a second one that watches the size. */
#include "gateway/fs/fuse/shrinks.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "gateway/fs/fuse/callers.h"
#include "gateway/fs/fuse/invalidation.h"
#include "gateway/fs/fuse/own_inodes.h"
#include "needle/check.h"
#include "net/sys/clock.h"

#define WATCH_MS 1u

struct shrink {
    struct work work;
    struct fuse_channel *channel;
    LIST_ENTRY(shrink) link; /* until it is reported */
    uint64_t id, inode_number, wanted_size;
    uint32_t reader; /* a thread that is reading the file, or 0 */
    struct loop_timer timer;
    uint32_t unfinished; /* of `work` and `watch` */
    _Atomic bool is_reported;
    _Atomic pid_t thread; /* 0 until it asks */

    struct work watch;
    fuse_req_t getattr; /* NULL until it has come */
    struct stat attributes;
    uint64_t watched_size;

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

/* ---- the thread that asks ---- */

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
        fd = caller_open_file(s->reader, s->channel->connection, s->inode_number);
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

/* ---- the thread that watches ---- */

static uint64_t kernels_size(struct shrink *s)
{
    pthread_mutex_lock(&s->lock);
    uint64_t size = s->last_size;

    if (s->fd != -1)
        size = size_of(s->fd, AT_STATX_DONT_SYNC);
    pthread_mutex_unlock(&s->lock);
    return size;
}

/* The response must not raise the size, because it does not wait for an invalidation. */
static void run_watch(struct work *w)
{
    struct shrink *s = CONTAINER_OF(w, struct shrink, watch);
    uint64_t old_size = kernels_size(s);

    s->attributes.st_size = (off_t)min_u64((uint64_t)s->attributes.st_size, old_size);
    libfuse.reply_attr(s->getattr, &s->attributes, 0);
    do {
        clock_sleep_ms(WATCH_MS);
        s->watched_size = kernels_size(s);
    } while (s->watched_size == old_size && !s->is_reported);
}

/* ---- the loop ---- */

static void report(struct shrink *s, uint64_t size)
{
    if (s->is_reported)
        return;
    s->is_reported = true;
    LIST_REMOVE(s, link);
    if (s->channel->mount != NULL)
        mount_size_lowered(s->channel->mount, s->id, size);
}

static void on_timeout(void *arg)
{
    report(arg, MOUNT_SIZE_UNKNOWN);
}

static void finish_work(struct shrink *s, uint64_t size)
{
    report(s, size);
    s->unfinished--;
    if (s->unfinished > 0)
        return;
    s->channel->invalidations--;
    loop_timer_release(&s->timer);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

static void on_shrunk(struct work *w)
{
    struct shrink *s = CONTAINER_OF(w, struct shrink, work);

    finish_work(s, s->last_size);
}

static void on_watched(struct work *w)
{
    struct shrink *s = CONTAINER_OF(w, struct shrink, watch);

    finish_work(s, s->watched_size);
}

static uint32_t find_reader(const struct fuse_channel *c, uint64_t id)
{
    const struct fuse_request *r;

    LIST_FOREACH (r, &c->requests, link)
        if (r->reads == id && r->req != NULL)
            return r->core.thread;
    return 0;
}

bool shrinks_start(struct fuse_channel *c, uint64_t id)
{
    if (c->is_stopping)
        return false;
    if (c->watchers == NULL && work_pool_new_elastic("dfs-watch-size", 1, OWN_INODES_THREADS, &c->watchers) != 0)
        return false;
    struct shrink *s = malloc(sizeof *s);

    if (s == NULL)
        return false;
    const struct stat attributes = mount_cached_attributes(c->mount, id);

    *s = (struct shrink){
        .work = {.run = run_shrink, .done = on_shrunk},
        .channel = c,
        .id = id,
        .inode_number = attributes.st_ino,
        .wanted_size = (uint64_t)attributes.st_size,
        .reader = find_reader(c, id),
        .unfinished = 1,
        .watch = {.loop = c->loop, .adds_threads = true, .run = run_watch, .done = on_watched},
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .fd = -1,
        .last_size = MOUNT_SIZE_UNKNOWN,
    };
    if (!own_inodes_submit(c, &s->work)) {
        free(s);
        return false;
    }
    LIST_INSERT_HEAD(&c->shrinks, s, link);
    loop_timer_init(&s->timer, c->loop, on_timeout, s);
    loop_timer_set(&s->timer, OWN_INODES_WAIT_MS);
    return true;
}

bool shrinks_serve_getattr(fuse_req_t req, fuse_ino_t node)
{
    struct fuse_channel *c = libfuse.req_userdata(req);
    pid_t thread = libfuse.req_ctx(req)->pid;
    struct shrink *s;

    LIST_FOREACH (s, &c->shrinks, link)
        if (s->thread == thread && s->id == channel_id(c, node))
            break;
    if (s == NULL || s->getattr != NULL || thread == 0 || c->is_stopping)
        return false;
    s->getattr = req;
    s->attributes = mount_cached_attributes(c->mount, s->id);
    s->unfinished++;
    work_submit(c->watchers, &s->watch);
    return true;
}
