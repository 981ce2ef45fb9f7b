/* Keeps the last free space of a data directory for the work that frees space.
 *
 *   A WRITE                          IS ACCEPTED WHILE IT LEAVES
 *   of a blob                        -minFreeSpace
 *   of S3 or a journal               the floor: the same, but at least what `auto` gives on a small disk
 *   of a coded volume's repair       half of the floor, and room for the re-encode that waits for this replica
 *   to a staging file                a quarter of -minFreeSpace, since the space returns when the upload ends
 *   with reserve=true, a large one   a quarter of the floor: records, cleaning, compactions and repair
 *   the same, with remaining > 0     an eighth of the floor, and room for those bytes: a checkpoint's copy of its tail
 *   a small one, or remaining=0      a sixteenth of the floor, ballast included: manifests, roots, trims and removals
 *
 * A checkpoint frees its tail only when it has copied all of it. If many each copied a part, none could finish. So a write of a
 * copy is accepted only if the rest of that copy fits too, as in the banker's algorithm: the checkpoint that wrote last can always
 * finish, and it then returns what it has taken. This needs no state here, and no agreement among the gateways.
 *
 * The free space of a journal directory belongs to the system, so no write there goes below the floor.
 *
 * Tombstones and vacuum may use the rest. The periodic check of free space would come too late to protect the reserve from a fast
 * writer, so the writer thread asks the file system itself, once for every few megabytes. */
#include "needle/err.h"
#include "net/cluster/space_floor.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/location/location_space.h"
#include "volume/engine/location/preallocate.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/location/trash_dir.h"

#define AUTO_HYSTERESIS_BYTES ((uint64_t)8 << 20)
#define HYSTERESIS_DIVISOR 8u /* of a small reserve, so that what cleaners gain with it lets writes resume */
#define LARGE_DIVISOR 4u
#define COPY_DIVISOR 8u
#define SMALL_DIVISOR 16u
#define SMALL_WRITE_BYTES ((uint64_t)256 << 10)
#define CREDIT_BYTES_MAX ((uint64_t)2 << 20)

uint64_t min_free_bytes(struct min_free keep, uint64_t total_bytes)
{
    uint64_t bytes = max_u64(keep.bytes, (uint64_t)((double)total_bytes * keep.percent / 100));

    if (keep.is_auto)
        bytes = max_u64(bytes, space_floor_bytes(total_bytes));
    return max_u64(bytes, bytes / 2 + keep.coded_bytes); /* the other half remains for tombstones */
}

struct min_free disk_location_min_free(const struct disk_location *loc)
{
    struct min_free keep = loc->min_free;

    keep.coded_bytes = shard_dir_reserve_bytes(loc);
    return keep;
}

uint64_t min_free_resume_bytes(struct min_free keep, uint64_t total_bytes)
{
    uint64_t bytes = min_free_bytes(keep, total_bytes);

    return bytes + (keep.is_auto ? min_u64(bytes / HYSTERESIS_DIVISOR, AUTO_HYSTERESIS_BYTES) : bytes / 4);
}

static uint64_t kept_bytes(const struct disk_location *loc, enum reserve_level level, uint64_t remaining_bytes,
                           uint64_t total_bytes)
{
    struct min_free keep = disk_location_min_free(loc);
    uint64_t bytes = min_free_bytes(keep, total_bytes);
    uint64_t floor = max_u64(bytes, space_floor_bytes(total_bytes));

    if (level == RESERVE_BLOB)
        return bytes;
    if (level == RESERVE_CODED)
        return min_u64(bytes, max_u64(floor / 2, keep.coded_bytes + min_free_bytes(loc->min_free, total_bytes) / COPY_DIVISOR));
    /* The extra quarter is for the small writes of others meanwhile. The limit exceeds any tail that today's gateways write. */
    if (level == RESERVE_COPY)
        return floor / COPY_DIVISOR + min_u64(min_u64(remaining_bytes, floor) / 4 * 5, floor / 2);
    return level == RESERVE_NONE ? floor : floor / (level == RESERVE_LARGE ? LARGE_DIVISOR : SMALL_DIVISOR);
}

