/* Finds and moves the files of volumes that SeaweedFS has erasure-coded.  For a volume with the base name B, these are the shards
 * B.ec00 and so on, and B.ecx, B.ecj, B.ecsum and B.vif.
 *
 * dfs *adopts* such a volume by making a replica of its own from those shards.  The files are either in place, or *held* in the
 * subdirectory dfs.adopted.  Held files do not keep the store from using their volume id, so a replica of the adopted volume can
 * lie beside them.  Any thread; calls block unless noted otherwise. */
#ifndef DFS_VOLUME_ENGINE_RAW_STORE_LEGACY_H
#define DFS_VOLUME_ENGINE_RAW_STORE_LEGACY_H

#include "volume/engine/store.h"

#define LEGACY_PATH_MAX 4608u
#define LEGACY_DIR_IDX  STORE_LOCATIONS_MAX

struct legacy_place {
    uint8_t dir; /* the index of a data directory, or LEGACY_DIR_IDX for the separate index directory (-dir.idx) */
    bool held;
};

struct legacy_file {
    struct legacy_place place;
    uint32_t volume_id;
    struct bytes base, collection;
    const char *suffix;
};

/* Calls fn for each file of such a volume, in place or held, and also for a .vif that belongs to an ordinary volume.  A nonzero
 * result of fn stops the iteration and is returned.  Directories that are not in use are skipped; *complete says whether all others
 * could be listed. */
int store_legacy_each(struct store *s, int (*fn)(void *arg, const struct legacy_file *f), void *arg, bool *complete);
/* Formats the path of the file that has this place, base name and suffix.  DFS_EUNAVAILABLE: the directory is not in use, or its
 * disk hangs.  Does not block. */
int store_legacy_path(struct store *s, struct legacy_place place, const char *base, const char *suffix, char out[LEGACY_PATH_MAX]);

/* Creates or replaces a small held file, durably. */
[[nodiscard]] int store_legacy_write_held(struct store *s, uint8_t dir, const char *base, const char *suffix, struct bytes content);
/* Moves all files of the volume to dfs.adopted, durably.  The store must not have a replica of the volume, unless the files are all
 * held already. */
[[nodiscard]] int store_legacy_hold(struct store *s, uint32_t volume_id);
/* Moves the held files of the volume to the trash, which keeps removed data for undo.  The index directory (-dir.idx) has no trash,
 * so files there are only renamed as the trash would name them. */
[[nodiscard]] int store_legacy_retire(struct store *s, uint32_t volume_id);
/* Calls the listener of store_on_change(), so that the server sends the masters a new report of what it stores.  Does not block. */
void store_legacy_changed(struct store *s);

#endif
