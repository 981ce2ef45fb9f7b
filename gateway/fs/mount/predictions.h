/* Tells whether exclusive leases make the result of a change certain, and applies that result to the cache as the holder will apply
 * it to its rows.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_PREDICTIONS_H
#define DFS_GATEWAY_FS_MOUNT_PREDICTIONS_H

#include "gateway/fs/mount/operation.h"

/* The caller zeroes it, and sets the first two fields.  It is valid until control returns to the loop. */
struct prediction {
    struct operation *op;
    Fs__Call *call;

    struct vnode *subject;     /* the inode that the call is about */
    uint64_t shared_directory; /* after a failed check: one whose lease would have had to be exclusive, or 0 */

    /* private */
    struct vnode *directory, *new_directory, *replaced;
    Fs__Expectation expected, expected_target;
};

/* Returns whether the change is certain to succeed, and then completes the call for a Batch.  It changes no state. */
bool prediction_check(struct prediction *p);
/* Shows the change in the cache, once it is the last of the backlog. */
void prediction_apply(const struct prediction *p);
/* Whether the lease on the home of a file is exclusive, and the mount may buffer its commits. */
bool prediction_covers_file(struct operation *op, const struct vnode *v);

#endif
