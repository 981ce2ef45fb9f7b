/* Many mounts may read an LMDB database, but only while none writes it.  So before its first write, a mount claims the database from
 * the holder, and keeps it until it has no lock on the database's lock file.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_CLAIMS_H
#define DFS_GATEWAY_FS_MOUNT_CLAIMS_H

#include "gateway/fs/mount/state.h"

/* Takes in the result that has granted a lock on the file. */
void claims_note_lock(struct mount *m, struct open_file *f, const Fs__Result *result);
/* Call it when the file has lost its last lock. */
void claims_forget(struct open_file *f);

/* If the handle's file must be claimed first, these take the request over and return true.  They then repeat mount_write() or
 * mount_set_attributes(), or fail the request: with EBUSY if another mount uses the database. */
bool claims_defer_write(struct mount *m, struct mount_request *r, struct mount_handle *h, uint64_t offset, struct bytes data,
                        int flags);
bool claims_defer_resize(struct mount *m, struct mount_request *r, const struct mount_attributes *attributes);

#endif
