/* The io_uring of each loop (disk_ring.h).  One event both submits what is queued and takes what has completed. */
#include "net/sys/disk_ring.h"

#include <errno.h>
#include <event2/event.h>
#include <event2/event_struct.h>
#include <liburing.h>
#include <linux/magic.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/vfs.h>

#include "needle/check.h"
#include "net/sys/file_cache.h"
#include "net/sys/log.h"
#include "net/sys/loop.h"
#include "net/sys/loop_end.h"

#define RING_ENTRIES              128u
/* The headers of Linux have this only since 6.4. */
#define EXT4_IOC_PRECACHE_EXTENTS _IO('f', 18)

static thread_local struct {
    struct io_uring uring;
    struct event event;
    LIST_HEAD(, disk_load) loads;
    uint32_t running_count; /* of ranges */
    bool is_open, is_unwanted;
} ring;

static atomic_bool is_forbidden;

/* All loads read into this buffer, and nothing reads from it. */
static char sink[DISK_LOAD_BYTES_MAX];

/* Only ext4 knows that call, but FUSE may pass it on.  Other file systems would make the loop wait: XFS for the lock of a file that
 * is being written, btrfs for its checksums, and those of a network for their server. */
bool disk_ring_prepare(int fd)
{
    struct statfs fs;

    return !is_forbidden && !file_cache_is_handle(fd) && fstatfs(fd, &fs) == 0 && fs.f_type != FUSE_SUPER_MAGIC &&
           ioctl(fd, EXT4_IOC_PRECACHE_EXTENTS, NULL) == 0;
}

/* Ends the use of rings in this process, unless the errno tells of a shortage that may pass. */
static void note_failure(int error)
{
    if (error == EMFILE || error == ENFILE || error == ENOMEM || error == EAGAIN)
        return;
    if (!atomic_exchange(&is_forbidden, true))
        log_info("io_uring is not available (%s), so threads make all reads that miss the page cache", strerror(error));
}

static void end_load(struct disk_load *l)
{
    LIST_REMOVE(l, link);
    l->done(l, l->missing_bytes == 0);
}

/* Gives up the loads that are running.  The kernel finishes their reads by itself. */
static void close_ring(void)
{
    if (!ring.is_open)
        return;
    event_del(&ring.event);
    io_uring_queue_exit(&ring.uring);
    ring.running_count = RING_ENTRIES; /* so that done() cannot start a load */
    while (!LIST_EMPTY(&ring.loads))
        end_load(LIST_FIRST(&ring.loads));
    ring.running_count = 0;
    ring.is_open = false;
}

static void take_completions(void)
{
    struct io_uring_cqe *completions[RING_ENTRIES];
    unsigned count = io_uring_peek_batch_cqe(&ring.uring, completions, RING_ENTRIES);

    for (unsigned i = 0; i < count; i++) {
        struct disk_load *l = io_uring_cqe_get_data(completions[i]);

        if (completions[i]->res > 0)
            l->missing_bytes -= (uint64_t)completions[i]->res;
        io_uring_cq_advance(&ring.uring, 1);
        ring.running_count--;
        if (--l->running_count == 0)
            end_load(l);
    }
}

static void on_ring(evutil_socket_t, short, void *)
{
    int queued = (int)io_uring_sq_ready(&ring.uring), submitted = queued > 0 ? io_uring_submit(&ring.uring) : 0;

    if (submitted == queued) {
        take_completions();
        return;
    }
    note_failure(submitted < 0 ? -submitted : EAGAIN);
    close_ring();
}

/* With IORING_SETUP_COOP_TASKRUN, a completion does not interrupt a loop that is running.  Linux before 5.19 rejects it. */
static bool open_ring(void)
{
    int rc = io_uring_queue_init(RING_ENTRIES, &ring.uring, IORING_SETUP_COOP_TASKRUN);

    if (rc != 0) {
        note_failure(-rc);
        return false;
    }
    ring.is_open = true;
    loop_at_end(close_ring);
    event_assign(&ring.event, loop_base(loop_current()), ring.uring.ring_fd, EV_READ | EV_PERSIST, on_ring, NULL);
    if (event_add(&ring.event, NULL) != 0)
        close_ring();
    return ring.is_open;
}

void disk_ring_forgo(void)
{
    ring.is_unwanted = true;
}

bool disk_load_start(struct disk_load *l, const struct disk_range *ranges, uint32_t count)
{
    CHECK(count >= 1 && count <= DISK_LOAD_RANGES_MAX);
    if (is_forbidden || ring.is_unwanted || ring.running_count + count > RING_ENTRIES || (!ring.is_open && !open_ring()))
        return false;
    l->running_count = count;
    l->missing_bytes = 0;
    for (const struct disk_range *range = ranges; range < ranges + count; range++) {
        struct io_uring_sqe *entry = io_uring_get_sqe(&ring.uring);

        CHECK(entry != NULL && range->bytes >= 1 && range->bytes <= sizeof sink);
        io_uring_prep_read(entry, range->fd, sink, range->bytes, range->pos);
        io_uring_sqe_set_data(entry, l);
        l->missing_bytes += range->bytes;
    }
    ring.running_count += count;
    LIST_INSERT_HEAD(&ring.loads, l, link);
    event_active(&ring.event, EV_READ, 0);
    return true;
}
