/* Creates replicas, and *quarantines* those that the masters no longer want: it takes them out of service, but keeps their files.
 *
 * Quarantine renames the files, for example "7.dat" to "7.aside-SECOND-dat" with the Unix time, which frees the volume id. The .dat
 * is renamed first, so after a crash the volume is either complete or quarantined. Calls block unless noted otherwise. */
#ifndef DFS_VOLUME_ENGINE_STORE_QUARANTINE_H
#define DFS_VOLUME_ENGINE_STORE_QUARANTINE_H

#include "volume/engine/store.h"

/* Quarantines a volume: closes it and renames its files, unless they were removed along with their directory. If its directory is
 * being emptied (*draining*) and cannot be written, the volume leaves the store at once, and its files are renamed later if the
 * disk allows. Returns 0, DFS_ENOVOLUME, DFS_ELOADING, DFS_EBUSY or a disk error. */
int store_quarantine(struct store *s, uint32_t volume_id);
/* Like store_quarantine(), for a replica that was in sync until now, so that other replicas have all of its data. An empty file
 * with the suffix "redundant" records that fact, if the file can be created. */
int store_quarantine_redundant(struct store *s, uint32_t volume_id);
/* Quarantines the files of a volume whose .dat is missing. Does nothing while the volume is served or is present but unserved (see
 * below). */
int store_quarantine_leftovers(struct store *s, uint32_t volume_id);
/* Returns whether the volume is *unserved*: it has files here, but is unmounted, or SeaweedFS has erasure-coded it or moved it to
 * remote storage. Does not block. */
bool store_has_unserved(struct store *s, uint32_t volume_id);
/* Counts the unserved volumes in one directory. Does not block. */
uint32_t store_count_unserved(struct store *s, uint32_t dir_index);

/* One replica in quarantine. */
struct quarantined {
    uint32_t volume_id, dir_index;
    uint64_t since_s, bytes;
    uint64_t disk_bytes; /* the disk space that its files take, which excludes their holes */
    bool is_redundant;   /* it was quarantined by store_quarantine_redundant() */
    char prefix[256]; /* the common beginning of the names of its files */
};
/* Lists the quarantined replicas of all readable directories. The caller frees *out. DFS_ENOMEM. */
int store_list_quarantined(struct store *s, struct quarantined **out, uint32_t *count);
/* Deletes a quarantined replica and logs the result. */
int store_remove_quarantined(struct store *s, const struct quarantined *a);

/* Creates an empty volume like store_allocate(), but only in the given directory. */
[[nodiscard]] int store_allocate_in(struct store *s, uint32_t dir_index, uint32_t volume_id, struct bytes collection,
                                    struct replica_placement rp, struct ttl ttl, uint8_t version, char reason[256]);
/* Registers fn, which runs on the deleting thread after a volume's files are gone, for whatever reason, and before the volume
 * leaves the store. There is one listener, which must be registered before volumes are loaded. */
void store_on_delete(struct store *s, void (*fn)(void *arg, uint32_t volume_id), void *arg);

/* Marks the directories with these uuids as draining, and all others as not. A draining directory accepts no new volumes. The mark
 * is not stored, because the leading master sends it again and again. Does not block. */
void store_set_draining(struct store *s, char *const *uuids, size_t count);
bool store_is_draining(struct store *s, uint32_t dir_index);

/* Checks that files can be created in the directory. DFS_EREADONLY; DFS_EIO: its disk is unhealthy; DFS_EUNAVAILABLE: the directory
 * was replaced. */
int store_dir_writable(struct store *s, uint32_t dir_index);
/* Frees the blocks that the directory holds back so that deletes still work on a full disk. Returns false if it holds none. */
bool store_dir_release_reserve(struct store *s, uint32_t dir_index);

#endif
