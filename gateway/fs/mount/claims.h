/* Many mounts may read an LMDB database, but only while none writes it.  So before its first write, a mount claims the database
 * from the holder, and keeps it until it has no lock on the database's lock file.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_CLAIMS_H
#define DFS_GATEWAY_FS_MOUNT_CLAIMS_H

#include "gateway/fs/mount/quota.h"

/* Takes in the result that has granted that thread a lock on the file. */
void claims_note_lock(struct mount *m, struct open_file *f, uint32_t thread, const Fs__Result *result);
/* Whether the file may be a database that another mount has written while a handle without a marker was open. */
bool claims_may_have_torn_reader(const struct open_file *f);

/* Call it when the file has lost its last lock. */
static inline void claims_forget(struct open_file *f)
{
    if (f->unclaimed_database != 0)
        LIST_REMOVE(f, unclaimed_link);
    f->unclaimed_database = 0;
    f->is_for_one_mount = false;
}

/* Has the arguments of mount_set_attributes(). */
typedef void claim_resizer(struct mount *m, struct mount_request *r, uint64_t id, const struct mount_attributes *attributes);

/* If the handle's file must be claimed first, these take the request over and return true.  They then call retry() with the same
 * arguments, or fail the request: with EBUSY if another mount uses the database.  The retry of a resize must not ask again. */
bool claims_defer_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                        int flags, quota_writer *retry);
bool claims_defer_resize(struct mount *m, struct mount_request *r, const struct mount_attributes *attributes, claim_resizer *retry);

#endif
