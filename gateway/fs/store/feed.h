/* The inodes that were changed last, in a ring in the holder's memory.  Mounts poll it in order to revalidate their caches.  An
 * entry may be that of an attempt which the map has discarded.  One thread. */
#ifndef DFS_GATEWAY_FS_STORE_FEED_H
#define DFS_GATEWAY_FS_STORE_FEED_H

#include "gateway/service/arena.h"
#include "net/pb/fs.pb-c.h"

#define FS_FEED_ENTRIES    65536u
#define FS_FEED_RESULT_MAX 16384u /* a reader that is behind by more entries of others is reset */

struct fs_feed {
    uint64_t id, position;
    struct fs_feed_entry *ring; /* NULL in a feed that stays empty */
};

/* Begins a feed with a random id above 1.  DFS_ENOMEM. */
int fs_feed_init(struct fs_feed *f);
void fs_feed_release(struct fs_feed *f);
/* The client is 0 for a change that every mount must learn of. */
void fs_feed_add(struct fs_feed *f, uint64_t inode, uint64_t subvolume, uint64_t client, bool has_lost_name, bool has_same_data);
/* Tells the other clients that their leases on the directory are recalled. */
void fs_feed_add_recall(struct fs_feed *f, uint64_t directory, uint64_t subvolume, uint64_t client);
/* Sets `is_reset`, or lists the entries that the sender of the call has not seen: those of the subvolume, unless that is 0.
 * DFS_ENOMEM. */
int fs_feed_read(const struct fs_feed *f, const Fs__Call *call, uint64_t subvolume, struct arena *a, Fs__Feed *out);

#endif
