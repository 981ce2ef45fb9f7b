/* One volume: a .dat of needle records, its .idx, and what is known of both.  Internal to the storage engine: servers use
 * store.h and needle_io.h.
 *
 * THREADS
 *   loader     one per disk location: opens, repairs, builds the needle map; owns the volume until volume_publish().
 *   writer     one per disk location: the only one that appends, changes the map, or swaps the generation afterwards.
 *   readers    any loop, and the location's reader pool: take the generation, look up inside it, read.
 *   compactor  one maintenance thread per location: copies live needles; the swap itself runs on the writer.
 *
 * A generation (open .dat + needle map + revision) is immutable as a set and reference-counted; vacuum publishes a new one and
 * the old one closes with its last reader.  volume->gen is read with an acquire load inside one loop step, or kept with
 * volume_gen_ref().
 *
 * LOCK ORDER: store->lock > location->lock > volume->lock (names, counters for /status; never held over a file call by a loop).
 * shared->preallocating is taken alone, and held over the call that reserves blocks.
 *
 * INVARIANTS
 *   1. A record is published in the map only after its bytes are written and, in `group`, synced.
 *   2. append_pos is a multiple of 8 and the end of the last good record; nothing beyond it is ever pointed at.
 *   3. Rows in the .idx stand in the order of append.
 *   4. Opening never shortens a file but for a torn tail proven by header or CRC, and cut bytes are kept aside.
 */
#ifndef DFS_VOLUME_ENGINE_CORE_VOLUME_H
#define DFS_VOLUME_ENGINE_CORE_VOLUME_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <sys/queue.h>

#include "needle/collection.h"
#include "needle/idx.h"
#include "needle/superblock.h"
#include "net/sys/disk.h"
#include "net/sys/work.h"
#include "volume/engine/base/punch_state.h"
#include "volume/engine/base/read_section.h"
#include "volume/engine/base/ring_gate.h"
#include "volume/engine/base/volume_appends.h"
#include "volume/engine/base/volume_move.h"
#include "volume/engine/cache/block_sums.h"
#include "volume/engine/cache/header_cache.h"
#include "volume/engine/cache/writeback.h"
#include "volume/engine/core/deferred.h"
#include "volume/engine/core/store_shared.h"
#include "volume/engine/map/needle_map.h"
#include "volume/engine/store_loss.h"
#include "volume/engine/store_replica.h"
#include "volume/engine/volume_info.h"
#include "volume/engine/writer_cmd.h"

struct disk_location;
struct digest_file;
struct digest_successor;
struct recent_deletes;

#define VOLUME_PATH_MAX 4096
/* Room kept behind a base path for ".cut-18446744073709551615.tmp" and its like. */
#define VOLUME_SUFFIX_MAX 48
/* Cut-away bytes kept for each volume. */
#define VOLUME_CUT_KEEP_MAX (64u * 1024u * 1024u)
/* Rows that may wait for an .idx that cannot be written, before the volume stops taking writes. */
#define VOLUME_INDEX_PENDING_MAX (1u << 20)
/* The value of reopen_free_bytes that waits for no space. */
#define VOLUME_REOPEN_AT_ONCE 1u

/* Files of a volume of our own, beside .dat, .idx and .vif. */
#define VOLUME_CHECKPOINT_SUFFIX ".ckp" /* how far the .idx was known to be good */
#define VOLUME_LDB_SUFFIX ".ldb"        /* folder of the leveldb map */
#define VOLUME_CUT_INFIX ".cut-"        /* bytes cut off, then their offset in the .dat */
#define VACUUM_DAT_SUFFIX ".cpd"        /* these four: vacuum/vacuum.h */
#define VACUUM_IDX_SUFFIX ".cpx"
#define VACUUM_COMMIT_SUFFIX ".cpc"
#define VACUUM_LDB_SUFFIX ".cpl"
#define MOVE_MARK_SUFFIX ".move"        /* move/move_mark.h */

/* What the side file B.ckp says: these many bytes of .idx and .dat are on the disk and belong together. */
struct volume_checkpoint {
    uint64_t idx_bytes;
    uint64_t dat_bytes;
    uint64_t last_append_ns;
    uint64_t last_put_s;  /* 0 = unknown, as from release 0.5.0 */
    uint32_t idx_crc;     /* of those bytes of the .idx */
    uint16_t revision;
    uint8_t offset_width;
    uint8_t version;
    bool damaged;         /* something in front of dat_bytes was left as it was: look again at the next opening */
    bool entries_follow_flushes; /* the entry of each later put is written only after its record was flushed */
    enum loss loss;
};

