/* One vacuum of one volume; shared by vacuum.c (the calls) and the files named below.  Internal to the engine.
 *
 * The thread that called compact or commit works on the run; what concerns the volume is done by commands on its writer thread.
 * The old generation is held and read by descriptors of the run's own, so a volume that closes meanwhile takes nothing away. */
#ifndef DFS_VOLUME_ENGINE_VACUUM_VACUUM_RUN_H
#define DFS_VOLUME_ENGINE_VACUUM_VACUUM_RUN_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "volume/engine/coded/store_coded.h"
#include "volume/engine/epoch.h"
#include "volume/engine/replica/time_marks.h"
#include "volume/engine/replica/version_id.h"
#include "volume/engine/store_replica.h"
#include "volume/engine/volume.h"

/* A run goes through these in order, and may be given up in any of them. */
enum vacuum_state { VACUUM_NEW, VACUUM_COPYING, VACUUM_READY, VACUUM_COMMITTING };

/* Rows read, looked up and copied at a time. */
#define VACUUM_ROWS 4096u
#define VACUUM_BUF_BYTES (1u << 20)
/* The copy is written back in steps of this behind the writing, with so much of it dirty at most. */
#define VACUUM_SYNC_STEP (2u << 20)
#define VACUUM_DIRTY_MAX (16u << 20)

/* The index of a run that has no room for it until the swap: late_index.c. */
struct late_index {
    bool is_used;
    uint8_t *entries; /* the contents of the new .idx */
    size_t cap;
    int old_fd;
    uint8_t *old_entries; /* not NULL once the old .idx may have been truncated */
};

struct vacuum {
    struct volume *volume;   /* a reference */
    struct volume_gen *gen;  /* the one that is copied; a reference */
    enum vacuum_state state; /* writer thread */
    uint64_t token;          /* chosen by the caller that started it; 0 = none was given */
    atomic_bool cancel;
    struct epoch_slot *epoch;
    struct superblock sb;    /* of the copy */
    bool ldb_other;          /* the volume's, at the start */

    /* as of the last look at the volume on its writer */
    uint64_t idx_end, dat_end, dat_end_before;
    uint64_t newest_ns;

    /* the volume's files, read */
    int idx_in;
    uint64_t idx_done; /* rows before are dealt with */
    uint8_t *rows_raw;
    struct idx_row *rows;
    char *window;      /* of the .dat */
    uint64_t window_pos;
    size_t window_n;

    /* the copy */
    int dat_fd, idx_fd;
    uint64_t dat_bytes, idx_bytes; /* buffered ones included */
    uint64_t started_pos;          /* write-back was started up to here */
    uint32_t idx_crc;
    char *dat_buf;
    size_t dat_buf_n;
    uint8_t *idx_buf;
    size_t idx_buf_n;
    struct needle_map *map;
    bool map_in_folder; /* leveldb, in the folder that the volume does not use */
    struct needle_map *dropped; /* expired ones that the old map still has, with their old places */
    struct version_builder *versions; /* may be NULL */
    uint64_t corrupt;

    /* for an in-place vacuum */
    struct deferred *deferred; /* NULL: every record is copied before the swap */
    bool defers;               /* the next record may be deferred */
    int deferred_map_fd;
    struct late_index late;
    bool has_ballast; /* location_ballast_lend() */

    /* for the digest state */
    struct version_reader reader;
    bool frees_space;        /* it is no conversion, and began while the directory was low on space */
    uint64_t inherited_ns;   /* of the hashes in `expired` */
    uint64_t keep_after_ns;  /* later tombstones and expired needles stay */
    uint64_t forgot_ns;      /* none that was left out is later */
    struct time_marks marks; /* the volume's at the start; each becomes the copy's when its rows are copied */
    uint64_t rows_ns;        /* none of the rows that are being copied is later */
    uint64_t expired[DIGEST_BUCKETS]; /* the digest of `dropped` */

    /* for a conversion */
    const struct conversion *conversion; /* NULL: this is a plain vacuum */
    uint64_t newest_stub_ns;             /* of the new table */
    uint64_t saved_bytes;                /* by the new table: see struct volume_gen */
    struct volume_gen *copy_gen;         /* these three: coded/convert_digest.h; it borrows dat_fd and deferred */
    struct version_reader copy_reader;
    uint64_t copy_digest[DIGEST_BUCKETS];

