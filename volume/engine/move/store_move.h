/* Moves a volume to another data directory of the same server while it is served (DESIGN.md).
 *
 * The files are copied and verified while writes continue. Then the store *switches* to the copy, and removes the source. The
 * replica set names each replica's directory, so the move stays *pending* until the server confirms that the set has followed. */
#ifndef DFS_VOLUME_ENGINE_MOVE_STORE_MOVE_H
#define DFS_VOLUME_ENGINE_MOVE_STORE_MOVE_H

#include <stdint.h>

struct store;

/* The options, callbacks and results of one move. */
struct store_move {
    /* in */
    uint32_t volume_id, to_dir;
    bool source_may_remain; /* otherwise a read-only source directory is rejected */
    /* Receives the bytes that were read from or written to a directory, or 0 for work that must not be delayed. It may sleep, and
     * cancels the move by returning an error. */
    int (*pace)(void *arg, uint32_t dir_index, uint64_t bytes);
    /* Returns the generation of the volume's replica set, which is not 0. */
    uint32_t (*generation)(void *arg);
    void *arg;

    /* out */
    uint64_t done_bytes, total_bytes; /* pace() may read them */
    bool unreadable;                  /* the move failed because the source cannot read a live record */
    char why[256];                    /* the reason for a failure */
};
/* Copies and verifies the files, switches to the copy, and removes the source. After an error the volume is served from its source
 * as before. Only one move may run for a volume, and it must end before store_stop(). Blocks. DFS_ENOSPC; DFS_EEXIST: the target
 * has files with this id; DFS_ECORRUPT; the errors of store_replica.h, of pace() and of file calls. */
[[nodiscard]] int store_move(struct store *s, struct store_move *m);

/* A move that has switched, but that the replica set may not have followed yet. It survives a restart. */
struct pending_move {
    char from_uuid[40];
    uint32_t generation; /* of the replica set at the switch */
    bool source_removed; /* this move removed the source, which has therefore received no write since */
    bool vouched;        /* the source has received no write, as long as the replica set has that generation */
};
/* Describes the volume's pending move. Returns false if it has none. Any thread; does not block. */
bool store_move_pending(struct store *s, uint32_t volume_id, struct pending_move *out);
/* Declares that the replica set names the volume's present directory. A volume whose source could not be removed accepts writes
 * only from now on. Any thread; does not block. */
void store_move_confirm(struct store *s, uint32_t volume_id);

#endif
