/* The shards that this server stores: the files dfs.shards/ID.NN of its data directories, each a shard followed by its manifest.
 *
 * This is the engine's interface to them.  It knows nothing of the log or of other servers; volume/holder/ decides what is
 * written and retired.  DESIGN.md has the states of a file and what a crash leaves.  Calls marked "blocks" are never for a loop. */
#ifndef DFS_VOLUME_ENGINE_SHARDS_STORE_SHARDS_H
#define DFS_VOLUME_ENGINE_SHARDS_STORE_SHARDS_H

#include <stdbool.h>
#include <stdint.h>

#include "needle/bytes.h"
#include "needle/collection.h"
#include "net/sys/work.h"

#define SHARDS_DIR_NAME "dfs.shards"
#define SHARD_ANY_DIR UINT32_MAX

struct shard_file;
struct store;

/* Names one shard in one data directory.  Two directories have the same shard while it moves between them. */
struct shard_place {
    uint64_t set_id;
    uint32_t index;
    uint32_t dir_index; /* SHARD_ANY_DIR where that is allowed */
};

enum shard_file_state {
    SHARD_FILE_WHOLE,   /* it matches its name, and has the length that its manifest states; it may have bad blocks */
    SHARD_FILE_DAMAGED, /* its manifest is unreadable, or contradicts its name or length; it is never served */
    SHARD_FILE_FOREIGN, /* it belongs to another cluster; it is never served, and never overwritten */
};

struct shard_file_info {
    struct shard_place place;
    enum shard_file_state state;
    const char *fault;    /* a constant phrase, such as "has a corrupt manifest"; NULL for a whole file */
    uint64_t file_bytes;
    uint32_t volume_id;   /* from the manifest, like the next two; 0 if that is unreadable */
    uint64_t shard_bytes;
    uint32_t bad_blocks;  /* known to be corrupt or unreadable */
    bool suspect;         /* another process has changed the file since its last scrub */
    bool available;       /* its disk neither hangs nor has failed or vanished */
};

/* ---- listing: any thread, no I/O ---- */
/* Whether every directory in use has been listed.  Until then, a shard that is not listed may still exist. */
bool store_shards_loaded(struct store *s);
/* Changes whenever store_shards_list() would, except for `available`.  Each change also triggers store_on_change(). */
uint64_t store_shards_version(struct store *s);
/* The shards of one directory or of SHARD_ANY_DIR, ordered by directory, set and index.  The caller frees *out, which is NULL if
 * there are none.  Files that are still being written are not listed.  DFS_ENOMEM. */
int store_shards_list(struct store *s, uint32_t dir_index, struct shard_file_info **out, uint32_t *count);
/* Returns false if there is no such shard.  With SHARD_ANY_DIR it describes the best copy. */
bool store_shard_info(struct store *s, struct shard_place place, struct shard_file_info *out);
/* The collection that the shard's manifest names; "" if that is unreadable. */
void store_shard_collection(struct store *s, struct shard_place place, char out[COLLECTION_NAME_MAX + 1]);

/* ---- reading ---- */
/* Takes a reference to the best copy of a shard, or to the one in that directory.  A shard that was retired a short time ago is
 * still found, so that downloads can finish.  DFS_ENOTFOUND, DFS_ELOADING, DFS_ECORRUPT (it is not whole).  Any thread. */
int store_shard_get(struct store *s, struct shard_place place, struct shard_file **out);
/* Never closes a file, so a loop may call it.  NULL is allowed. */
void shard_file_unref(struct shard_file *f);
/* The length of the shard, and of the shard with its manifest.  Any thread. */
uint64_t shard_file_data_bytes(const struct shard_file *f);
uint64_t shard_file_bytes(const struct shard_file *f);

/* Reads a range of the file.  With `verify`, the range must consist of whole blocks of the shard; they are checked against the
 * manifest, and a bad one is remembered for repair.  DFS_ECORRUPT, DFS_EIO, DFS_EUNAVAILABLE (the disk hangs).  Blocks. */
int shard_file_read(struct shard_file *f, uint64_t offset, void *buf, size_t n, bool verify);
/* The same from the page cache, for a loop.  DFS_EAGAIN: call shard_file_read() on shard_file_readers(). */
int shard_file_read_cached(struct shard_file *f, uint64_t offset, void *buf, size_t n, bool verify);
/* The threads that read from the file's disk; valid as long as the store. */
struct work_pool *shard_file_readers(struct shard_file *f);
/* Checks that the file is still in place and unchanged, that its whole manifest is intact, and that no block is known to be bad.
 * DFS_ENOTFOUND (also if it is retired), DFS_ECORRUPT, DFS_EIO, DFS_EUNAVAILABLE, DFS_ENOMEM.  Blocks. */
int shard_file_confirm(struct shard_file *f);

/* ---- writing: blocks ---- */
/* Receives the number of bytes that are about to be read; it may sleep, and cancels the work by returning an error. */
struct shard_pace {
    int (*spend)(void *arg, uint64_t bytes);
    void *arg;
};

/* Writes a range of a new file, which has a temporary name until it is committed.  Ranges may come in any order, and from several
 * threads.  DFS_ENOSPC, DFS_EBUSY (it is being committed), DFS_EUNAVAILABLE, DFS_EREADONLY, DFS_ETOOBIG, DFS_EIO. */
int store_shard_write(struct store *s, struct shard_place place, uint64_t offset, struct bytes data);
/* Flushes the first file_bytes of the new file, reads them back from the disk, checks the manifest and every block, and gives the
 * file its name.  Up to `tolerated` blocks may be bad.  It replaces an earlier file of the same shard.  Without a new file, it
 * succeeds if the shard is in place.  DFS_ECORRUPT, DFS_ENOTFOUND, DFS_EDENIED (another cluster's), DFS_EEXIST (the name is
 * taken by another shard), or as above.  Except after DFS_EBUSY, no temporary file remains. */
int store_shard_commit(struct store *s, struct shard_place place, uint64_t file_bytes, uint32_t tolerated, struct shard_pace pace);
/* Removes a new file that has not been committed.  DFS_EBUSY: it is in use. */
int store_shard_abandon(struct store *s, struct shard_place place);

/* ---- retiring: blocks ---- */
enum shard_disposal {
    SHARD_TO_TRASH, /* kept for -undoDays */
    SHARD_REMOVE,   /* another holder has it */
    SHARD_PURGE,    /* removed also from the trash, and no longer readable */
};
/* Gives up the shard in that directory or in all, including a new file.  A shard that is not there is no error. */
int store_shard_retire(struct store *s, struct shard_place place, enum shard_disposal disposal);
/* Moves all shards of that set back from the trash.  DFS_ENOTFOUND: this server has none, neither there nor in place. */
int store_shards_restore(struct store *s, uint64_t set_id);

/* ---- scrub: blocks ---- */
/* Reads the manifest and every block from the disk, and replaces the list of bad blocks.  Returns 0 also if it found faults. */
int shard_file_scrub(struct shard_file *f, struct shard_pace pace);
/* Finds the first bad block from *block on.  Any thread; does not block. */
bool shard_file_next_bad(struct shard_file *f, uint64_t *block);
/* Overwrites a bad block, flushes it, and reads it back.  DFS_ECORRUPT: `data` is not what the manifest describes. */
int shard_file_repair(struct shard_file *f, uint64_t block, struct bytes data);

#endif