/* How the puts since a volume was opened have been acknowledged. */
enum put_history { PUTS_NONE, PUTS_ALL_FLUSHED, PUTS_SOME_UNFLUSHED };

struct volume_gen {
    atomic_uint refs;
    struct volume *volume;
    int fd; /* .dat */
    dev_t dev; /* and what it is */
    ino_t ino;
    /* For direct writes, or -1 before the first; writer thread.  It stays open, because scrub takes the close of a writable
     * descriptor for a change by another process (dir_watch.h). */
    int direct_fd;
    struct needle_map *map;
    struct disk_residency *residency;
    atomic_bool is_ring_checked, suits_ring; /* read/ring_read.h */
    struct writeback_file wb; /* writer and flusher */
    uint16_t revision;
    uint8_t version;
    uint64_t shard_set, table_bytes; /* of a coded .dat, else 0: records/stub_table.h */
    uint64_t saved_bytes;            /* by how much its stubs are shorter than their records */
    uint64_t outage_since_ms;        /* since when conversions cannot read its dead stubs, or 0; the running conversion's */
    _Atomic(uint64_t *) expanded_starts; /* malloc'd at the first use: raw/expanded_dat.c */
    struct file_sums sums;
    struct header_cache headers;
    struct version_table *versions; /* owned: files/version_table.h */
    struct punch_state punch;
    struct deferred *deferred; /* owned; NULL unless an in-place vacuum has made this generation */
    LIST_HEAD(, needle_large) checks; /* private to volume_read_large.c */
    _Atomic uint64_t end; /* published end of data, for bounds checks */
    _Atomic uint64_t replaced_ms; /* when it stopped being the volume's generation, or 0 */
    struct work closing;  /* private: the last reference may be dropped on a loop, which must not close files */
};

struct volume {
    /* fixed after creation */
    uint32_t id;
    char collection[COLLECTION_NAME_MAX + 1]; /* as text: needle/collection.h */
    struct disk_location *location;
    struct store_shared *shared;
    struct digest_state *digest_state; /* digest/digest_state.h */
    uint64_t allocated_ms; /* see struct volume_info */
    char base[VOLUME_PATH_MAX]; /* "<dir>/<collection>_<id>", the name as its bytes are: add ".dat" and so on */
    /* The target of a move: a map in memory with its first index entries, for the loader to take.  NULL otherwise. */
    struct needle_map *prepared_map;
    uint64_t prepared_entries;
    bool index_in_dir_idx;      /* its .idx could not be moved beside it, so it is only read; set before it enters the table */

    /* set by the loader before publication, then by the writer only */
    struct superblock sb;  /* changed under the lock: loops are told of it */
    unsigned offset_width; /* 4 or 5 */
    _Atomic uint64_t size_limit_bytes, preallocated_bytes; /* other threads read these, too */
    struct recent_deletes *recent_deletes; /* NULL until the first */

    atomic_uint refs;
    atomic_uint no_write; /* enum volume_no_write */
    atomic_uint read_errors; /* in a row: gen_read.h */
    _Atomic(enum collection_role) role;
    struct read_sections read_sections; /* of the readers that hole punching must wait for */
    struct ring_gate ring_gate;
    uint32_t raw_copies;                /* that have begun and not ended; under `lock` */
    _Atomic uint64_t raw_read_ms;       /* when a raw reader (store_raw.h) last ended; 0 = never */
    atomic_bool is_requested;           /* a client has asked for it before it was opened */
    atomic_bool lacks_descriptors;      /* its last opening has failed for that reason */
    atomic_bool swapping; /* a vacuum exchanges the files: names and the open file differ for a moment */
    atomic_bool in_move;  /* the source or the target of a move that has files in both directories */
    /* After a move: the same volume in its new directory, with a reference.  Writes that still arrive here are passed on to it. */
    _Atomic(struct volume *) successor;
    _Atomic(struct volume_gen *) gen; /* NULL while loading or broken */

