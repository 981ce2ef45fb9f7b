/* The erasure-coding shards of one data directory, behind the interface of store_shards.h.  Internal to the engine.
 *
 * The directory has a sorted *table* of the shard files in dfs.shards, and a list of *intakes*, the new files that are still being
 * written.  A shard that leaves the table is *retired*.  It stays open until nobody needs it, and may *linger*, which means that it
 * is still served for a short time.  This header also declares the functions of shards/, under the names of their files.
 *
 * Encoding a volume produces a *shard set*, and a *re-encode* replaces that set with a new one.  Each file ends with a *footer*,
 * whose *manifest* identifies the shard.  A *scrub* verifies a file's blocks.  A *released* directory has been taken out of the
 * store.
 *
 * `names_lock` is held across each change of the directory and the matching change of the table, so a scan never sees half of one.
 * `lock` is taken after it, and is never held during a file call, so loops may take it. */
#ifndef DFS_VOLUME_ENGINE_LOCATION_SHARD_DIR_H
#define DFS_VOLUME_ENGINE_LOCATION_SHARD_DIR_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/queue.h>

#include "volume/engine/core/disk_location.h"
#include "volume/engine/store_shards.h"

#define SHARD_TEMP_SUFFIX ".tmp"
#define SHARD_CRC_BYTES   4u
#define SHARD_PATH_MAX    (VOLUME_PATH_MAX + 64)

/* One shard file, whole or damaged. */
struct stored_shard {
    struct shard_dir *dir;
    uint64_t set_id; /* set_id and index come from the file's name; the manifest of a damaged file may contradict them */
    uint32_t index;
    int fd; /* -1 if the file could not be opened */
    ino_t ino;
    uint64_t file_bytes;
    bool has_manifest;
    bool unreadable; /* a possibly transient error kept the footer from being read */
    struct shard_manifest manifest;
    uint32_t footer_crc;      /* the last four bytes of the file */
    atomic_uint refs;         /* the number of references, not counting the directory's own */
    _Atomic uint64_t used_ms; /* when the shard was last asked for, or left the table */

    /* under dir->lock */
    enum shard_file_state state;
    const char *fault;
    uint64_t changed_ns;  /* the file's st_ctim, as of this server's last change or scan */
    uint64_t verified_ms; /* a scrub is due while this is below wanted_ms */
    uint64_t wanted_ms;
    uint64_t *bad; /* a bitmap of the damaged blocks; NULL until one is found */
    uint32_t bad_count, repairs;
    bool listed;         /* it is in the table; otherwise in `retired` */
    atomic_bool lingers; /* it is retired, and is still served */
    bool in_trash;       /* under names_lock */
    LIST_ENTRY(stored_shard) link;
};

/* A directory keeps enough space free for a re-encode.  A *loan* is the part of that space which a running re-encode has used.  The
 * space returns when either the new shard or the one that it replaces is removed, so it need not be kept free a second time.  A
 * directory tracks one loan at a time. */
struct reserve_loan {
    uint64_t new_set_id, old_set_id; /* the shard set being written, and the one that it replaces; 0 = none */
    uint64_t limit_bytes;            /* the length of the old shard */
    uint64_t written_ms;
    _Atomic uint64_t bytes;
};

struct shard_dir {
    struct disk_location *loc;
    pthread_mutex_t names_lock, lock;
    atomic_bool loaded;
    atomic_bool used;            /* the directory has had a shard; if not, lookups skip it without taking a lock */
    struct stored_shard **table; /* ordered by name; changed under both locks */
    uint32_t count, cap;
    _Atomic uint64_t largest_shard_bytes; /* of the files in the table; changed under names_lock */
    _Atomic uint64_t reencode_bytes;      /* the most that a re-encode needs beside its shard, as of the last maintenance */
    LIST_HEAD(, stored_shard) retired; /* the retired shards, until shard_dir_sweep() closes them; changed under both locks */
    LIST_HEAD(, shard_intake) intakes; /* changed under both locks */
    struct reserve_loan loan;          /* changed under `lock` */
};

