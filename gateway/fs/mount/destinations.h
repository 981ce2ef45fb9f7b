/* What a mount keeps for each collection that it writes to, so that one which is full or offline stops only its own
 * writers.  Private to this directory; the mount's loop. */
#ifndef DFS_GATEWAY_FS_MOUNT_DESTINATIONS_H
#define DFS_GATEWAY_FS_MOUNT_DESTINATIONS_H

#include "gateway/fs/mount/state.h"

/* Both are for the whole mount, which begins with the base. */
void destinations_init(struct mount *m);
void destinations_release(struct mount *m);
/* Finds or adds the one with a name from a result.  It stays as long as the mount.  NULL: memory has run out. */
struct destination *destination_get(struct mount *m, const char *collection);
/* Takes note of what a usage says about the space in its collection, and returns that.  NULL: memory has run out. */
struct destination *destinations_learn(struct mount *m, const Fs__Usage *usage);
/* The one that the last usage of a subvolume has named, or for 0 that of the file system.  NULL: there has been none. */
struct destination *destination_of_subvolume(const struct mount *m, uint64_t subvolume);
/* The one that gets the new data of a file. */
struct destination *destination_of(struct mount *m, const struct vnode *v);

/* Whether a write must wait for the buffer.  A collection within its share of the buffer never waits for the others,
 * except under a limit, which they share. */
bool destination_is_throttled(const struct mount *m, const struct destination *d);
/* Whether a needle is being written to it, or waits for that. */
bool destination_has_writes(const struct destination *d);
/* Whether the mount has several collections, and none of the writes to one of them has ended for MOUNT_OUTAGE_MS. */
bool destinations_have_stalled(const struct mount *m);
/* Whether it is so for the one that the file's oldest batch goes to. */
bool file_is_stalled(const struct mount *m, const struct open_file *f);

#endif