    /* writer only */
    uint64_t append_pos;
    uint64_t saved_bytes;    /* of its generation: the limits on the size apply as if each stub were its record */
    uint64_t last_append_ns; /* times that are stamped here are above it */
    int idx_fd;
    uint64_t idx_bytes;      /* written to the .idx */
    uint32_t idx_crc;        /* of the first idx_crc_bytes of it */
    uint64_t idx_crc_bytes;
    struct volume_checkpoint ckp; /* the one in the side file; idx_bytes 0 = none */
    bool repair_put_off;     /* opening had to leave torn bytes for the next one */
    bool ckp_predates_opening; /* opening found entries beyond the checkpoint, and no new one has been written */
    enum put_history puts;
    bool idx_behind;         /* rows are missing in the file: written later */
    struct idx_row *idx_pending; /* rows not in the file yet */
    uint32_t idx_pending_count, idx_pending_cap;
    struct vacuum *vacuum;   /* a run in progress, else NULL */
    bool ldb_other;          /* leveldb: the map is in VACUUM_LDB_SUFFIX, since the last vacuum; also the loader's */
    struct volume_appends appends;

    /* numbers for /status and heartbeats; written by the writer or loader, relaxed */
    _Atomic uint64_t dat_bytes;       /* append_pos */
    _Atomic uint64_t last_modified_s; /* newest write */
    _Atomic int64_t last_modified_mono_ms; /* the same by clock_mono_ms(); negative if that was before the machine started */
    _Atomic uint64_t last_put_s;      /* no put is newer; 0 = unknown */
    _Atomic uint64_t last_append_seen_ns;
    _Atomic uint64_t corrupt_count;   /* records that failed verification since start */
    _Atomic uint64_t suspects[DIGEST_BUCKETS / 64]; /* where those are, until scrub asks: volume_suspect() */
    _Atomic uint64_t expire_at_s;     /* ttl volumes: 0 = never */
    _Atomic uint64_t alive_until_s;   /* ttl volumes: when the life of its youngest file ends, of those that are known */
    _Atomic uint64_t ages_unknown;    /* the files of so many bytes of the .idx are not: store_expiry.h */
    _Atomic uint64_t cut_bytes;       /* kept aside in B.cut-* files */
    _Atomic uint64_t ckp_dat_bytes;   /* covered by the last checkpoint */
    atomic_bool was_shortened;        /* it is VOLUME_OFFLINE because its .dat has been truncated while it was open */
    bool read_failed_kept;            /* VOLUME_READ_FAILED stands in the .vif, as a mark; under vif_lock */
    _Atomic uint64_t ckp_at_ms;       /* when it was tried last */
    atomic_bool ckp_is_urgent;        /* the loss mark has changed */
    _Atomic(enum loss) loss;
    _Atomic uint64_t lost_end;        /* the length that the .dat had before a loss that this process has found; else 0 */
    _Atomic uint64_t idx_rows_replayed; /* rows that the last opening had to apply */
    atomic_uint generations;          /* alive: a mount waits until older ones are closed */

    /* map_rebuild.c */
    struct work rebuild;          /* queued or running while the volume is VOLUME_LOADING for it */
    atomic_bool rebuild_again;    /* the last attempt failed and may be repeated */
    _Atomic uint64_t reopen_free_bytes; /* opening lacked the space for a repair, and is repeated when this much is free; else 0 */
    atomic_uint map_rebuilds;     /* since start */

    pthread_mutex_t lock; /* reason; sb; gen while it is exchanged or a reference of it is taken */
    char reason[256];     /* for /status and logs; of reason_bits, or a remark of the last opening when those are 0 */
    unsigned reason_bits;
    struct volume_move move; /* under the lock */
    uint64_t conversion_shard_set; /* under the lock: `by_conversion` of store_coded.h */
};

/* ---- volume.c ---- */
/* A volume known by its file name, not opened.  Listed as loading.  collection: the bytes in that name. */
int volume_new(struct disk_location *loc, uint32_t id, struct bytes collection, struct volume **out);
/* The base path with the suffix behind it, in out; returns out. */
const char *volume_path(const struct volume *v, const char *suffix, char out[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX]);
/* The same in the directory of -dir.idx, which must be set. */
const char *volume_path_in_dir_idx(const struct volume *v, const char *suffix, char out[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX]);
/* "<collection>_<id>"; points into v. */
const char *volume_base_name(const struct volume *v);
/* Whoever keeps a volume past a step of its thread holds a reference. */
void volume_ref(struct volume *v);
void volume_unref(struct volume *v); /* the last one frees; files are closed, never removed, by it */

