/* Moves a volume to another data directory of the same server while it is served (DESIGN.md).
 *
 * The files are copied and verified while writes continue. Then the store *switches* to the copy, and removes the source. The
 * masters record the directory of each replica in the volume's *replica set*, whose *generation* rises with each change. The move
 * stays *pending* until the server confirms that the set names the new directory. */
#ifndef DFS_VOLUME_ENGINE_MOVE_STORE_MOVE_H
#define DFS_VOLUME_ENGINE_MOVE_STORE_MOVE_H

#include <stdint.h>

struct store;

/* The options, callbacks and results of one move. */
struct store_move {
    /* Set by the caller. */
    uint32_t volume_id, to_dir;
    bool source_may_remain; /* allows a move from a read-only directory, where the source's files cannot be removed */
    /* Lets the caller limit the rate. It is called with the bytes that were read from or written to a directory, or with 0 during
     * work that must not be delayed. It may sleep, and cancels the move by returning an error. */
    int (*pace)(void *arg, uint32_t dir_index, uint64_t bytes);
    /* Returns the generation of the volume's replica set, which is not 0. */
    uint32_t (*generation)(void *arg);
    void *arg;

    /* Set by store_move(). */
    uint64_t done_bytes, total_bytes; /* the progress of the copy, which pace() may read */
    bool unreadable;                  /* the move failed because the source cannot read a live record */
    char why[256];                    /* the reason for a failure */
};
/* Copies and verifies the files, switches to the copy, and removes the source. After an error the volume is served from its source
 * as before. Only one move may run for a volume, and it must end before store_stop(). Blocks. Returns DFS_EEXIST if the target has
 * files with this id. The other errors are DFS_ENOSPC, DFS_ECORRUPT, and those of store_replica.h, of pace() and of file calls. */
[[nodiscard]] int store_move(struct store *s, struct store_move *m);

/* A move that has switched to the copy, while the replica set may still name the old directory. It survives a restart. */
struct pending_move {
    char from_uuid[40];
    uint32_t generation; /* the generation that the replica set had at the switch */
    bool source_removed; /* this move removed the source, which has therefore received no write since */
    /* The source is known to have no write that the copy lacks, as long as the replica set has that generation.  This is false only
     * if the server has restarted, and could not establish it. */
    bool vouched;
};
/* Describes the volume's pending move. Returns false if it has none. Any thread; does not block. */
bool store_move_pending(struct store *s, uint32_t volume_id, struct pending_move *out);
/* Declares that the replica set names the volume's present directory. A volume whose source could not be removed accepts writes
 * only from now on. Any thread; does not block. */
void store_move_confirm(struct store *s, uint32_t volume_id);

#endif
