/* Copies the files of a volume byte for byte into another data directory, for a move (store_move.h). Internal to the engine.
 *
 * The volume is served meanwhile, so the copy goes in *rounds*, each of which copies what was appended during the one before.
 * Writes are held only for the last round. The copy reads the source through a *view* (replica/replica_view.h), and writes the
 * target as an *arrival*, a set of files with temporary names (store_raw.h). A copy between two servers uses the same two
 * interfaces. Calls block; one thread uses a copy. */
#ifndef DFS_VOLUME_ENGINE_MOVE_MOVE_COPY_H
#define DFS_VOLUME_ENGINE_MOVE_MOVE_COPY_H

#include "volume/engine/location/trash_dir.h"
#include "volume/engine/move/store_move.h"
#include "volume/engine/replica/replica_view.h"
#include "volume/engine/store_raw.h"

enum move_pace { MOVE_PACED, MOVE_CATCHING_UP, MOVE_HELD /* writes wait, so the copy is neither delayed nor cancelled */ };

struct move_copy {
    struct store_move *order; /* what the caller of store_move() asked for */
    struct replica_view view; /* reads the source volume */
    struct arrival arrival;   /* writes the target's files; arrival.volume is the target */
    enum move_pace pace;
    uint64_t dat_end, idx_end; /* the lengths of the source's .dat and .idx, as last read on its writer thread */
    uint64_t unreadable_pieces;
    char *buf; /* the copy buffer, of RAW_PIECE_BYTES */
};

/* Formats the reason for a failure into c->order->why, unless that has one already, and returns rc. */
int move_fail(struct move_copy *c, int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));
/* Returns an error if the move is cancelled, the volume is closing, or one of the directories is out of service. */
int move_check(struct move_copy *c);

/* Copies the .dat and .idx up to dat_end and idx_end, flushes them, and verifies the new bytes by reading them from the disk. */
[[nodiscard]] int move_copy_round(struct move_copy *c);
/* Copies the volume's trash segments, the files that keep its deleted blobs for undo. */
[[nodiscard]] int move_copy_segments(struct move_copy *c);
/* Builds the target's map from keys to records, as far as the source's last checkpoint has recorded the index as intact. Opening
 * the target then has little to add. */
void move_copy_build_map(struct move_copy *c);
/* Copies and flushes what changes in place, and so cannot be copied in rounds: the superblock, the .vif, the checkpoint, and the
 * trash's files of rolled-back writes. Writes must be held. */
[[nodiscard]] int move_copy_metadata(struct move_copy *c);

/* Returns whether the trash file moves with the volume. Files with the volume's dead records do, and the files of an earlier,
 * deleted volume do not. */
static inline bool move_takes_trash_file(const struct trash_file *f)
{
    return strcmp(f->suffix, TRASH_SEGMENT_SUFFIX) == 0 || strcmp(f->suffix, TRASH_ROLLBACK_SUFFIX) == 0;
}

#endif