/* Makes a generation of an open .dat and map; one without a map is never published. */
int volume_gen_new(struct volume *v, int fd, struct needle_map *map, uint16_t revision, uint64_t end, struct volume_gen **out);
/* For a generation whose .dat has that superblock, before another thread sees it. */
static inline void volume_gen_set_table(struct volume_gen *g, const struct superblock *sb, uint64_t saved_bytes)
{
    g->shard_set = sb->shard_set_id;
    g->table_bytes = sb->table_bytes;
    g->saved_bytes = saved_bytes;
}
/* Installs g (its reference is taken), retiring the old one.  Loader or writer thread. */
void volume_publish(struct volume *v, struct volume_gen *g);
struct volume_gen *volume_gen_ref(struct volume *v); /* NULL when there is none; any thread */
void volume_gen_unref(struct volume_gen *g);
/* Opens the .dat again, with O_DIRECT and O_RDONLY or O_WRONLY.  The caller closes *fd.  DFS_ESTALE if the name now belongs to
 * another file, or an error of disk_open().  Not on a loop thread. */
int volume_gen_open_direct(const struct volume_gen *g, int access_mode, int *fd);
/* fdatasync of its .dat, as writeback_datasync() has it: the only way to do that.  The caller marks the volume when it fails.  Not
 * on a loop thread. */
[[nodiscard]] int volume_gen_datasync(struct volume_gen *g);
/* The same, and marks it. */
[[nodiscard]] int volume_gen_sync_or_mark(struct volume_gen *g);
/* Within one step of a registered epoch thread, without a reference. */
static inline struct volume_gen *volume_gen_peek(struct volume *v)
{
    return atomic_load_explicit(&v->gen, memory_order_acquire);
}

/* Waits up to 10 s until no reader has the files of a closed volume open.  DFS_EBUSY. */
int volume_wait_for_generations(struct volume *v);

/* Whether the store now has another object for this volume.  Any thread. */
static inline bool volume_has_moved(const struct volume *v)
{
    return atomic_load(&v->successor) != NULL;
}

/* Any thread; neither call blocks. */
void volume_set_role(struct volume *v, enum collection_role role);
static inline enum collection_role volume_role(const struct volume *v)
{
    return atomic_load_explicit(&v->role, memory_order_relaxed);
}

/* Whether dead versions and the dropped volume go to the trash. */
static inline bool volume_has_trash(const struct volume *v)
{
    return v->shared->options.trash_ns != 0 && !collection_holds_journals(volume_role(v));
}

/* Whether long reads and flushed large writes use direct I/O even while memory is free.  The guest of a virtual disk has its own
 * cache.  Any thread. */
static inline bool volume_avoids_page_cache(const struct volume *v)
{
    return volume_role(v) == COLLECTION_JOURNAL_DATA && v->shared->options.write_cache != WRITE_CACHE_ON;
}

/* Whether random reads of its disk are known to be slow.  Any thread. */
bool volume_has_slow_reads(const struct volume *v);
/* Whether its flushes are slow as well, so that they wait for the heads to move.  Any thread. */
bool volume_flushes_seek(const struct volume *v);

static inline bool volume_writable(const struct volume *v)
{
    return atomic_load_explicit(&v->no_write, memory_order_relaxed) == 0;
}
/* Sets or takes bits.  reason_fmt NULL: the name of the bit says it all; else the text is logged when a bit is new.  Any thread. */
void volume_set_no_write(struct volume *v, unsigned bits, const char *reason_fmt, ...) __attribute__((format(printf, 3, 4)));
/* What the opening did that whoever looks should know, of a volume that takes writes all the same.  Any thread. */
void volume_remark(struct volume *v, const char *text);
void volume_clear_no_write(struct volume *v, unsigned bits);

/* The record of that key is corrupt or cannot be read: scrub is to look at it.  Any thread. */
void volume_suspect(struct volume *v, uint64_t key);
/* The same for some record in that digest bucket. */
void volume_suspect_bucket(struct volume *v, uint32_t bucket);

/* Sets both of its modification times to now; any thread. */
void volume_note_write(struct volume *v);
/* Raises last_put_s to the time of a stored record, or to the present if its version has none.  The writer thread. */
void volume_note_put(struct volume *v, uint64_t append_at_ns);
/* Snapshot for status and heartbeats; any thread. */
void volume_info_get(struct volume *v, struct volume_info *out);

/* ---- store_table.c ---- */
/* The volume, or NULL; without a reference, for one step of an attached loop.  Loading and broken volumes are found too. */
struct volume *store_find(struct store *s, uint32_t volume_id);
/* With a reference; any thread. */
struct volume *store_get(struct store *s, uint32_t volume_id);
/* Like store_request_load(). */
void volume_request_load(struct volume *v);

