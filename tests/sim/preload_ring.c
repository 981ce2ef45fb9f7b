/* The functions of liburing that are not inline, for reads that only fill the page cache (net/sys/disk_ring.h): no byte is copied.
 * The descriptor of a ring is a timer, which is due when its next read is. */
#include <liburing.h>
#include <stdlib.h>
#include <sys/timerfd.h>
#include <unistd.h>

#include "tests/sim/preload.h"

#define ENTRIES_MAX 128u

struct ring {
    struct io_uring_sqe entries[ENTRIES_MAX]; /* first, so that the caller's struct points to the ring */
    struct io_uring_cqe completions[ENTRIES_MAX];
    unsigned entries_head, completions_head;
    uint32_t read_count;
    struct ring_read {
        struct file_load load;
        uint64_t user_data;
    } reads[ENTRIES_MAX];
};

static struct ring *ring_of(const struct io_uring *uring)
{
    return (struct ring *)uring->sq.sqes;
}

static void set_timer(const struct io_uring *uring)
{
    const struct ring *r = ring_of(uring);
    uint64_t due_ns = NEVER;

    for (const struct ring_read *read = r->reads; read < r->reads + r->read_count; read++)
        due_ns = read->load.due_ns < due_ns ? read->load.due_ns : due_ns;
    uint64_t ns = due_ns == NEVER ? 0 : due_ns > world->now_ns ? due_ns - world->now_ns : 1;

    timerfd_settime(uring->ring_fd, 0, &(struct itimerspec){.it_value = {(time_t)(ns / (1000 * MS)), (long)(ns % (1000 * MS))}},
                    NULL);
}

EXPORT int io_uring_queue_init(unsigned entries, struct io_uring *uring, unsigned)
{
    if (self == NULL || entries > ENTRIES_MAX)
        return -ENOSYS;
    int fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);

    if (fd == -1)
        return -errno;
    struct ring *r = calloc(1, sizeof *r);

    if (r == NULL) {
        close(fd);
        return -ENOMEM;
    }
    *uring =
        (struct io_uring){.sq = {.khead = &r->entries_head, .sqes = r->entries, .ring_mask = entries - 1, .ring_entries = entries},
                          .cq = {.khead = &r->completions_head},
                          .ring_fd = fd};
    return 0;
}

EXPORT void io_uring_queue_exit(struct io_uring *uring)
{
    struct ring *r = ring_of(uring);

    for (const struct ring_read *read = r->reads; read < r->reads + r->read_count; read++)
        file_load_abandon(&read->load);
    close(uring->ring_fd);
    free(r);
}

EXPORT int io_uring_submit(struct io_uring *uring)
{
    struct ring *r = ring_of(uring);
    int count = 0;

    for (; r->entries_head != uring->sq.sqe_tail; r->entries_head++, count++) {
        const struct io_uring_sqe *entry = &r->entries[r->entries_head & uring->sq.ring_mask];

        if (entry->opcode != IORING_OP_READ || r->read_count == ENTRIES_MAX)
            world_fail("only a limited number of reads is simulated on a ring");
        r->reads[r->read_count++] = (struct ring_read){file_load_start(entry->fd, entry->off, entry->len), entry->user_data};
    }
    set_timer(uring);
    return count;
}

/* The caller must consume all that it gets. */
EXPORT unsigned io_uring_peek_batch_cqe(struct io_uring *uring, struct io_uring_cqe **out, unsigned count_max)
{
    struct ring *r = ring_of(uring);
    unsigned count = 0;

    for (struct ring_read *read = r->reads; read < r->reads + r->read_count && count < count_max;) {
        int result = file_load_result(&read->load);

        if (result == -EINPROGRESS) {
            read++;
            continue;
        }
        out[count] = &r->completions[count];
        out[count]->user_data = read->user_data;
        out[count++]->res = result;
        *read = r->reads[--r->read_count];
    }
    set_timer(uring);
    return count;
}
