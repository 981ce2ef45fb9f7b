/* Chooses the uncached reads that wait for the disk on their event loop's io_uring (the *ring*), and has the ring *load* their
 * bytes into the page cache (ring_read.h).  A *step* is the part of a read that needs the disk.  For a list of ranges it covers
 * several reads, the first of which is the *leader*. */
#include "volume/engine/read/ring_read.h"

#include <stdlib.h>

#include "needle/check.h"
#include "net/sys/disk_ring.h"
#include "net/sys/disk_speed.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/read/listed_reads.h"
#include "volume/engine/read/volume_read.h"

/* The most ranges that all rings together load from one data directory.  A loop would block if they filled the device's queue. */
#define LOCATION_RANGES_MAX 32u

static_assert(2 * RANGE_LIST_MAX <= DISK_LOAD_RANGES_MAX, "each range of a list may also need its header");

struct ring_step {
    struct disk_load load;
    struct needle_read *leader;
    ring_read_done *done;
    struct disk_call call;
    uint64_t began_ns;
    uint32_t range_count;
};

/* Returns the read that follows r in the step of `leader`, or NULL. */
static struct needle_read *next_read(const struct needle_read *leader, struct needle_read *r)
{
    struct listed_read *next = leader->step == NEEDLE_READ_LIST ? CONTAINER_OF(r, struct listed_read, read)->next : NULL;

    return next != NULL ? &next->read : NULL;
}

/* Whether the kind of step may use the ring.  Reader threads keep the steps that read only metadata, prefetch an exact range
 * (r->wanted) or look the key up on the disk, and all steps on a disk with slow reads. */
static bool may_be_short(const struct needle_read *r)
{
    return (r->step == NEEDLE_READ_FETCH || r->step == NEEDLE_READ_LIST) && !r->meta_only && r->wanted.bytes == 0 &&
           !needle_map_may_block(r->gen->map) && !volume_has_slow_reads(r->volume);
}

void ring_read_prepare(struct needle_read *leader)
{
    for (struct needle_read *r = may_be_short(leader) ? leader : NULL; r != NULL; r = next_read(leader, r))
        if (!atomic_exchange(&r->gen->is_ring_checked, true))
            r->gen->suits_ring = disk_ring_prepare(r->gen->fd);
}

/* Appends the file ranges that r will read: its whole record, or else a part of the data, and the header unless that is cached.
 * Returns false if they do not suit the ring. */
static bool add_ranges(const struct needle_read *r, struct disk_range *ranges, uint32_t *count)
{
    const struct volume_gen *g = r->gen;
    uint64_t pos = r->pos, bytes = r->record_bytes;

    if (r->range.bytes != 0) {
        if (r->range.first >= r->value.size)
            return false;
        if (!header_cache_get(&g->headers, r->pos, &(struct needle){.body_bytes = r->value.size}))
            ranges[(*count)++] = (struct disk_range){g->fd, NEEDLE_HEADER_BYTES + 4, r->pos};
        pos += needle_data_offset(g->version) + r->range.first;
        bytes = min_u64(r->range.bytes, r->value.size - r->range.first);
    }
    ranges[(*count)++] = (struct disk_range){g->fd, (uint32_t)bytes, pos};
    return bytes <= DISK_LOAD_BYTES_MAX && g->suits_ring && !deferred_covers(g->deferred, r->pos);
}

/* Whether the disk is healthy and fast.  One that has recently kept a call waiting may have a full queue, which would block a
 * loop. */
static bool is_prompt(struct disk_monitor *m)
{
    return m == NULL || (disk_monitor_state(m) == DISK_HEALTHY && disk_monitor_speed(m) == DISK_FAST);
}

/* Counts the step's load at its directory and its volumes until leave(), which must follow in any case.  Returns whether the load
 * may start: the directory is within its limit, and no file is being truncated or having holes punched. */
static bool enter(const struct ring_step *s)
{
    bool may_load = (s->leader->volume->location->ring_range_count += s->range_count) <= LOCATION_RANGES_MAX;

    for (struct needle_read *r = s->leader; r != NULL; r = next_read(s->leader, r))
        may_load &= ring_gate_enter(&r->volume->ring_gate);
    return may_load;
}

static void leave(const struct ring_step *s)
{
    s->leader->volume->location->ring_range_count -= s->range_count;
    for (struct needle_read *r = s->leader; r != NULL; r = next_read(s->leader, r))
        ring_gate_leave(&r->volume->ring_gate);
}

static void on_loaded(struct disk_load *load, bool is_loaded)
{
    struct ring_step *s = CONTAINER_OF(load, struct ring_step, load);

    leave(s);
    s->done(s->leader, is_loaded, s->call, s->began_ns);
    free(s);
}

bool ring_read_start(struct needle_read *leader, ring_read_done *done)
{
    struct disk_monitor *monitor = leader->volume->location->monitor;
    struct disk_range ranges[DISK_LOAD_RANGES_MAX];
    uint32_t count = 0;

    if (!loop_is_current(leader->loop) || !may_be_short(leader))
        return false;
    for (struct needle_read *r = leader; r != NULL; r = next_read(leader, r))
        if (!add_ranges(r, ranges, &count))
            return false;
    struct ring_step *s = is_prompt(monitor) ? malloc(sizeof *s) : NULL;

    if (s == NULL)
        return false;
    *s = (struct ring_step){.load.done = on_loaded, .leader = leader, .done = done, .range_count = count};
    if (!enter(s) || !disk_load_start(&s->load, ranges, count)) {
        leave(s);
        free(s);
        return false;
    }
    s->began_ns = clock_mono_ns();
    s->call = disk_call_begin(monitor, DISK_IO_READ);
    return true;
}