    int (*progress)(void *arg, uint64_t bytes);
    void *progress_arg;
    uint64_t bytes_per_s, paced_from_ns, paced_bytes;
    bool hurry; /* writes are held: no pacing, no progress */
};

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
int vacuum_digest_save(struct vacuum *r);
/* After the swap. */
void vacuum_digest_publish(const struct vacuum *r);

/* ---- vacuum_run.c ---- */
/* Takes a reference of v.  DFS_ENOMEM, or the error of epoch_register(). */
int vacuum_run_new(struct volume *v, struct vacuum **out);
/* Closes the copy's files and leaves them where they are. */
void vacuum_run_free(struct vacuum *r);
/* Makes r, or NULL, the volume's run.  Writer thread. */
void vacuum_attach(struct volume *v, struct vacuum *r);
/* Waits a moment for the readers of generations before the present one. */
void vacuum_wait_for_old(struct volume *v);

/* ---- vacuum_copy.c ---- */
int vacuum_copy_open(struct vacuum *r);
/* All that is live up to idx_end except for stubs, and the tombstones that stay. If `defers` is set, it leaves a hole for them. */
int vacuum_copy_live(struct vacuum *r);
/* Writes and flushes the map of that hole. With a late index, vacuum_copy_live() has left the file empty. */
int vacuum_copy_save_map(struct vacuum *r);
/* What that has left out goes to the trash, if it died lately: see trash_take_dead(). */
int vacuum_copy_dead(struct vacuum *r, bool tolerates_outage);
/* What was appended between idx_done and idx_end. */
int vacuum_copy_tail(struct vacuum *r);
/* Buffers to the files. */
int vacuum_copy_flush(struct vacuum *r);
/* The superblock again, if the volume's has changed. */
int vacuum_copy_superblock(struct vacuum *r, const struct superblock *sb);
/* Does the copy hold what the volume holds?  While nothing is written to either.  DFS_ESTALE. */
int vacuum_copy_verify(const struct vacuum *r);

/* These serve coded/convert_copy.c as well.  Appends n <= VACUUM_BUF_BYTES bytes to the new .dat. */
int vacuum_put_bytes(struct vacuum *r, const void *p, size_t n);
/* Appends an entry to the new .idx.  DFS_EFULL: its offset is too large for the index. */
int vacuum_put_row(struct vacuum *r, const struct idx_row *row);
/* Takes back the bytes of the new .dat from pos on, which no entry points at yet. */
int vacuum_copy_rewind(struct vacuum *r, uint64_t pos);
/* Accounts for bytes that were read, and sleeps as the pace requires.  DFS_ECANCELLED. */
int vacuum_breathe(struct vacuum *r, uint64_t bytes);
/* Whether the needle has expired and may be left out.  If so, the caller must enter it in `dropped`. */
bool vacuum_let_expire(struct vacuum *r, const struct needle *n);

/* ---- late_index.c; the thread of the run ---- */
/* Just before the swap, with writes held: writes a late index and its map, if necessary into the space of the old index.
 * DFS_ENOSPC, DFS_ENOMEM, or the error of a file call. */
int late_index_write(struct vacuum *r);
/* If the swap has not happened after that, and before writes go on: restores the old index, or marks the volume as damaged. */
void late_index_roll_back(struct vacuum *r);

/* ---- vacuum_commit.c ---- */
/* The files take the volume's names.  0: they have them.  *swapped tells, after a failure, whether there is no way back: then the
 * copy is the volume, the next start finishes what is missing, and until then nothing may be written: which of the two a crash
 * leaves is not known, and they are equal only as long as neither grows. */
int vacuum_swap_files(struct vacuum *r, bool *swapped);
/* Removes B.cpc, then B.cpd and B.cpx, and the leftovers of an in-place vacuum. */
int vacuum_remove_files(const char *base);
/* Removes the files of this run, which are open still: what has their names by now may be another run's, begun after the volume was
 * closed and opened again. */
void vacuum_remove_copy(const struct vacuum *r);

/* The suffix of the folder, of the two for a leveldb map, that the volume's map is not in. */
const char *vacuum_map_suffix(const struct vacuum *r);

#endif
