#include "volume/engine/append/zero_ahead.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "needle/check.h"
#include "needle/idx.h"
#include "net/sys/disk.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/location/preallocate.h"

/* The first window of a volume; each further one is twice as long as the one before, so that few writes cost few zeros. */
#define STEP_MIN ((uint64_t)128 << 10)
/* A batch longer than this is not written over zeros. */
#define BATCH_MAX ((uint64_t)128 << 10)
/* The same for a journal's log in a data directory.  It takes every small write to a virtual disk, and zeros would double what
 * a deep queue costs the device.  A few pages of a database must fit, or they would pause the zeros for its commits, each of which
 * would then wait for a commit of the file system too.  A journal directory keeps BATCH_MAX, because records there carry deferred
 * writes of up to 64 KiB, and each would pause the zeros for all the others. */
#define JOURNAL_BATCH_MAX ((uint64_t)64 << 10)
/* Either of these where that commit waits for two seeks, and so takes as long as some megabytes of zeros. */
#define SEEKING_BATCH_MAX ((uint64_t)512 << 10)
/* Nor are so many after it: where long and short ones mix, the long ones would cover the zeros, and be written twice. */
#define PAUSE_BATCHES 16u

static uint64_t batch_max(const struct volume *v)
{
    if (volume_flushes_seek(v))
        return SEEKING_BATCH_MAX;
    if (disk_type_is_journal(v->location->disk_type))
        return BATCH_MAX;
    return collection_holds_journals(volume_role(v)) ? JOURNAL_BATCH_MAX : BATCH_MAX;
}

void zero_ahead_extend(struct volume *v, uint64_t start_pos, uint64_t end_pos, uint64_t most_bytes)
{
    struct volume_appends *a = &v->appends;
    uint64_t step = a->zero_step == 0 ? STEP_MIN : a->zero_step, to;
    int fd = volume_gen_peek(v)->fd;
    /* The batches of a round share one flush, so they count as one (flush_round.h). */
    uint64_t first_pos = volume_flushes_seek(v) ? v->append_pos : start_pos;

    if (end_pos - first_pos > batch_max(v)) {
        a->zero_pause = PAUSE_BATCHES;
        a->zero_step = 0;
        return;
    }
    if (a->zero_pause > 0) {
        if (first_pos == start_pos)
            a->zero_pause--;
        return;
    }
    if (most_bytes == 0 || end_pos == start_pos || end_pos <= a->zero_end)
        return;
    if (step > most_bytes)
        step = most_bytes;
    to = end_pos + step;
    /* Past what its offsets can say, the file of a killed process would pass for one that needs wider ones. */
    if (!volume_grows_to(v, to) || to > idx_addressable_end(v->offset_width))
        return;
    if (disk_write_zeros(fd, start_pos, to - start_pos) != 0) {
        log_warning("cannot write zeros ahead in '%s.dat' at %" PRIu64 ": %s", v->base, start_pos, strerror(errno));
        (void)volume_cut(v, fd, start_pos); /* zeros that stay are written over, or cut by the next opening */
        return;
    }
    atomic_fetch_add_explicit(&v->location->zeroed_bytes, to - start_pos, memory_order_relaxed);
    a->zero_end = to;
    a->zero_step = 2 * step;
}

void zero_ahead_cut(struct volume *v)
{
    struct volume_gen *g = volume_gen_peek(v);
    const unsigned full = VOLUME_SEALED | VOLUME_MARKED | VOLUME_MARKED_PUTS;
    bool grows = (atomic_load_explicit(&v->no_write, memory_order_relaxed) & full) == 0;

    CHECK(writer_is_current(v->location->inbox));
    if ((atomic_load_explicit(&v->no_write, memory_order_relaxed) & VOLUME_PROTECTED) != 0)
        return;
    if (g == NULL || (v->appends.zero_end <= v->append_pos && v->appends.room_end <= v->append_pos &&
                      (grows || v->preallocated_bytes <= v->append_pos)))
        return;
    if (!grows)
        v->preallocated_bytes = 0; /* others may have that room */
    if (volume_cut(v, g->fd, v->append_pos) != 0)
        log_warning("cannot truncate '%s.dat' to %" PRIu64 ": %s", v->base, v->append_pos, strerror(errno));
}
