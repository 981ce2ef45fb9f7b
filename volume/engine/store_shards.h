/* The engine's interface to the erasure-coding shards that this server stores.
 *
 * A shard is a file dfs.shards/ID.NN in a data directory, where ID names the *shard set* (all shards of one encoding of a volume)
 * and NN is the shard's index.  The shard's blocks are followed by its *manifest*, which describes the set and has a CRC for each
 * block.  A new file has a temporary name until store_shard_commit() has read it back and verified it.  A block that is later found
 * corrupt is remembered as *bad* until it is repaired.  A shard that is no longer needed is *retired*, which usually moves it to
 * the *trash*, from where it can be restored.
 *
 * The engine knows nothing of the masters' log or of other servers; volume/holder/ decides what is written and retired.
 * shards/DESIGN.md has the states of a file and what a crash leaves.  An event loop must not make the calls marked "blocks". */
#ifndef DFS_VOLUME_ENGINE_STORE_SHARDS_H
#define DFS_VOLUME_ENGINE_STORE_SHARDS_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/erasure/manifest.h"
#include "net/sys/work.h"

#define SHARD_ANY_DIR         UINT32_MAX
#define SHARDS_UNFINISHED_MAX 64u /* the most uncommitted shard files in one directory */

struct store;
struct stored_shard;

/* Names one shard in one data directory.  Two directories have the same shard while it moves between them. */
struct shard_place {
    uint64_t set_id;
    uint32_t index;
    uint32_t dir_index; /* the data directory, or SHARD_ANY_DIR in the calls that allow it */
};

enum shard_file_state {
    SHARD_FILE_WHOLE,   /* it matches its name, and has the length that its manifest states; it may have bad blocks */
    SHARD_FILE_DAMAGED, /* its manifest is unreadable, or contradicts its name or length; it is never served */
    SHARD_FILE_FOREIGN, /* it belongs to another cluster; it is never served, and never overwritten */
};

struct shard_file_info {
    struct shard_place place;
    enum shard_file_state state;
    const char *fault; /* a constant phrase, such as "has a corrupt manifest"; NULL for a whole file */
    uint64_t file_bytes;
    uint32_t volume_id; /* this and the next three fields are from the manifest; 0 if that is unreadable */
    uint32_t data_shards, parity_shards;
    uint64_t shard_bytes;
    uint32_t bad_blocks;  /* how many blocks are known to be corrupt or unreadable */
    uint32_t repairs;     /* how many blocks were repaired since the file was opened */
    uint64_t verified_ms; /* Unix time at which the last complete check began; 0 = unknown */
    bool scrub_due;       /* a check of the whole shard was requested, or another process has changed the file */
    bool available;       /* its disk neither hangs nor has failed or vanished */
};

/* ---- listing: any thread, no I/O ---- */
/* Finds the data directory that has this id in its vol_dir.uuid.  Returns false if there is none, or if it was taken out of use. */
bool store_find_directory(struct store *s, struct bytes uuid, uint32_t *dir_index);
/* Returns whether the directory rejects writes for lack of space. */
bool store_directory_is_low(struct store *s, uint32_t dir_index);
/* Returns whether the shards of all directories in use have been found after the start.  Until then, the list may be incomplete. */
bool store_shards_loaded(struct store *s);
/* Returns a number that changes whenever the result of store_shards_list() does, except for `scrub_due` and `available`.  Each
 * change also triggers store_on_change(). */
uint64_t store_shards_version(struct store *s);
/* Lists the shards of one directory or of SHARD_ANY_DIR, ordered by directory, set and index.  The caller frees *out, which is NULL
 * if there are none.  Files that are still being written are not listed.  DFS_ENOMEM. */
int store_shards_list(struct store *s, uint32_t dir_index, struct shard_file_info **out, uint32_t *count);
/* Describes one shard; with SHARD_ANY_DIR, its copy in the best state among all directories.  Returns false if there is none. */
bool store_shard_info(struct store *s, struct shard_place place, struct shard_file_info *out);
/* Copies the collection that the shard's manifest names to `out`, or "" if the manifest is unreadable. */
void store_shard_collection(struct store *s, struct shard_place place, char out[COLLECTION_NAME_MAX + 1]);

/* ---- reading ---- */
/* Takes a reference to a shard, chosen as by store_shard_info().  A shard that was retired a short time ago is still found, so that
 * downloads can finish.  DFS_ENOTFOUND, DFS_ELOADING, DFS_ECORRUPT (it is not SHARD_FILE_WHOLE).  Any thread. */
int store_shard_get(struct store *s, struct shard_place place, struct stored_shard **out);
/* Like store_shard_get(), but also returns a damaged file.  The caller must verify its bytes, and cannot use its manifest. */
int store_shard_get_remains(struct store *s, struct shard_place place, struct stored_shard **out);
/* Drops a reference.  This never closes a file, so an event loop may call it.  NULL is allowed. */
void stored_shard_unref(struct stored_shard *shard);
/* Returns the footer of the shard's manifest, without the table of CRCs.  The result is valid as long as the reference. */
const struct shard_manifest *stored_shard_manifest(const struct stored_shard *shard);

/* Reads a range of the file.  With `verify`, the range must consist of whole blocks of the shard; they are checked against the
 * manifest.  A corrupt or unreadable block is remembered for repair.  DFS_ECORRUPT, DFS_EIO, DFS_EUNAVAILABLE (the disk hangs).
 * Blocks. */
int stored_shard_read(struct stored_shard *shard, uint64_t offset, void *buf, size_t n, bool verify);
/* Like stored_shard_read(), but only from the page cache, so a loop may call it.  After DFS_EAGAIN, call stored_shard_read() on a
 * thread of stored_shard_readers(). */
