/* What a volume remembers of its last move between data directories.  struct volume embeds it, and move/move_mark.h describes the
 * file that stores the mark.  Internal to the engine.
 *
 * A move copies the volume's files from a *source* directory, and then removes them there.  The *mark* beside the copy tells a
 * later start which files are current.  The move is *pending* until it is confirmed that the masters know the new directory. */
#ifndef DFS_VOLUME_ENGINE_BASE_VOLUME_MOVE_H
#define DFS_VOLUME_ENGINE_BASE_VOLUME_MOVE_H

#include <stdint.h>

#define MOVE_UUID_BYTES 36u

/* Says that the volume's files were copied from one directory to another.  `generation` is the number that the volume's replica set
 * had then, which rises with each change of the set. */
struct move_mark {
    char from_uuid[MOVE_UUID_BYTES + 1], to_uuid[MOVE_UUID_BYTES + 1];
    uint32_t generation;
    bool source_removed; /* the source's .dat is gone durably */
    /* An earlier move left its source behind, so the mark is kept to show that those files are outdated. */
    bool older_source_remains;
};

/* Part of struct volume, under its lock. */
struct volume_move {
    struct move_mark mark; /* its generation is 0 if the volume has no mark */
    bool pending, vouched; /* the move is pending; the source has had no write, as long as the set keeps the mark's generation */
    bool obsolete;         /* no source has files any more, so the mark is removed once the move is confirmed */
};

#endif
