/* All disk locations and volumes of one volume server.
 *
 * The server's loops register with store_loop_attach() so that look-ups may follow pointers without locks for one step.  Calls
 * marked "blocks" are for worker threads (store_pool()), never for a loop. */
#ifndef DFS_VOLUME_ENGINE_STORE_H
#define DFS_VOLUME_ENGINE_STORE_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/label.h"
#include "needle/replica_placement.h"
#include "needle/ttl.h"
#include "net/chunkq.h"
#include "net/metrics.h"
#include "net/sys/disk_health.h"
#include "net/sys/loop.h"
#include "net/sys/work.h"
#include "volume/engine/base/needle_value.h"
#include "volume/engine/cluster_mark.h"
#include "volume/engine/volume_info.h"

#define STORE_LOCATIONS_MAX 64
#define STORE_UUID_MAX 40

/* What a folder's disk keeps free of puts: the larger of the two. */
struct min_free {
    uint64_t bytes;
    double percent;
    bool is_auto; /* a small disk keeps more: location/location_reserve.c */
    uint64_t coded_bytes; /* not an option: what a re-encode needs, as disk_location_min_free() finds it */
};
#define MIN_FREE_AUTO ((struct min_free){.percent = 1, .is_auto = true})
/* Returns the free bytes below which a directory on a disk of total_bytes rejects writes. Any thread. */
uint64_t min_free_bytes(struct min_free keep, uint64_t total_bytes);
/* Returns the free bytes from which it accepts them again. Any thread. */
uint64_t min_free_resume_bytes(struct min_free keep, uint64_t total_bytes);

/* At its limit a volume gets no new ids.  The ids that were given out before may be written later, and are taken up to so much
 * behind the limit: enough for 16 writers with a file of 256 MB each, the largest by default, or for 3 s of a network of 10 Gbit/s,
 * by when the master has long been told.  There is an end because an id can also be kept, or overwritten, for ever, and a vacuum
 * must find room to copy the volume. */
#define STORE_SLACK_BYTES (4ull << 30)

/* Whether large records go through the page cache: cache/write_cache.h. */
enum write_cache_mode { WRITE_CACHE_AUTO, WRITE_CACHE_ON, WRITE_CACHE_OFF };

struct store_options {
    const char *dirs[STORE_LOCATIONS_MAX]; /* borrowed for store_open() */
    uint32_t max_volumes[STORE_LOCATIONS_MAX]; /* 0 = by free space: disk_location_max_volumes() */
    char disk_types[STORE_LOCATIONS_MAX][DISK_TYPE_NAME_MAX + 1]; /* canonical: disk_type_name() */
    /* If not NULL, the directory with that id was released and its replacement is awaited: the path is not opened.  Borrowed. */
    const char *released_uuids[STORE_LOCATIONS_MAX];
    uint32_t dir_count;
    const char *dir_idx;          /* files/location_import.h; NULL = none; must outlive the store */
    enum needle_map_kind index_kind;
    uint32_t leveldb_cache_bytes; /* each volume */
    int durability;               /* enum durability */
    int write_cache;              /* enum write_cache_mode */
    int disk_reads, disk_flushes; /* enum disk_latency of the data directories; unknown = measured */
    unsigned offset_width;        /* of new volumes: 4 or 5 */
    uint64_t dirty_bytes;         /* -dirtyMB */
    uint64_t zero_ahead_bytes;    /* -zeroAheadMB */
    uint64_t stage_bytes;         /* -stageMB: larger bodies wait in a file */
    uint64_t pool_bytes;          /* -poolMB: all chunks together, and the pieces of direct writes */
    uint64_t cut_keep_bytes;
    uint64_t size_limit_bytes;    /* until the master says otherwise */
    uint64_t slack_bytes;         /* what a volume takes behind its limit: STORE_SLACK_BYTES but in tests */
    struct min_free min_free[STORE_LOCATIONS_MAX];
    bool read_check_always;
    bool look_only;               /* for tools: nothing in the folders is made or changed */
    uint64_t vacuum_bytes_per_s;  /* 0 = unbounded */
    bool manages_trash;           /* else it stays as it is: tools do not know -undoDays */
    uint64_t trash_ns;            /* -undoDays; 0 = nothing is kept */
};
void store_options_init(struct store_options *o);
/* The same for all folders. */
void store_options_min_free(struct store_options *o, struct min_free keep);

struct store;

/* Opens the folders and lists the volumes by file name; nothing is loaded yet.  Blocks.  On failure one log line names the
 * folder and the cause. */
