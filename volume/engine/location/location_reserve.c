/* Keeps free space in a data directory for the writes with which journals free space.
 *
 *   A WRITE OF A JOURNAL            IS ACCEPTED WHILE IT LEAVES
 *   without the reserve             the floor
 *   a large one, with the reserve   a quarter of the floor: checkpoints and takeovers, which copy a tail before they free it
 *   a small one, with the reserve   a sixteenth of the floor, ballast included: roots, trims and removals
 *
 * The periodic check of free space would come too late to protect the reserve from a fast writer, so the writer thread asks the
 * file system itself, once for every few megabytes. */
#include "needle/err.h"
#include "volume/engine/location/disk_location.h"

/* The floor is -minFreeSpace, but at least this, which holds the tails of several journals. */
#define FLOOR_BYTES ((uint64_t)1 << 30)
/* On a small disk, that minimum is this fraction of the disk instead. */
#define FLOOR_DISK_DIVISOR 8u
#define SMALL_WRITE_BYTES ((uint64_t)256 << 10)
#define CREDIT_BYTES_MAX ((uint64_t)2 << 20)

static const unsigned floor_divisors[RESERVE_LEVELS] = {[RESERVE_NONE] = 1, [RESERVE_LARGE] = 4, [RESERVE_SMALL] = 16};

static uint64_t floor_bytes(const struct disk_location *loc, const struct disk_space *space)
{
    const struct min_free *keep = &loc->min_free;
    uint64_t configured = max_u64(keep->bytes, (uint64_t)((double)space->total_bytes * keep->percent / 100));

    return max_u64(configured, min_u64(FLOOR_BYTES, space->total_bytes / FLOOR_DISK_DIVISOR));
}

int location_reserve_admit(struct disk_location *loc, uint64_t bytes, uint64_t unwritten_bytes, bool uses_reserve)
{
    enum reserve_level level = !uses_reserve ? RESERVE_NONE : bytes > SMALL_WRITE_BYTES ? RESERVE_LARGE : RESERVE_SMALL;
    uint64_t *credit = &loc->journal_credit_bytes[level];
    struct disk_space space;

    if (*credit >= bytes) {
        *credit -= bytes;
        return 0;
    }
    *credit = 0;
    if (disk_location_ask_space(loc, &space) != 0)
        return 0; /* the write itself will tell */
    /* The trash and the ballast are released when a write finds the disk full. */
    uint64_t ballast_bytes = level == RESERVE_SMALL ? location_ballast_bytes(loc) : 0;
    uint64_t usable = space.free_bytes + atomic_load(&loc->trash_bytes) + ballast_bytes;
    uint64_t needed = floor_bytes(loc, &space) / floor_divisors[level] + bytes;

    if (usable >= needed + unwritten_bytes) {
        *credit = min_u64(usable - needed - unwritten_bytes, CREDIT_BYTES_MAX);
        return 0;
    }
    /* The next check then finds the directory low on space, and the masters assign ids elsewhere. */
    if (level == RESERVE_NONE && usable < needed)
        atomic_store(&loc->full_below_bytes, needed + CREDIT_BYTES_MAX);
    return DFS_ENOSPC;
}
