/* Blocks for a volume to grow into, when the disk has them to spare, and what a cut does to them. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_PREALLOCATE_H
#define DFS_VOLUME_ENGINE_LOCATION_PREALLOCATE_H

#include <stdint.h>

#include "volume/engine/core/disk_location.h"

/* Reserves the first `bytes` bytes of fd, a file in loc's folder (borrowed), without changing its length, if the disk keeps
 * -minFreeSpace and room for one upload then.  0; DFS_EFULL: there is not that much room, and nothing was tried; any other error
 * is of disk_preallocate(), and some blocks may have been given: the caller gives them back.  Never on a loop. */
int volume_preallocate(struct disk_location *loc, int fd, uint64_t bytes);

/* Cuts fd, a .dat that goes on being written, at pos.  With the bytes go the blocks behind them, those too that were reserved: they
 * are asked for again, up to reserved_bytes of the file (0: none).  0, or why it could not be cut; blocks that are not given are no
 * error.  Never on a loop. */
[[nodiscard]] int volume_cut_dat(int fd, uint64_t pos, uint64_t reserved_bytes);
/* The same for fd, the .dat of a volume that is open: nothing stands ahead of its data any more but what is reserved for all of it.
 * Writer thread. */
[[nodiscard]] int volume_cut(struct volume *v, int fd, uint64_t pos);
/* Returns the bytes that the .dat occupies beyond its data: preallocated blocks, zeros written ahead, and the speculative
 * preallocation of XFS. Never on a loop. */
uint64_t volume_unused_bytes(struct volume *v);
/* Whether it may have any.  Holes hide them from volume_unused_bytes(), which must not count more than a trim frees, because a
 * file system with large blocks frees only a part of each hole.  Never on a loop. */
bool volume_needs_trim(struct volume *v);
/* Releases them, and returns how many bytes that has freed. Through volume_on_writer(). */
uint64_t volume_trim(struct volume *v);
/* Where v takes no more puts: behind its limit comes what was promised before (STORE_SLACK_BYTES).  UINT64_MAX without a limit;
 * what its offsets can say ends apart from that.  Writer thread, as all that looks at the limit. */
uint64_t volume_stop_bytes(const struct volume *v);
/* Whether it pays to make room up to this place: not where no puts are taken, nor behind the limit, where few will come. */
bool volume_grows_to(const struct volume *v, uint64_t pos);

/* How much of `bytes` may be preallocated for v: never past its limit, nor past what its offsets can say. */
uint64_t volume_room_bytes(const struct volume *v, uint64_t bytes);

/* A batch will be written to the volume's file at [start_pos, end_pos): sees to it that, where that pays, it finds blocks there,
 * and some more for those to come.  A large write into blocks that are there costs less processor (SPEED.md) and leaves fewer
 * fragments.  zero_ahead_cut() gives back what was not needed; a killed process leaves at most VOLUME_ROOM_MAX, to be written
 * into.  Cannot fail: without, the file grows with its data.  Writer thread. */
#define VOLUME_ROOM_MAX ((uint64_t)64 << 20)
void volume_preallocate_ahead(struct volume *v, uint64_t start_pos, uint64_t end_pos);

#endif