int store_open(const struct store_options *o, struct store **out);
/* Loads all volumes, one thread per location, in the background; volumes appear as they are ready. */
int store_load_start(struct store *s);
bool store_loading(const struct store *s);
/* Has that volume opened before the others, if it is still waiting for that.  Any thread; never waits for a disk. */
void store_request_load(struct store *s, uint32_t volume_id);
/* Waits for all loads, and for maps that are being rebuilt (tools and tests). */
void store_load_wait(struct store *s);
/* Finishes queued writes, syncs, checkpoints, closes every volume cleanly.  Blocks.  No request may come afterwards. */
void store_stop(struct store *s);
void store_free(struct store *s); /* after store_stop() */

/* On each loop that will read or write, before its first request, on its own thread. */
int store_loop_attach(struct store *s, struct loop *loop);

/* What the store shares with its server; valid as long as the store. */
struct chunk_pool *store_chunks(struct store *s);
struct work_pool *store_pool(struct store *s); /* admin work: allocate, delete, mark, vacuum steps */

/* ---- one volume.  False: it is not on this server, not even loading or broken ---- */
/* On an attached loop.  out may be NULL. */
bool store_volume_facts(struct store *s, uint32_t volume_id, struct volume_facts *out);
/* Whether it is here and has the needles of journals.  On an attached loop; takes no lock. */
bool store_volume_holds_journals(struct store *s, uint32_t volume_id);
/* Any thread. */
bool store_volume_info(struct store *s, uint32_t volume_id, struct volume_info *out);
/* Its files as the file system has them; zeros for one that is gone.  Blocks. */
struct volume_files {
    uint64_t dat_modified_s;
    uint64_t idx_bytes, idx_modified_s;
};
bool store_volume_files(struct store *s, uint32_t volume_id, struct volume_files *out);

/* From the master: the size from which on a volume gets no new ids, and what -max 0 means. */
void store_set_size_limit(struct store *s, uint64_t bytes);
uint64_t store_size_limit(const struct store *s);
/* Whether new volumes, and those that a vacuum has made writable again, get their whole size at once: the master says so. */
void store_set_preallocates(struct store *s, bool yes);
bool store_preallocates(const struct store *s);

/* Told on `loop` when a volume appeared, went, or changed its writability: look at store_snapshot() again.  Coalesced. */
void store_on_change(struct store *s, struct loop *loop, void (*fn)(void *arg), void *arg);

/* How full a volume of that size is, in the steps in which the master is told at once: sixteenths of the limit in its last quarter;
 * below that always 0. */
static inline unsigned store_fill_step(uint64_t limit_bytes, uint64_t size_bytes)
{
    uint64_t step = limit_bytes / 16 != 0 ? size_bytes / (limit_bytes / 16) : 16;

    return step < 12 ? 0 : step > 16 ? 16 : (unsigned)step;
}

/* All volumes, by id; *out is malloc'd.  Any thread. */
int store_snapshot(struct store *s, struct volume_info **out, uint32_t *count);
uint64_t store_max_key(struct store *s);

/* An id that stands in the names of files though no volume is served by them: taken_ids.h. */
struct taken_id {
    uint32_t id;
    uint32_t location_index;
    char name[256];   /* of one of the files, the one that tells most */
    const char *what; /* is there; a constant */
    bool bare_index;  /* an .idx, but no .dat, no shards, and no word of a remote tier */
};
/* One entry for each id and folder, in no order; *out is malloc'd.  DFS_ENOMEM.  Any thread. */
int store_taken_ids(struct store *s, struct taken_id **out, uint32_t *count);
/* Whether SeaweedFS's shards of that volume are here, and no adoption has moved them aside.  Any thread. */
bool store_has_shards(struct store *s, uint32_t id);
/* The greatest id in any folder, served or not; 0 = none.  Any thread. */
uint32_t store_max_volume_id(struct store *s);

/* store_directories.h has the transitions.  From DIR_CLOSING on, a directory counts as released. */
enum dir_state { DIR_IN_USE, DIR_JOINING, DIR_FENCED, DIR_CLOSING, DIR_CLOSED };

