/* What a volume remembers of its last move between data directories.  struct volume embeds it, and move/move_mark.h describes the
 * file that stores the mark.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_BASE_VOLUME_MOVE_H
#define DFS_VOLUME_ENGINE_BASE_VOLUME_MOVE_H

#include <stdint.h>

#define MOVE_UUID_BYTES 36u

/* Says that the volume's files were copied from one directory to another, in that generation of its replica set. */
struct move_mark {
    char from_uuid[MOVE_UUID_BYTES + 1], to_uuid[MOVE_UUID_BYTES + 1];
    uint32_t generation;
    bool source_removed;       /* the source's .dat is gone durably */
    bool older_source_remains; /* an earlier move has left its source, so the mark is kept to win against that one */
};

/* Part of struct volume, under its lock. */
struct volume_move {
    struct move_mark mark; /* generation 0: the volume has none */
    bool pending, vouched; /* the volume has a struct pending_move, and that struct's `vouched` (move/store_move.h) */
    bool obsolete;         /* no source has files any more, so the mark is removed once the move is confirmed */
};

#endif