/* ---- shard_dir.c ---- */
/* Returns the shards of the directory with that index, or NULL if the index names no directory, or a released one. */
struct shard_dir *shard_dir_at(struct store *s, uint32_t dir_index);
/* Format the path of dfs.shards, or of one shard's file with a suffix.  Both return `out`. */
const char *shard_dir_path(const struct shard_dir *d, char out[SHARD_PATH_MAX]);
const char *shard_path(const struct shard_dir *d, uint64_t set_id, uint32_t index, const char *suffix, char out[SHARD_PATH_MAX]);
/* Creates dfs.shards durably, unless it exists.  Blocks. */
[[nodiscard]] int shard_dir_create(struct shard_dir *d);
/* Checks that file calls may be made in the directory now.  Returns DFS_EUNAVAILABLE if it is released, or its disk hangs. */
int shard_dir_check(const struct shard_dir *d);
/* Announces a change of the shards through store_shards_version() and store_on_change(). */
void shard_dir_changed(struct shard_dir *d);
/* Returns the total length of the files in the table.  Any thread; no I/O. */
uint64_t shard_dir_stored_bytes(struct shard_dir *d);
/* Returns the free space that the directories which share loc's space (location_space.h) need so that any of their coded volumes
 * can be encoded again.  Any thread; no I/O. */
uint64_t shard_dir_reserve_bytes(const struct disk_location *loc);
/* Adds `bytes`, which were written to a shard of the volume's new set, to the directory's loan.  Any thread; no I/O. */
void shard_dir_borrow(struct shard_dir *d, uint64_t set_id, uint32_t volume_id, uint64_t bytes);
/* Reports that a file of that set was removed, which repays the loan if the set is one of its two.  The caller holds `lock`. */
void shard_dir_repay_locked(struct shard_dir *d, uint64_t set_id);

/* The caller of the next four functions holds names_lock. */
/* Returns the shard with that name from the table, or NULL.  The result is valid until names_lock is released. */
struct stored_shard *shard_dir_find(struct shard_dir *d, uint64_t set_id, uint32_t index);
/* Adds a shard to the table, in place of one with the same name.  The call takes ownership of the shard, also after DFS_ENOMEM. */
int shard_dir_add(struct shard_dir *d, struct stored_shard *shard);
/* Retires a shard from the table.  With `lingers`, it is still served for a short time. */
void shard_dir_remove(struct shard_dir *d, struct stored_shard *shard, bool lingers);
/* Closes the retired files that nobody needs any more, and lowers largest_shard_bytes if their shards were the largest. */
void shard_dir_sweep(struct shard_dir *d);

void stored_shard_free(struct stored_shard *shard);
/* Takes a whole shard out of service, and logs that. */
void stored_shard_set_fault(struct stored_shard *shard, enum shard_file_state state, const char *fault);

/* ---- shard_open.c ---- */
/* Opens the shard file with that name and suffix, and sets its state according to its footer.  Returns 0, DFS_ENOTFOUND or
 * DFS_ENOMEM.  Blocks. */
int stored_shard_open(struct shard_dir *d, uint64_t set_id, uint32_t index, const char *suffix, struct stored_shard **out);
/* Records a change of the file that this server has made.  Blocks. */
void stored_shard_note_change(struct stored_shard *shard);
/* Makes the table agree with the file of that name, which may have appeared, changed or vanished.  The caller holds names_lock.
 * Returns 0 or DFS_ENOMEM. */
int shard_dir_review(struct shard_dir *d, uint64_t set_id, uint32_t index);

/* ---- shard_scan.c ---- */
/* Returns an empty table for the directory, or NULL if memory is exhausted. */
struct shard_dir *shard_dir_new(struct disk_location *loc);
/* Closes the files of a released directory.  The call waits for their readers, unless the store stops. */
void shard_dir_close(struct shard_dir *d);
void shard_dir_free(struct shard_dir *d);
/* Makes the table agree with all files, and removes what crashes and abandoned transfers have left.  It runs when the directory is
 * loaded, and in the periodic maintenance.  Blocks. */
void shard_dir_scan(struct shard_dir *d);

/* ---- shard_verify.c ---- */
/* Records whether a block is bad. */
void stored_shard_mark_block(struct stored_shard *shard, uint64_t block, bool bad);
/* Scrubs the shard's file with that suffix: reads its blocks at the given pace, and verifies their checksums. */
int stored_shard_verify(struct stored_shard *shard, const char *suffix, struct shard_pace pace);

/* ---- shard_intake.c; the caller holds names_lock ---- */
/* Removes the temporary file of that name, unless it has been written to recently. */
void shard_intake_expire(struct shard_dir *d, uint64_t set_id, uint32_t index);
/* Forgets the new files that are idle, or with `all` every one that is not in use.  Returns whether none is left. */
bool shard_intakes_close(struct shard_dir *d, bool all);

/* ---- shard_retire.c ---- */
/* Stops serving the lingering shards of that shard set, and those of that volume.  An id of 0 matches nothing.  Any thread. */
void shard_dir_end_lingering(struct shard_dir *d, uint64_t set_id, uint32_t volume_id);
/* Removes a listed shard and its file.  The caller holds names_lock.  Blocks. */
int stored_shard_dispose(struct stored_shard *shard, enum shard_disposal disposal);

#endif
