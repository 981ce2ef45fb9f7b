/* Measures and releases the blocks that a volume holds beyond its data. */
#include <inttypes.h>

#include "needle/check.h"
#include "net/sys/log.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/records/file_check.h"

/* Fewer blocks than this past the end of the data may be the file system's own. */
#define UNUSED_MIN ((uint64_t)64 << 10)

int volume_cut_dat(int fd, uint64_t pos, uint64_t reserved_bytes)
{
    int rc = disk_truncate(fd, pos);

    if (rc == 0 && reserved_bytes > pos)
        (void)disk_preallocate(fd, pos, reserved_bytes - pos);
    return rc;
}

int volume_cut(struct volume *v, int fd, uint64_t pos)
{
    CHECK(writer_is_current(v->location->inbox));
    v->appends.zero_end = v->appends.room_end = 0;
    ring_gate_close(&v->ring_gate);
    int rc = volume_cut_dat(fd, pos, v->preallocated_bytes);

    ring_gate_open(&v->ring_gate);
    return rc;
}

static uint64_t allocated_bytes(int fd)
{
    struct stat st;

    return disk_fstat(fd, &st) == 0 ? (uint64_t)st.st_blocks * S_BLKSIZE : 0;
}

static bool may_trim(const struct volume *v)
{
    return (atomic_load(&v->no_write) & ~(unsigned)(VOLUME_DISK_LOW | VOLUME_SEALED)) == 0 &&
           atomic_load(&v->appends.trimmed_pos) != atomic_load(&v->dat_bytes);
}

static uint64_t excess_bytes(struct volume *v, bool adds_holes)
{
    struct volume_gen *g = may_trim(v) ? volume_gen_ref(v) : NULL;
    uint64_t bytes = g != NULL ? allocated_bytes(g->fd) : 0;

    if (g != NULL && adds_holes)
        bytes += atomic_load(&g->punch.punched_bytes);
    volume_gen_unref(g);
    bytes -= min_u64(bytes, atomic_load(&v->dat_bytes));
    return bytes < UNUSED_MIN ? 0 : bytes;
}

uint64_t volume_unused_bytes(struct volume *v)
{
    return excess_bytes(v, false);
}

bool volume_needs_trim(struct volume *v)
{
    return excess_bytes(v, true) > 0;
}

uint64_t volume_trim(struct volume *v)
{
    const struct volume_gen *g = volume_gen_peek(v);

    if (g == NULL || !may_trim(v) || volume_file_check_open(v, g, v->append_pos, false) != 0 || !may_trim(v))
        return 0; /* the check may find it write-protected */
    if (v->preallocated_bytes > v->append_pos)
        log_info("volume %" PRIu32 " releases %" PRIu64 " preallocated bytes: its disk is running out of space", v->id,
                 v->preallocated_bytes - v->append_pos);
    uint64_t before = allocated_bytes(g->fd);
    v->preallocated_bytes = 0;
    atomic_store(&v->appends.trimmed_pos, v->append_pos);
    return volume_cut(v, g->fd, v->append_pos) == 0 ? before - min_u64(before, allocated_bytes(g->fd)) : 0;
}
