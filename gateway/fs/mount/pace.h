/* Fits the batches, the buffer and the read-ahead of a mount to the limit of its subvolume, so that a write is committed within
 * seconds, and the limit is not spent on what nobody reads.  The holder enforces the limit; this only keeps the mount from taking
 * on more.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_PACE_H
#define DFS_GATEWAY_FS_MOUNT_PACE_H

#include "gateway/fs/mount/state.h"

/* Takes note of the limit in a result, or of its absence. */
void pace_learn(struct mount *m, const Fs__Result *result);
/* The holder has told a read or a write of a needle to wait.  For a write, that is progress, and no sign of an outage. */
void pace_note_wait(struct mount *m, const Fs__Limit *limit, bool is_write);
/* Whether the mount is held to a limit, which is then in m->pace.limit. */
bool pace_is_limited(const struct mount *m);

/* Replaces what a batch counts for. */
void pace_count_batch(struct mount *m, struct pace_share *share, struct pace_share now);
/* The size at which a batch is sealed; at most FS_NEEDLE_BYTES. */
uint32_t pace_batch_bytes(const struct mount *m);
/* Whether writes must wait, because the batches would take the limit too long. */
bool pace_is_buffer_full(const struct mount *m);
/* Whether the open batches alone would make it so.  The oldest must then be sealed. */
bool pace_has_too_much_open(const struct mount *m);

/* Lowers the window of a handle's read-ahead, after it has read so many bytes in sequence. */
uint64_t pace_ahead_bytes(const struct mount *m, uint64_t window_bytes, uint64_t sequential_bytes);

#endif
