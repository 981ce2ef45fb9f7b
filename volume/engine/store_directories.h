/* Adds data directories to a running store, and releases them.
 *
 * The store has a table of slots, whose number only grows.  A directory keeps its slot, and so its index, for as long as it is in
 * use.  A directory that is *released*, or taken out of use, stays in its slot until another one takes it, and its struct is freed
 * only with the store.  Readers of the table therefore need no lock, and the strings of struct location_info stay valid.
 *
 *   store_dirs_open() ... store_dir_publish() -> JOINING -> store_dir_serve() -> IN_USE <-> store_dir_fence() <-> FENCED
 *   FENCED -> store_dir_unlist(), store_dir_close() -> CLOSING -> (its thread) -> CLOSED
 *
 * One thread at a time may call these functions, after store_load_start() and before store_stop().  It must not be an event loop.
 * The enum dir_state is in store.h. */
#ifndef DFS_VOLUME_ENGINE_STORE_DIRECTORIES_H
#define DFS_VOLUME_ENGINE_STORE_DIRECTORIES_H

#include "net/marker_files.h"
#include "volume/engine/store.h"

#define DIR_WHY_MAX 1024u

/* Formats the reason for a failure into `why`, and returns rc. */
int dir_fail(char why[DIR_WHY_MAX], int rc, const char *fmt, ...) __attribute__((format(printf, 3, 4)));

/* The options of one data directory. */
struct dir_spec {
    const char *path;
    uint32_t max_volumes; /* the most volumes that it may hold; 0 = as many as its free space allows */
    const char *disk_type;
    struct min_free min_free;
};

struct disk_location;

/* Opens and locks existing directories, all or none, without putting them into the table.  Each must be writable, belong to no
 * cluster or to cluster_id, and share neither its id nor a volume with another directory.  On failure `why` is one sentence without
 * a full stop.  Each result must be passed to store_dir_publish() or store_dir_discard().  Blocks. */
int store_dirs_open(struct store *s, const struct dir_spec *specs, uint32_t count, const char *cluster_id,
                    struct disk_location **out, char why[DIR_WHY_MAX]);
/* Stops and frees a directory that was opened but is not in the table. */
void store_dir_discard(struct disk_location *loc);
/* Starts the directory's threads, and puts it into a slot that is CLOSED or is the next new one.  The call takes ownership of loc,
 * also on failure.  DFS_ENOMEM, DFS_ENOTHREAD, or an error of journal_serial_open().  Blocks. */
int store_dir_publish(struct disk_location *loc, uint32_t index);
/* Lists the volumes of a JOINING directory, begins to load them, and lets it accept new ones.  After an error,
 * the directory must be released.  Blocks. */
int store_dir_serve(struct store *s, uint32_t index);

/* Scans the files of all data directories again, and returns how many volumes have files in this one but are not served, such as a
 * volume that an operator has unmounted.  A directory whose disk hangs keeps the result of its last scan.  Blocks. */
uint32_t store_dir_count_unserved(struct store *s, uint32_t index);
/* Fences the directory, or lifts its fence.  While a directory is fenced, no volume can be added to it. */
void store_dir_fence(struct store *s, uint32_t index, bool fenced);
/* Removes the volumes of a fenced directory from the store, without touching the disk.  After DFS_ENOMEM nothing has changed. */
int store_dir_unlist(struct store *s, uint32_t index);
/* After store_dir_unlist(), starts a thread that closes all files of the directory.  The state becomes CLOSED when no thread uses
 * the directory any more, which cannot happen while its disk hangs.  Until then no other disk may be served at that path, because a
 * thread that resumes could change the files there. */
void store_dir_close(struct store *s, uint32_t index);
/* Records whether a new disk is expected at the path of a released directory.  The flag is reported as location_info.awaited. */
void store_dir_await(struct store *s, uint32_t index, bool awaited);

/* Reads the id of a directory that is not open.  DFS_ENOTFOUND: it has none.  DFS_ECORRUPT, or the error of a file call. */
int store_dir_read_uuid(const char *path, char out[STORE_UUID_MAX]);
/* Marks a directory that is being restored from a backup (backup/restore_target.h).  No server uses a directory with this file. */
#define RESTORE_MARKER_NAME "dfs.restoring"
/* Reads from a directory that is not open which cluster it belongs to (cluster_mark.h).  Returns false if it belongs to none. */
bool store_dir_read_cluster(const char *path, struct cluster_mark *out);

#endif