static enum reserve_level level_of(enum collection_role role, uint64_t bytes, struct reserve_claim claim)
{
    if (claim.kind == CLAIM_CODED && !collection_holds_journals(role))
        return RESERVE_CODED;
    if (role == COLLECTION_USER)
        return RESERVE_BLOB;
    if (claim.kind != CLAIM_NONE && role == COLLECTION_FS) /* cleaning and repair, which leave the rest to the journals */
        return RESERVE_LARGE;
    if (claim.kind == CLAIM_NONE || !collection_holds_journals(role))
        return RESERVE_NONE;
    if (bytes <= SMALL_WRITE_BYTES)
        return RESERVE_SMALL;
    if (claim.kind != CLAIM_CHECKPOINT)
        return RESERVE_LARGE;
    return claim.remaining_bytes > 0 ? RESERVE_COPY : RESERVE_SMALL;
}

static uint64_t unused_bytes(struct disk_location *loc)
{
    struct volume **list;
    uint32_t count;
    uint64_t bytes = 0;

    if (store_volumes(loc->store, &list, &count) != 0)
        return 0;
    for (uint32_t i = 0; i < count; i++)
        if (list[i]->location == loc)
            bytes += volume_unused_bytes(list[i]);
    store_volumes_free(list, count);
    return bytes;
}

/* Returns the free bytes, after trying to reach `wanted`. Preallocated blocks cannot be released while their volume is being
 * written, so they count as free until the periodic check releases them. */
static uint64_t find_room(struct disk_location *loc, struct disk_space *space, uint64_t wanted)
{
    if (space->free_bytes >= wanted)
        return space->free_bytes;
    uint64_t unused = unused_bytes(loc);
    if (space->free_bytes + unused < wanted && trash_dir_make_room(loc, wanted - unused))
        (void)disk_location_ask_space(loc, space);
    return space->free_bytes + unused;
}

int location_reserve_admit(struct disk_location *loc, enum collection_role role, uint64_t bytes, uint64_t unwritten_bytes,
                           struct reserve_claim claim)
{
    enum reserve_level level = disk_type_is_journal(loc->disk_type) ? RESERVE_NONE : level_of(role, bytes, claim);
    uint64_t *credit = &loc->credit_bytes[level];
    struct disk_space space;

    if (*credit >= bytes && level != RESERVE_COPY) { /* each copy has its own limit */
        *credit -= bytes;
        return 0;
    }
    *credit = CREDIT_BYTES_MAX;
    if (disk_location_ask_space(loc, &space) != 0)
        return 0; /* the write itself will report the error */
    uint64_t kept = kept_bytes(loc, level, claim.remaining_bytes, space.total_bytes), needed = kept + bytes + unwritten_bytes;
    if (kept == 0)
        return 0;
    uint64_t room = find_room(loc, &space, needed);
    /* Once another program has used ext4's blocks for root, released ballast does not show as free, so only the write can tell. */
    if (level == RESERVE_SMALL && space.free_bytes == 0) {
        *credit = 0;
        return location_ballast_admit_delete(loc);
    }
    room += level == RESERVE_SMALL ? location_ballast_bytes(loc) : 0;
    *credit = min_u64(room - min_u64(room, needed), CREDIT_BYTES_MAX);
    if (room >= needed)
        return 0;
    /* The masters must assign ids elsewhere, unless the directory lacks room only for an unusually large write. A backfill cannot
     * do without its record, so the directory stays low until that fits, unless it is out of all proportion to the disk. */
    bool is_backfill = claim.kind == CLAIM_BACKFILL || claim.kind == CLAIM_CODED;
    uint64_t backfill_bytes = is_backfill ? location_capacity_bytes(loc, &space) / 2 : 0;
    uint64_t usual = kept + min_u64(bytes, max_u64(loc->shared->options.stage_bytes, backfill_bytes));
    if (level <= RESERVE_NONE && room < usual)
        disk_location_set_low(loc, &space, usual + min_u64(kept / HYSTERESIS_DIVISOR, CREDIT_BYTES_MAX));
    return DFS_ENOSPC;
}

int location_reserve_admit_staging(struct disk_location *loc, uint64_t bytes)
{
    struct disk_space space;

    if (disk_location_ask_space(loc, &space) != 0)
        return 0;
    uint64_t kept = min_free_bytes(loc->min_free, space.total_bytes) / LARGE_DIVISOR;
    return kept == 0 || find_room(loc, &space, kept + bytes) >= kept + bytes ? 0 : DFS_ENOSPC;
}