int stored_shard_read_cached(struct stored_shard *shard, uint64_t offset, void *buf, size_t n, bool verify);
/* Returns the threads that read from the file's disk.  The pool is valid as long as the store. */
struct work_pool *stored_shard_readers(struct stored_shard *shard);
/* These return the queue in which a read of the shard waits for the disk, and the counters of each client's load on that disk.
 * Both live as long as the store. */
struct disk_queue *stored_shard_queue(struct stored_shard *shard);
struct tenant_load *stored_shard_tenants(struct stored_shard *shard);
/* Checks that the file is still in place and unchanged, that its whole manifest is intact, and that no block is known to be bad.
 * DFS_ENOTFOUND (also if it is retired), DFS_ECORRUPT, DFS_EIO, DFS_EUNAVAILABLE, DFS_ENOMEM.  Blocks. */
int stored_shard_confirm(struct stored_shard *shard);

/* ---- writing: blocks, unless noted ---- */
/* Limits the rate of a verification.  spend() receives the number of bytes that are about to be read.  It may sleep, and cancels
 * the work by returning an error. */
struct shard_pace {
    int (*spend)(void *arg, uint64_t bytes);
    void *arg;
};

/* Writes a range of a new file, which has a temporary name until it is committed.  Ranges may come in any order, and from several
 * threads.  A directory that is low on space accepts the write only if the directory has a replica or a shard of the volume that is
 * being encoded, because the encode then frees space there.  volume_id is that volume, or 0 for a rebuild or a move.  DFS_ENOSPC,
 * DFS_EBUSY (it is being committed), DFS_EUNAVAILABLE, DFS_EREADONLY, DFS_ETOOBIG, DFS_EIO. */
[[nodiscard]] int store_shard_write(struct store *s, struct shard_place place, uint64_t offset, struct bytes data,
                                    uint32_t volume_id);
/* Flushes the first file_bytes of the new file, reads them back from the disk, checks the manifest and every block, and gives the
 * file its name.  Up to `tolerated` blocks may be bad.  It replaces an earlier file of the same shard.  Without a new file, it
 * succeeds if the shard is in place.  DFS_ECORRUPT, DFS_ENOTFOUND, DFS_EDENIED (it is of another cluster), DFS_EEXIST (another
 * cluster's file has the name), or the errors of store_shard_write().  Except after DFS_EBUSY, no temporary file remains. */
[[nodiscard]] int store_shard_commit(struct store *s, struct shard_place place, uint64_t file_bytes, uint32_t tolerated,
                                     struct shard_pace pace);
/* Lists the new files that have had no write for idle_ms, and returns how many.  Any thread; does not block. */
uint32_t store_shards_unfinished(struct store *s, uint32_t dir_index, uint64_t idle_ms,
                                 struct shard_place out[SHARDS_UNFINISHED_MAX]);
/* Removes a new file that has not been committed.  DFS_EBUSY: it is in use. */
int store_shard_abandon(struct store *s, struct shard_place place);

/* ---- retiring: blocks ---- */
enum shard_disposal {
    SHARD_TO_TRASH, /* moved to the trash for -undoDays, and still served to downloads that are in progress */
    SHARD_REMOVE,   /* removed at once, because the shard is stored elsewhere */
    SHARD_PURGE,    /* removed at once, even from the trash, and no longer readable */
};
/* Retires the shard in that directory, or in all with SHARD_ANY_DIR, including an uncommitted file of it.  A shard that is not
 * there is no error. */
[[nodiscard]] int store_shard_retire(struct store *s, struct shard_place place, enum shard_disposal disposal);
/* Moves all shards of that set back from the trash.  DFS_ENOTFOUND: this server has none, neither there nor in place. */
int store_shards_restore(struct store *s, uint64_t set_id);

/* ---- scrub ---- */
/* Requests a *scrub*, which is a check of the whole shard, unless one has begun at since_ms (Unix time) or later.  Any thread. */
void store_shard_request_scrub(struct store *s, struct shard_place place, uint64_t since_ms);
/* Sets the shard's verified_ms after a start, from the caller's saved record.  If the file has changed since that time, a scrub
 * becomes due instead.  Any thread. */
void store_shard_recall_scrub(struct store *s, struct shard_place place, uint64_t verified_ms);
/* Verifies the manifest and every block on the disk, and records which blocks are bad.  Returns 0 if it has reached a verdict, even
 * that the shard is damaged: store_shard_info() tells which.  An error means that the check is incomplete: DFS_ENOMEM,
 * DFS_EUNAVAILABLE (the disk hangs or is released), or the error of `pace` or of opening the file.  Blocks. */
int stored_shard_scrub(struct stored_shard *shard, struct shard_pace pace);
/* Advances *block to the first bad block at or after it.  Returns false if there is none.  Any thread; does not block. */
bool stored_shard_next_bad(struct stored_shard *shard, uint64_t *block);
/* Overwrites a bad block, flushes it, and reads it back.  DFS_ECORRUPT: `data` does not have the block's stored CRC.  If that CRC
 * is itself corrupt, stored_shard_confirm() takes the file out of service.  Blocks. */
[[nodiscard]] int stored_shard_repair(struct stored_shard *shard, uint64_t block, const void *data);
/* Renames a file whose contents are another shard of the same set, so that its name matches its contents.  DFS_ENOTFOUND: it
 * contains no shard of the set.  DFS_EEXIST: the name is in use, perhaps by the file itself.  Blocks. */
int store_shard_correct_name(struct store *s, struct shard_place place);

#endif
