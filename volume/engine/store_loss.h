/* The loss mark of a replica, which says that it lacks writes that it had acknowledged.
 *
 * Opening a volume sets the mark (open/load_loss.c) before it repairs the files, because the repair removes the evidence.  The mark
 * is kept in the volume's checkpoint file.  A *peer* is another replica of the volume.  A loss is *open* while a peer may still
 * supply the writes, and the replica must not be taken for current until then.  The engine itself serves a marked volume like any
 * other. */
#ifndef DFS_VOLUME_ENGINE_STORE_LOSS_H
#define DFS_VOLUME_ENGINE_STORE_LOSS_H

#include <stdint.h>

struct store;

/* The states of the loss mark.  The numbers are stored in checkpoint files, so they must not change. */
enum loss {
    LOSS_NONE = 0,
    LOSS_SUSPECTED = 1, /* open: all its files were put back to an older state, or may have got outdated records from a peer */
    LOSS_PROVEN = 2,    /* open: records that had been flushed are gone */
    LOSS_FINAL = 3,     /* no peer had those records; this is reported until an operator accepts it */
};

static inline bool loss_is_open(enum loss loss)
{
    return loss == LOSS_SUSPECTED || loss == LOSS_PROVEN;
}

/* Returns the volume's loss mark, or LOSS_NONE if the volume is absent or has not been opened.  Any thread; does not block. */
enum loss store_loss(struct store *s, uint32_t volume_id);

/* The next three calls take effect at once, and become durable within seconds.  Any thread; they do not block. */

/* Ends an open loss, because no peer has more to supply.  A proven loss becomes final, unless the replica was `reconciled` with its
 * peers and its data file has thereby regained the length that it had lost. */
void store_loss_close(struct store *s, uint32_t volume_id, bool reconciled);
/* Sets LOSS_FINAL for a loss that a master found.  Does nothing if the volume already has a mark or damaged files, because those
 * have a repair of their own. */
void store_loss_declare(struct store *s, uint32_t volume_id);
/* Removes the mark, and thereby accepts the loss. */
void store_loss_accept(struct store *s, uint32_t volume_id);

/* Gives up the missing end of a truncated data file: opens a proven loss, and has the volume reopened and repaired.  Until this
 * call, such a volume waits for the missing part to be put back.  It is read-only if the file was already too short when it was
 * opened, and offline if it was truncated later.  Returns false, and does nothing, for any other volume.  Any thread; does not
 * block. */
bool store_loss_concede_truncation(struct store *s, uint32_t volume_id);

/* If is_open is true, sets LOSS_SUSPECTED unless a loss is open already.  If it is false, removes the mark of an open loss.  The
 * change is durable on return.  Blocks; the errors are those of store_replica.h. */
int store_loss_set_open(struct store *s, uint32_t volume_id, bool is_open);

#endif
