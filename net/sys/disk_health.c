/* Turns samples of a disk's I/O into its state. */
#include "net/sys/disk_health.h"

#include <errno.h>

#include "needle/bytes.h"

const char *disk_state_name(enum disk_state state)
{
    static const char *const names[] = {[DISK_HEALTHY] = "healthy", [DISK_STALLED] = "stalled", [DISK_FAILED] = "failed"};

    return names[state];
}

const char *disk_io_name(enum disk_io io)
{
    static const char *const names[] = {[DISK_IO_METADATA] = "file system calls", [DISK_IO_WRITE] = "writes",
                                        [DISK_IO_FLUSH] = "flushes", [DISK_IO_READ] = "reads"};

    return names[io];
}

static void count_wait(uint64_t *wait_ms, bool waits)
{
    *wait_ms = waits ? *wait_ms + DISK_TICK_MS : 0;
}

static void count_waits(struct disk_health *h, const struct disk_sample *now)
{
    const struct disk_sample *last = &h->last;
    bool probe_waits = now->probe.call != 0 && now->probe.call == last->probe.call;
    /* On a saturated disk the probe's flush may queue behind others that do complete. */
    bool queued = now->probe.io == DISK_IO_FLUSH && now->io[DISK_IO_FLUSH].ended != last->io[DISK_IO_FLUSH].ended;

    for (enum disk_io io = 0; io < DISK_IO_KINDS; io++)
        count_wait(&h->io_wait_ms[io], last->io[io].begun > now->io[io].ended && now->io[io].ended == last->io[io].ended);
    count_wait(&h->probe_wait_ms, probe_waits && !queued);
    count_wait(&h->probe_age_ms, probe_waits);
    count_wait(&h->oldest_age_ms, now->oldest != 0 && now->oldest == last->oldest);
}

/* How long the disk has made no progress, and on which kind of I/O. */
static uint64_t longest_wait_ms(const struct disk_health *h, const struct disk_sample *now, enum disk_io *what)
{
    uint64_t age_ms = max_u64(h->probe_age_ms, h->oldest_age_ms), wait_ms = h->probe_wait_ms;

    *what = h->probe_age_ms > 0 ? now->probe.io : DISK_IO_METADATA;
    for (enum disk_io io = 0; io < DISK_IO_KINDS; io++) {
        if (h->io_wait_ms[io] > wait_ms) {
            wait_ms = h->io_wait_ms[io];
            *what = io;
        }
    }
    return age_ms < DISK_OVERDUE_MS ? wait_ms : max_u64(wait_ms, age_ms - DISK_OVERDUE_MS + DISK_STALLED_MS);
}

/* An errno, or 0.  Read errors of real I/O do not count: they mostly come from a few bad sectors, which scrub repairs. */
static int new_error(const struct disk_health *h, const struct disk_sample *now, enum disk_io *what)
{
    if (now->probe.errors >= DISK_PROBE_ERRORS_MAX && now->probe.errors != h->last.probe.errors) {
        *what = now->probe.failed;
        return now->probe.error;
    }
    for (enum disk_io io = DISK_IO_WRITE; io <= DISK_IO_FLUSH; io++) {
        if (now->io[io].errors >= DISK_IO_ERRORS_MAX && now->io[io].errors != h->last.io[io].errors) {
            *what = io;
            return EIO;
        }
    }
    return 0;
}

static void fail(struct disk_health *h, enum disk_io io, int error)
{
    uint32_t doubled_ms = (uint32_t)min_u64(2ull * h->hold_down_ms, DISK_HOLD_DOWN_MAX_MS);

    if (h->status.state != DISK_FAILED)
        h->hold_down_ms = h->relapse_ms > 0 ? doubled_ms : DISK_HOLD_DOWN_MIN_MS;
    h->status = (struct disk_status){.state = DISK_FAILED, .io = io, .error = error};
    h->passing_ms = 0;
}

static void hold_down(struct disk_health *h, const struct disk_sample *now, bool hangs)
{
    bool passed = now->probe.passed != h->last.probe.passed;

    if (hangs || now->probe.errors > 0)
        h->passing_ms = 0;
    else if (passed || h->passing_ms > 0)
        h->passing_ms = (uint32_t)min_u64(h->passing_ms + DISK_TICK_MS, h->hold_down_ms);
    h->status.recover_ms = h->passing_ms > 0 ? (uint32_t)max_u64(h->hold_down_ms - h->passing_ms, DISK_TICK_MS) : 0;
    if (passed && h->passing_ms == h->hold_down_ms) {
        h->status = (struct disk_status){.state = DISK_HEALTHY};
        h->relapse_ms = DISK_RELAPSE_MS;
    }
}

void disk_health_tick(struct disk_health *h, const struct disk_sample *now)
{
    enum disk_io waiting, failing = DISK_IO_METADATA;

    count_waits(h, now);
    uint64_t wait_ms = longest_wait_ms(h, now, &waiting);
    int error = new_error(h, now, &failing);
    bool hangs = wait_ms >= DISK_STALLED_MS;

    if (wait_ms >= DISK_FAILED_MS)
        fail(h, waiting, 0);
    else if (error != 0)
        fail(h, failing, error);
    else if (h->status.state == DISK_FAILED)
        hold_down(h, now, hangs);
    else
        h->status = (struct disk_status){.state = hangs ? DISK_STALLED : DISK_HEALTHY, .io = waiting};
    if (h->status.state == DISK_HEALTHY && h->relapse_ms > 0)
        h->relapse_ms -= DISK_TICK_MS;
    h->status.hangs = hangs;
    h->last = *now;
}

void disk_health_clear(struct disk_health *h)
{
    h->relapse_ms = 0;
    h->hold_down_ms = DISK_HOLD_DOWN_MIN_MS;
    h->passing_ms = 0;
    if (!h->status.hangs)
        h->status = (struct disk_status){.state = DISK_HEALTHY};
}