struct location_info {
    enum dir_state state;
    bool released; /* it is then also offline, has no figures, and its uuid is a placeholder that belongs to no directory */
    bool awaited;  /* it is released, and a new disk is expected at its path */
    const char *released_uuid; /* of the last directory that was released from this slot, or NULL */
    struct min_free min_free;
    const char *dir;          /* absolute; lives as long as the store */
    const char *dir_as_given;
    const char *uuid;
    uint32_t volumes, max_volumes, free_slots;
    uint64_t total_bytes, free_bytes;
    uint64_t trash_bytes;  /* kept for undo; they are given back when the room is needed */
    uint64_t quarantine_bytes, redundant_bytes; /* store_note_quarantine() */
    uint64_t trash_losses; /* how often something was given up before its time */
    uint64_t delete_rejected_ms; /* when a delete last found no space, by clock_mono_ms(); 0 = never */
    bool low_space, offline, loading;
    bool read_only; /* it could not be written at the start */
    bool draining;  /* store_set_draining() */
    bool has_moves; /* a local move still uses files there */
    struct disk_status disk;
    uint64_t dirty_bytes, window_bytes, paced_ns, waiting, flush_errors, direct_bytes, zeroed_bytes, lone_flushes, ring_reads;
    const struct metric_histogram *flush_seconds; /* as long as the store; NULL: there is no folder */
    const struct metric_histogram *read_seconds;  /* of reads that the page cache could not answer */
    const struct metric_histogram *queue_seconds; /* that those reads, and all writes, waited for their turn */
    uint64_t stalled_ns;                          /* for so long flushes are under way, and none has ended */
};
/* Whether status documents and metrics show it.  A directory that was removed from -dir is not shown. */
static inline bool location_is_listed(const struct location_info *l)
{
    return !l->released || l->awaited;
}
/* The number of slots, including those of released directories.  It never decreases.  Any thread. */
uint32_t store_location_count(const struct store *s);
/* The canonical disk type of a directory, "" for hdd; valid as long as the store.  Any thread. */
const char *store_disk_type(const struct store *s, uint32_t index);
/* Whether a directory has that canonical type.  Any thread. */
bool store_has_disk_type(const struct store *s, const char *disk_type);
/* Whether that directory has the disk type.  NULL stands for any type but that of a journal directory. */
bool store_dir_suits(const struct store *s, uint32_t index, const char *disk_type);
/* Why the store was opened without its journal directory, or NULL.  The text lives as long as the store.  Any thread. */
const char *store_journal_dir_error(const struct store *s);
/* Clears that, when a reload has added the directory or no longer asks for it.  Any thread. */
void store_clear_journal_dir_error(struct store *s);
/* May look at the file system (statvfs, cached for a second).  Any thread but loops only with the cached values. */
void store_location_info(struct store *s, uint32_t index, struct location_info *out);
void store_metrics(struct store *s, struct text_buffer *out);

/* ---- which cluster it belongs to (location_cluster.c) ---- */
/* Of one folder.  Any thread. */
void store_cluster(struct store *s, uint32_t index, struct cluster_mark *out);
/* Writes it durably into each folder that belongs to that cluster or to one that it succeeds; with `strangers` also into those that
 * belong to none.  Blocks.  DFS_EINVAL: no id; or why one could not be written, which has been logged. */
[[nodiscard]] int store_join_cluster(struct store *s, const struct cluster_mark *m, bool strangers);

/* ---- the gateway collections (DESIGN.md, "Volumes of journals" and "Volumes of S3") ---- */
/* Applies the names to all present and future volumes. The next store_maintain() saves them in every data directory. Names that
 * are empty, equal or not plain are ignored, so a master that has lost its state takes no role away. Any thread; does not block. */
void store_set_gateway_collections(struct store *s, struct gateway_collections names);
/* Saves the names in that volume's data directory now, unless that has been done. Logs a failure. Any thread; blocks. */
void store_save_role(struct store *s, uint32_t volume_id);
/* Whether the names have been set, now or before a restart. Any thread. */
bool store_knows_gateway_collections(struct store *s);
/* Any thread. */
enum collection_role store_collection_role(struct store *s, const char *collection);
/* Like store_snapshot(), but only the volumes with that role on one disk (store_disk_of()), in no order. The caller frees *out,
 * which may be NULL if there are none. DFS_ENOMEM. Any thread. */
int store_journal_volumes(struct store *s, uint32_t disk, enum collection_role role, struct volume_info **out, uint32_t *count);
/* Runs one round of hole punching in a volume of the data collection, and does nothing for any other. Only one thread may call
 * this for a volume. Blocks. Returns 0 also if work is left for the next round; DFS_ENOVOLUME, DFS_ENOMEM, or the error of a file
 * call, after which the round can be repeated. */
[[nodiscard]] int store_punch_holes(struct store *s, uint32_t volume_id);
/* Marks a directory as low on space, or clears that mark, if its free space calls for it before store_maintain() runs. Blocks. */
void store_review_space(struct store *s, uint32_t dir_index);

/* ---- blocks ---- */
/* DFS_EEXIST, DFS_ENOSPC (no slot or no room; *reason says which), DFS_EINVAL (names). */
[[nodiscard]] int store_allocate(struct store *s, uint32_t volume_id, struct bytes collection, struct replica_placement rp,
                                 struct ttl ttl, uint8_t version, uint64_t preallocate_bytes, char reason[256]);
/* The same in a directory of that canonical disk type; NULL: of any. */
[[nodiscard]] int store_allocate_on(struct store *s, const char *disk_type, uint32_t volume_id, struct bytes collection,
                                    struct replica_placement rp, struct ttl ttl, uint8_t version, uint64_t preallocate_bytes,
                                    char reason[256]);
