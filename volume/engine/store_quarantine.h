/* Copies that come and go because their replica sets say so.
 *
 * A copy is set aside by giving its files names that are no volume's: "7.dat" becomes "7.aside-SECOND-dat", which frees the id.
 * The .dat goes first, so after a crash the volume is whole or it is aside.  Calls block unless they say otherwise. */
#ifndef DFS_VOLUME_ENGINE_STORE_QUARANTINE_H
#define DFS_VOLUME_ENGINE_STORE_QUARANTINE_H

#include "volume/engine/store.h"

/* Closes the volume and renames its files, unless they were removed with their folder.  DFS_ENOVOLUME, DFS_ELOADING, DFS_EBUSY,
 * and what the disk says. */
int store_quarantine(struct store *s, uint32_t volume_id);
/* The same for files of that id whose .dat is gone.  Nothing is touched while the volume is served or store_has_unserved(). */
int store_quarantine_leftovers(struct store *s, uint32_t volume_id);
/* Whether the volume is here unmounted, as shards or on a remote tier.  Does not block. */
bool store_has_unserved(struct store *s, uint32_t volume_id);

struct quarantined {
    uint32_t volume_id, dir_index;
    uint64_t since_s, bytes;
    char prefix[256]; /* of the names of its files */
};
/* Of all folders that can be read; *out is malloc'd.  DFS_ENOMEM. */
int store_list_quarantined(struct store *s, struct quarantined **out, uint32_t *count);
/* The log tells how it went. */
int store_remove_quarantined(struct store *s, const struct quarantined *a);

/* store_allocate() in that folder alone. */
int store_allocate_in(struct store *s, uint32_t dir_index, uint32_t volume_id, struct bytes collection, struct replica_placement rp,
                      struct ttl ttl, uint8_t version, char reason[256]);
/* fn is called on the deleting thread when a volume's files are gone, for whatever reason, before the volume leaves the store.  One
 * listener, before volumes are loaded. */
void store_on_delete(struct store *s, void (*fn)(void *arg, uint32_t volume_id), void *arg);

/* Whether files may be made in the folder.  DFS_EREADONLY; DFS_EUNAVAILABLE: it is not the one that was opened. */
int store_dir_writable(struct store *s, uint32_t dir_index);
/* Gives up the folder's reserve for a full disk; false when there is none. */
bool store_dir_release_reserve(struct store *s, uint32_t dir_index);

#endif
