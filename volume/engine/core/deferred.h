/* The records that an in-place vacuum has not yet copied from the old .dat to the new one.
 *
 * A vacuum frees space by copying a volume's live records into a new data file, B.dat, where B is the volume's base name. An
 * *in-place* vacuum has no room for a copy. It leaves a hole in the new .dat where the live records belong, and swaps the files as
 * usual. The old file stays as B.cpo, and B.cpm maps the hole to it. The records are then copied from the end to the start, and
 * B.cpo is truncated behind them, so its length is the only record of progress. needle/FORMAT.md has the formats.
 *
 *   B.dat   | superblock | hole ............ | copied | appended since |
 *                                            ^ end
 *   B.cpo   | superblock | live | dead | live |
 *
 * The version byte of B.dat has DEFERRED_FLAG for as long as there is a hole, so no other program takes the zeros for records.
 * Without that flag, B.cpo and B.cpm are leftovers. A vacuum that converts the volume to or from erasure coding writes the
 * converted entries in front of the hole.
 *
 * This file has the map and the reads, and deferred_copy.h the copying. Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_CORE_DEFERRED_H
#define DFS_VOLUME_ENGINE_CORE_DEFERRED_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "needle/superblock.h"

#define DEFERRED_SOURCE_SUFFIX ".cpo"
#define DEFERRED_MAP_SUFFIX    ".cpm"
#define DEFERRED_FLAG          0x40u
#define DEFERRED_EXTENT_BYTES  16u

/* A run of adjacent records. It ends where the next one begins in the new file. */
struct deferred_extent {
    uint64_t new_pos, old_pos;
};

/* The map from the hole to the old file. The extents ascend in both files, and do not change once other threads can see them. */
struct deferred {
    struct deferred_extent *extents;
    uint64_t count, cap;
    uint64_t new_end, old_end; /* where the last extent ends in the new and in the old file */
    int old_fd;
    _Atomic uint64_t end;  /* the new file is complete from here on; 0 once DEFERRED_FLAG is cleared */
    atomic_bool is_unread; /* the reads that began before the swap, and use the old file directly, have all ended */
    bool is_reopened;      /* the map was loaded from B.cpm, after the swap had been made durable */
};

/* Returns an empty map, or NULL if memory is exhausted. */
struct deferred *deferred_new(void);
/* Closes old_fd, and frees the map. NULL is allowed. May block. */
void deferred_free(struct deferred *d);
/* Returns whether a record at these positions can be added to the map: it must directly follow the last record in the new file, and
 * must not precede it in the old one. */
bool deferred_can_add(const struct deferred *d, uint64_t new_pos, uint64_t old_pos);
/* Adds a record that deferred_can_add() allows. Returns 0 or DFS_ENOMEM. */
int deferred_add(struct deferred *d, uint64_t new_pos, uint64_t old_pos, uint64_t bytes);
/* Returns the position in the new file of the first live byte at or after old_pos. The map must not be empty. Any thread. */
uint64_t deferred_new_pos(const struct deferred *d, uint64_t old_pos);
/* Returns the value that d->end has when the files are swapped. The bytes from that position on are copied before the swap. The map
 * must not be empty. */
uint64_t deferred_first_end(const struct deferred *d);

/* Writes the map for the new .dat with that superblock, without flushing it. Returns 0, DFS_ENOMEM or an error of disk_write(). */
[[nodiscard]] int deferred_save(const struct deferred *d, const struct superblock *sb, int fd);
/* Reads the map of a .dat with that superblock and length into an empty d. Returns DFS_ECORRUPT if the map is damaged or belongs to
 * another file. The other errors are DFS_ENOMEM and those of disk_read(). */
int deferred_load(struct deferred *d, const struct superblock *sb, uint64_t dat_bytes, int fd);
/* Reads the superblock of a .dat that has DEFERRED_FLAG. Returns 0, DFS_ENOTFOUND if the flag is absent, or an error of
 * disk_read(). */
int deferred_read_superblock(int fd, struct superblock *out);
/* Restores the version byte of a complete .dat from its map, if a power failure has torn the write that cleared DEFERRED_FLAG. Does
 * not flush. Returns 0, or an error of disk_read() or disk_write(). */
int deferred_repair_version(int dat_fd, int map_fd);

/* Reads n bytes at `pos` of the new file from their places in the old one. The extents must cover the range. Returns the errors of
 * disk_read(), or with `cached` those of disk_read_cached(), in which case a loop may call it. */
int deferred_read_old(const struct deferred *d, void *buf, size_t n, uint64_t pos, bool cached);
/* Reads the new file as it will be when it is complete, taking the bytes of the hole from the old file. d may be NULL. The errors
 * are those of deferred_read_old(). Any thread, also while records are being copied. */
int deferred_read(const struct deferred *d, int new_fd, void *buf, size_t n, uint64_t pos, bool cached);

/* Returns whether the byte at `pos` of the new file may not be final, so that it must be read with deferred_read(). d may be NULL.
 * Once the result is false, it stays false. Any thread. */
static inline bool deferred_covers(const struct deferred *d, uint64_t pos)
{
    return d != NULL && pos < atomic_load(&d->end);
}

/* Returns whether an in-place vacuum has yet to finish. d may be NULL. */
static inline bool deferred_is_unfinished(const struct deferred *d)
{
    return deferred_covers(d, 0);
}

#endif