/* ---- open/volume_load.c: the loader ---- */
/* Opens, repairs what may be repaired, builds the map, publishes the first generation.  On failure the volume is VOLUME_BROKEN
 * with a reason, files untouched.  Loader thread. */
int volume_load(struct volume *v);
/* The same for a volume that was closed because its map failed: the map is built anew from the other files, in memory if
 * in_memory or if the leveldb cannot be used; published by the writer.  On failure the volume stays VOLUME_LOADING and why says
 * what it was.  Maintenance thread. */
int volume_load_again(struct volume *v, bool in_memory, char why[256]);

/* ---- volume_create.c ---- */
/* Creates the files of a new volume, preallocates, syncs files and folder, publishes.  May block. */
[[nodiscard]] int volume_create(struct volume *v, const struct superblock *sb, uint64_t preallocate_bytes);
/* Clean close: index rows, sync, checkpoint, tail of zeros cut, preallocation beyond a sealed end given back.  Writer thread. */
int volume_close(struct volume *v);
/* The same, for volume_on_writer(). */
int volume_close_on_writer(struct volume *v, void *unused);

/* ---- map_rebuild.c: a map that fails is a cache that is built anew ---- */
/* needle_map_get() in a published map.  An error of the map's own starts its rebuild and is DFS_ELOADING. */
int volume_gen_find(const struct volume_gen *g, uint64_t key, struct needle_value *out);
/* The map of g has failed.  If g is the volume's, it is VOLUME_LOADING from here on, until the maintenance thread has built
 * another.  Any thread that holds g; never blocks. */
void volume_map_suspect(const struct volume_gen *g);
/* Another attempt, if the last one failed.  Also reopens a volume whose repair lacked space, once there is more.  Maintenance. */
void volume_map_retry(struct volume *v);

/* ---- volume_index.c: .idx rows and checkpoints; writer thread ---- */
/* Memory for so many more rows, before any of their records is written: a record without its row would be vouched for by the next
 * checkpoint all the same, and be gone with the next start.  DFS_ENOMEM; DFS_EBUSY when VOLUME_INDEX_PENDING_MAX wait already. */
int volume_index_reserve(struct volume *v, uint32_t count);
/* Remembers a row to be written, which cannot fail where there is room for it; volume_index_flush writes all rows of the batch in
 * one call.  A failed write marks the volume index-behind and is tried again later: it never fails a request that is on disk. */
[[nodiscard]] int volume_index_add(struct volume *v, const struct idx_row *row);
void volume_index_flush(struct volume *v);
/* Call before the entries of a batch with puts are added, so that the checkpoint never claims more for them than is true. */
void volume_index_note_puts(struct volume *v, bool are_flushed);
/* fsync of .idx, then a side file with its length and the .dat position covered: rows before it need no check when loading. */
[[nodiscard]] int volume_index_checkpoint(struct volume *v);
/* The same for the sake of the digest state, also beside a vacuum that is not exchanging the files.  successor may be NULL. */
[[nodiscard]] int volume_index_save_digest(struct volume *v, const struct digest_successor *successor);
/* What binds a stored digest state to the .dat: the CRC of the bytes just before dat_bytes.  Any thread that may block. */
int volume_end_crc(const struct volume_gen *g, uint64_t dat_bytes, uint32_t *out);
/* The same for a .dat without an in-place vacuum. */
int volume_end_crc_of_file(int fd, uint64_t dat_bytes, uint32_t *out);
/* Reads B.ckp.  DFS_ENOTFOUND; DFS_ECORRUPT when it is not one. */
int volume_checkpoint_read(const char *base, struct volume_checkpoint *out);
/* The same with the digest state behind it; DFS_ECORRUPT also when there is none. */
int volume_checkpoint_read_digest(const char *base, struct volume_checkpoint *out, struct digest_file *digest_state);
/* Writes one without a digest state. */
[[nodiscard]] int volume_checkpoint_write(const char *base, const struct volume_checkpoint *ckp);
/* Durably changes these two fields of B.ckp, and nothing else.  The errors are those of reading and of writing it. */
[[nodiscard]] int volume_checkpoint_amend(const char *base, bool entries_follow_flushes, enum loss loss);
/* The .idx is another file now (loading, vacuum): rows go on at its end; crc is that of its bytes. */
void volume_index_attach(struct volume *v, int idx_fd, uint64_t idx_bytes, uint32_t idx_crc);

#endif
