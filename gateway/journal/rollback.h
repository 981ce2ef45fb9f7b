/* Makes the checkpoint of a pin the current one again, in a single commit and without copying a needle.  That commit also sets an
 * undo pin on the checkpoint that it replaces.  A removed journal gets its name back.  One loop, that of the client. */
#ifndef DFS_GATEWAY_JOURNAL_ROLLBACK_H
#define DFS_GATEWAY_JOURNAL_ROLLBACK_H

#include "gateway/journal/root.h"

/* The needles that a checkpoint uses and the journal owns, without the manifest. */
struct needle_set {
    struct journal_needle *v;
    size_t count, cap;
};

/* The caller owns it, zeroes it, sets the fields down to done(), and keeps it and what it points to until done(). */
struct journal_rollback {
    uint64_t journal_id;
    uint64_t next_epoch;      /* one more than that of the released register from which the following fields were read */
    const char *pin;          /* an undo pin is dropped by the same commit */
    struct bytes manifest;    /* of the pin */
    struct needle_set target; /* of the pin; it is sorted in place */
    struct needle_set current;
    void *arg;
    /* Once, never inside the start.  DFS_EAGAIN: the journal may have a tail.  DFS_ETOOBIG: there is no room for the undo pin.
     * DFS_EDENIED: a guest has the disk.  DFS_EEXIST: another journal has the name of this removed one.  Those of
     * journal_ops.closed(). */
    void (*done)(struct journal_rollback *r, int rc);

    char error[JOURNAL_ERROR_MAX];
    struct journal *journal; /* until done(); journal_abort() ends the rollback as a crash would */
};

/* Returns 0 if done() will be called; DFS_ENOMEM, DFS_EINVAL. */
int journal_rollback_start(const struct journal_client *client, struct journal_rollback *r);

#endif
