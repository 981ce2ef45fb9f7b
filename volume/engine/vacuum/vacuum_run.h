/* The steps of a *run*, which is one vacuum of one volume.  vacuum.c directs them, and the files named below define them.  Internal
 * to the engine.
 *
 * A run writes new files, the *copy*, while the volume accepts writes.  It copies the live records, saves recently deleted ones in
 * the trash, and then catches up in rounds with what was appended meanwhile.  Writes are held for the last round and the *swap*, in
 * which the copy takes the volume's names.  vacuum.h says what a crash leaves, and files/vacuum_resources.h has the state of a run.
 *
 * The thread that called compact or commit works on the run; what concerns the volume is done by commands on its writer thread.
 * The run holds a reference to the volume's old files, and reads them through descriptors of its own, so the volume may close
 * meanwhile.  A *conversion* is a run that also replaces records with *stubs*, which point into erasure-coded shards, or the
 * reverse.  The *digest state* has the sums and times by which replicas are compared.  A replica is *backfilled* while it is filled
 * from another. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_VACUUM_RUN_H
#define DFS_VOLUME_ENGINE_VACUUM_VACUUM_RUN_H

#include <stdint.h>

#include "volume/engine/files/vacuum_resources.h"

/* How many index entries are read, looked up and copied at a time. */
#define VACUUM_ROWS 4096u
#define VACUUM_BUF_BYTES (1u << 20)
/* The copy is written back in steps of VACUUM_SYNC_STEP behind the writing, and about VACUUM_DIRTY_MAX of it may be dirty. */
#define VACUUM_SYNC_STEP (2u << 20)
#define VACUUM_DIRTY_MAX (16u << 20)

/* Returns whether the run is a conversion that *seeds* a replica which is being backfilled, by giving it the stubs of its source
 * (struct conversion). */
static inline bool vacuum_seeds(const struct vacuum *r)
{
    return r->conversion != NULL && r->conversion->seed != NULL;
}

/* Returns the number of entries in the copy's index. */
static inline uint64_t vacuum_copy_rows(const struct vacuum *r)
{
    return r->idx_bytes / idx_row_bytes(r->volume->offset_width);
}

/* ---- vacuum_digest.c; writer thread ---- */
/* Returns whether the replica's role forbids the run.  A replica that is being backfilled is vacuumed only to free space.  A seed,
 * by contrast, needs a replica that is being backfilled in the generation of its replica set that the conversion names.  Any
 * thread. */
bool vacuum_is_in_wrong_role(const struct vacuum *r);
/* Returns whether the run must not start or swap now, because a background reader (struct replica_view) has the volume open, or the
 * replica's role forbids the run. */
bool vacuum_is_blocked(const struct vacuum *r);
/* Takes from the digest state what the run needs, such as which tombstones must stay.  DFS_EBUSY: the run is blocked, or is a
 * conversion and the digest is unknown. */
int vacuum_digest_start(struct vacuum *r);
/* Checks the complete copy against the digest state just before the swap, and saves that state if the replica is one of several
 * that are compared by it.  DFS_EBUSY: the replica's role now forbids the run, or the copy lacks tombstones that have to stay by
 * now.  Also returns the errors of convert_digest_verify() and of a checkpoint. */
[[nodiscard]] int vacuum_digest_save(struct vacuum *r);
/* Makes the digest state describe the new files, after the swap. */
void vacuum_digest_publish(const struct vacuum *r);

/* ---- vacuum_copy.c ---- */
/* Creates the files of the copy, and allocates the run's buffers and maps. */
int vacuum_copy_open(struct vacuum *r);
/* Copies the live records up to idx_end, except for stubs, and also copies the tombstones that must be kept.  If `defers` is set,
 * the copy gets a hole in their place, which an in-place vacuum fills after the swap. */
[[nodiscard]] int vacuum_copy_live(struct vacuum *r);
/* Writes and flushes the map that says which old records belong in the copy's hole.  With a late index (see below),
 * vacuum_copy_live() has left the map's file empty. */
[[nodiscard]] int vacuum_copy_save_map(struct vacuum *r);
/* Saves in the trash the recently deleted or overwritten records that vacuum_copy_live() left out: see trash_take_dead(). */
[[nodiscard]] int vacuum_copy_dead(struct vacuum *r, bool tolerates_outage);
/* Catches up: copies what was appended to the volume between idx_done and idx_end. */
[[nodiscard]] int vacuum_copy_tail(struct vacuum *r);
/* Writes the copy's buffers to its files. */
[[nodiscard]] int vacuum_copy_flush(struct vacuum *r);
/* Writes the copy's superblock again with the replica placement of sb, which may have changed in the volume meanwhile. */
[[nodiscard]] int vacuum_copy_superblock(struct vacuum *r, const struct superblock *sb);
/* Checks that the copy has as many live needles and bytes as the volume, apart from the expired ones, and returns DFS_ESTALE if
 * not.  A conversion's bytes are not compared.  Call it while nothing is written to either. */
int vacuum_copy_verify(const struct vacuum *r);

/* Appends n <= VACUUM_BUF_BYTES bytes to the new .dat.  This call and the next four also serve convert_copy.c. */
[[nodiscard]] int vacuum_put_bytes(struct vacuum *r, const void *p, size_t n);
/* Appends an entry to the new .idx.  DFS_EFULL: its offset is too large for the index. */
[[nodiscard]] int vacuum_put_row(struct vacuum *r, const struct idx_row *row);
/* Discards the bytes of the new .dat from pos on, which no entry points at yet. */
int vacuum_copy_rewind(struct vacuum *r, uint64_t pos);
/* Accounts for bytes that were read, and sleeps as the vacuum's rate limit requires.  DFS_ECANCELLED. */
int vacuum_breathe(struct vacuum *r, uint64_t bytes);
/* Returns whether the needle has expired and may be left out.  If so, the caller must enter it in `dropped`. */
bool vacuum_let_expire(struct vacuum *r, const struct needle *n);

/* ---- late_index.c; the thread of the run ---- */
/* Writes a *late index*: the copy's index, if it was kept in memory for lack of space.  Also writes the map of the copy's hole.  If
 * necessary, they take the space of the old index.  Call it just before the swap, with writes held.  DFS_ENOSPC, DFS_ENOMEM, or the
 * error of a file call. */
[[nodiscard]] int late_index_write(struct vacuum *r);
/* Undoes late_index_write() if no swap followed it: restores the old index, and marks the volume as damaged if that fails.  Call it
 * before writes go on. */
void late_index_roll_back(struct vacuum *r);

/* ---- vacuum_commit.c ---- */
/* Gives the files of the copy the volume's names.  After a failure, *swapped tells whether there is no way back.  If so, the copy
 * is the volume, and the next start finishes what is missing.  Until that start nothing may be written: a crash could leave either
 * the old files or the copy, and the two are equal only as long as neither grows. */
[[nodiscard]] int vacuum_swap_files(struct vacuum *r, bool *swapped);
/* Removes the mark that the copy is complete (base.cpc), then the copy (base.cpd and base.cpx), and the leftovers of an in-place
 * vacuum. */
int vacuum_remove_files(const char *base);

#endif
