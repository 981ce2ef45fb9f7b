/* Copies the files of a volume byte for byte into another data directory, for a move (store_move.h). Internal to the engine.
 *
 * The volume is served meanwhile, so the copy goes in *rounds*, each of which copies what was appended during the one before.
 * Writes are held only for the last round. The copy reads through a replica view (replica/replica_view.h) and writes through an
 * arrival (store_raw.h), as the two sides of VolumeCopy do. Calls block; one thread uses a copy. */
#ifndef DFS_VOLUME_ENGINE_MOVE_MOVE_COPY_H
#define DFS_VOLUME_ENGINE_MOVE_MOVE_COPY_H

#include "volume/engine/location/trash_dir.h"
#include "volume/engine/move/store_move.h"
#include "volume/engine/replica/replica_view.h"
#include "volume/engine/store_raw.h"

enum move_pace { MOVE_PACED, MOVE_CATCHING_UP, MOVE_HELD /* writes wait, so the copy is neither delayed nor cancelled */ };

struct move_copy {
    struct store_move *order; /* what the caller of store_move() asked for */
    struct replica_view view; /* of the source */
    struct arrival arrival;   /* its volume is the target */
    enum move_pace pace;
    uint64_t dat_end, idx_end; /* of the source, as last read on its writer thread */
    uint64_t unreadable_pieces;
    char *buf; /* RAW_PIECE_BYTES */
};

/* Formats the reason for a failure into c->order->why, unless that has one already, and returns rc. */
int move_fail(struct move_copy *c, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Returns an error if the move is cancelled, the volume is closing, or one of the directories is out of service. */
int move_check(struct move_copy *c);

/* Copies the .dat and .idx up to dat_end and idx_end, flushes them, and verifies the new bytes by reading them from the disk. */
[[nodiscard]] int move_copy_round(struct move_copy *c);
/* Copies the volume's trash segments, the files that keep its deleted blobs for undo. */
[[nodiscard]] int move_copy_segments(struct move_copy *c);
/* Builds the target's map up to the source's checkpoint, so that opening the target has little to add. */
void move_copy_build_map(struct move_copy *c);
/* Copies and flushes what changes in place: the superblock, .vif, checkpoint and the trash's rollbacks. Writes must be held. */
[[nodiscard]] int move_copy_metadata(struct move_copy *c);

/* Returns whether the trash file belongs to the served volume, and so moves with it, and not to a dropped one. */
static inline bool move_takes_trash_file(const struct trash_file *f)
{
    return strcmp(f->suffix, TRASH_SEGMENT_SUFFIX) == 0 || strcmp(f->suffix, TRASH_ROLLBACK_SUFFIX) == 0;
}

#endif