/* Removes the files.  only_empty: DFS_EBUSY when there are live needles, and a volume that has had any goes to the trash. */
int store_delete_volume(struct store *s, uint32_t volume_id, bool only_empty);
struct expiry_terms {
    uint64_t cutoff_s, ttl_s;
    bool may_be_partial; /* a replica that is being backfilled expires too; it does not go to the trash */
};
/* Checks that the volume's last write or delete was before the wall clock time cutoff_s, and more than ttl_s ago by both clocks of
 * this server.  With `apply` it then stops the writes, checks again, and moves the files to the trash.  DFS_EEXIST: the volume has
 * a younger write.  DFS_EBUSY: it is incomplete, damaged or write-protected, or has changed since the first check. */
int store_expire_volume(struct store *s, uint32_t volume_id, struct expiry_terms terms, bool apply);
/* These two leave the files in the trash (trash/trash.h). */
int store_drop_volume(struct store *s, uint32_t volume_id);
/* DFS_EDENIED: the collection holds journals. */
int store_delete_collection(struct store *s, struct bytes collection, uint32_t *deleted);
enum volume_mark { VOLUME_MARK_NONE, VOLUME_MARK_READONLY, VOLUME_MARK_DELETES_ONLY };
/* What an operator wants it to take.  persist: written to .vif, else until it is opened again. */
[[nodiscard]] int store_mark(struct store *s, uint32_t volume_id, enum volume_mark mark, bool persist);
/* Stop serving a volume and close it cleanly, files kept / serve it again. */
int store_unmount(struct store *s, uint32_t volume_id);
int store_mount(struct store *s, uint32_t volume_id);
/* Other replica placement, into superblock and .vif. */
[[nodiscard]] int store_configure(struct store *s, uint32_t volume_id, struct replica_placement rp);

/* ---- vacuum (vacuum.c); blocks ---- */
/* A coded replica has no garbage that a vacuum could free, and store_vacuum_compact() refuses it with DFS_EUNSUPPORTED. */
int store_vacuum_check(struct store *s, uint32_t volume_id, double *garbage_ratio);
/* What the end of a run told. */
struct vacuum_outcome {
    uint64_t dat_bytes;
    bool read_only;
    char why[192]; /* it was refused: that it is another run's, or nobody's, or that there is no room; "" otherwise */
};

/* A run is told from others by its token, which whoever starts it chooses and names again in commit and cleanup.  0 = the caller
 * knows of no tokens (SeaweedFS's masters): a commit or cleanup then means whatever run there is.
 *
 * Copies the live needles beside the volume; progress(arg, bytes read) may be NULL; non-zero from it cancels.  Checks room first
 * (DFS_ENOSPC, with the figures in *out, which may be NULL); where only the location's reserve makes enough, it is given up for
 * this.  A run that is under way: DFS_EBUSY; so is a finished copy to a caller without a token.  With one, the copy is
 * taken for that of a master that is gone: it is dropped, and a late commit of it refused. */
[[nodiscard]] int store_vacuum_compact(struct store *s, uint32_t volume_id, uint64_t token,
                                       int (*progress)(void *arg, uint64_t bytes), void *arg, struct vacuum_outcome *out);
/* Catches up and swaps.  Without a finished copy of this run: DFS_ESTALE.  out may be NULL.  A vacuum that had no room for a copy
 * then moves the live records in place.  If that fails, so does the call, and store_vacuum_resume() does the rest. */
[[nodiscard]] int store_vacuum_commit(struct store *s, uint32_t volume_id, uint64_t token, struct vacuum_outcome *out);
/* Goes on with the unfinished in-place vacuums of a directory, and logs what prevents that.  Cheap if there are none. */
void store_vacuum_resume(struct store *s, uint32_t location_index);
/* In-place vacuums call may() before each step, on their own threads, and are interrupted if it returns false.  Call this before
 * the first vacuum; arg must outlive the store. */
void store_on_vacuum_step(struct store *s, bool (*may)(const void *arg), const void *arg);
/* Whether a vacuum of the volume could now lose deleted files that undo needs, or evict others from the trash, although new writes
 * do not need their space yet. */
bool store_vacuum_endangers_undo(struct store *s, uint32_t volume_id);
/* Gives the run up and removes what it left.  DFS_ESTALE when there is another one; DFS_EBUSY while it commits. */
int store_vacuum_cleanup(struct store *s, uint32_t volume_id, uint64_t token, struct vacuum_outcome *out);

/* Removes expired ttl volumes, checks locations, checkpoints indexes: called by a timer every few seconds on the admin pool. */
void store_maintain(struct store *s);

#endif
