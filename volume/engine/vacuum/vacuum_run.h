/* One vacuum of one volume; shared by vacuum.c (the calls) and the files named below.  Internal to the engine.
 *
 * The thread that called compact or commit works on the run; what concerns the volume is done by commands on its writer thread.
 * The old generation is held and read by descriptors of the run's own, so a volume that closes meanwhile takes nothing away. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_VACUUM_RUN_H
#define DFS_VOLUME_ENGINE_VACUUM_VACUUM_RUN_H

#include <stdint.h>

#include "volume/engine/files/vacuum_resources.h"

/* Rows read, looked up and copied at a time. */
#define VACUUM_ROWS 4096u
#define VACUUM_BUF_BYTES (1u << 20)
/* The copy is written back in steps of this behind the writing, with so much of it dirty at most. */
#define VACUUM_SYNC_STEP (2u << 20)
#define VACUUM_DIRTY_MAX (16u << 20)

static inline bool vacuum_seeds(const struct vacuum *r)
{
    return r->conversion != NULL && r->conversion->seed != NULL;
}

static inline uint64_t vacuum_copy_rows(const struct vacuum *r)
{
    return r->idx_bytes / idx_row_bytes(r->volume->offset_width);
}

/* ---- vacuum_digest.c; writer thread ---- */
/* Whether the volume is being filled; for a seed, whether it is not.  Any thread. */
bool vacuum_is_in_wrong_role(const struct vacuum *r);
/* Whether the run must not start or swap now, because the volume is being read, or filled by anything but this run. */
bool vacuum_is_blocked(const struct vacuum *r);
/* DFS_EBUSY: it is blocked, or is a conversion and the digest is unknown. */
int vacuum_digest_start(struct vacuum *r);
/* Before the swap, when the copy is whole.  DFS_EBUSY: it lacks what has to stay by now; the errors of a checkpoint. */
[[nodiscard]] int vacuum_digest_save(struct vacuum *r);
/* After the swap. */
void vacuum_digest_publish(const struct vacuum *r);

/* ---- vacuum_copy.c ---- */
int vacuum_copy_open(struct vacuum *r);
/* All that is live up to idx_end except for stubs, and the tombstones that stay. If `defers` is set, it leaves a hole for them. */
[[nodiscard]] int vacuum_copy_live(struct vacuum *r);
/* Writes and flushes the map of that hole. With a late index, vacuum_copy_live() has left the file empty. */
[[nodiscard]] int vacuum_copy_save_map(struct vacuum *r);
/* What that has left out goes to the trash, if it died lately: see trash_take_dead(). */
[[nodiscard]] int vacuum_copy_dead(struct vacuum *r, bool tolerates_outage);
/* What was appended between idx_done and idx_end. */
[[nodiscard]] int vacuum_copy_tail(struct vacuum *r);
/* Buffers to the files. */
[[nodiscard]] int vacuum_copy_flush(struct vacuum *r);
/* The superblock again, if the volume's has changed. */
[[nodiscard]] int vacuum_copy_superblock(struct vacuum *r, const struct superblock *sb);
/* Does the copy hold what the volume holds?  While nothing is written to either.  DFS_ESTALE. */
int vacuum_copy_verify(const struct vacuum *r);

/* These serve vacuum/convert_copy.c as well.  Appends n <= VACUUM_BUF_BYTES bytes to the new .dat. */
[[nodiscard]] int vacuum_put_bytes(struct vacuum *r, const void *p, size_t n);
/* Appends an entry to the new .idx.  DFS_EFULL: its offset is too large for the index. */
[[nodiscard]] int vacuum_put_row(struct vacuum *r, const struct idx_row *row);
/* Takes back the bytes of the new .dat from pos on, which no entry points at yet. */
int vacuum_copy_rewind(struct vacuum *r, uint64_t pos);
/* Accounts for bytes that were read, and sleeps as the pace requires.  DFS_ECANCELLED. */
int vacuum_breathe(struct vacuum *r, uint64_t bytes);
/* Whether the needle has expired and may be left out.  If so, the caller must enter it in `dropped`. */
bool vacuum_let_expire(struct vacuum *r, const struct needle *n);

/* ---- late_index.c; the thread of the run ---- */
/* Just before the swap, with writes held: writes a late index and its map, if necessary into the space of the old index.
 * DFS_ENOSPC, DFS_ENOMEM, or the error of a file call. */
[[nodiscard]] int late_index_write(struct vacuum *r);
/* If the swap has not happened after that, and before writes go on: restores the old index, or marks the volume as damaged. */
void late_index_roll_back(struct vacuum *r);

/* ---- vacuum_commit.c ---- */
/* The files take the volume's names.  0: they have them.  *swapped tells, after a failure, whether there is no way back: then the
 * copy is the volume, the next start finishes what is missing, and until then nothing may be written: which of the two a crash
 * leaves is not known, and they are equal only as long as neither grows. */
[[nodiscard]] int vacuum_swap_files(struct vacuum *r, bool *swapped);
/* Removes B.cpc, then B.cpd and B.cpx, and the leftovers of an in-place vacuum. */
int vacuum_remove_files(const char *base);

#endif
