/* What one run of a vacuum holds: its files, maps and buffers, and the calls that allocate and free them.  Internal to the engine.
 *
 * A *run* copies the live records of a volume into new files, the *copy*, which then replace the old ones (vacuum/vacuum.h).
 * vacuum/vacuum_run.h has the steps of a run.  This part is in a lower layer, because closing a volume cancels its run and removes
 * a finished copy.
 *
 * That replacement is the *swap*.  An *in-place* vacuum lacks the space for a copy, and *defers* copying the records until after
 * the swap.  A *conversion* is a run that replaces records with *stubs*, which point into erasure-coded shards, or the reverse.
 * The *digest* is the sum of the hashes of the live records, by which replicas are compared.  A *tombstone* records a delete. */
#ifndef DFS_VOLUME_ENGINE_FILES_VACUUM_RESOURCES_H
#define DFS_VOLUME_ENGINE_FILES_VACUUM_RESOURCES_H

#include <stdatomic.h>
#include <stdint.h>

#include "volume/engine/base/epoch.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/digest/time_marks.h"
#include "volume/engine/records/version_id.h"
#include "volume/engine/store_coded.h"
#include "volume/engine/store_replica.h"

/* A run goes through these states in order, and may be given up in any of them. */
enum vacuum_state { VACUUM_NEW, VACUUM_COPYING, VACUUM_READY, VACUUM_COMMITTING };

/* The new index of a run that has no disk space for it until the swap, and keeps it in memory: vacuum/late_index.c. */
struct late_index {
    bool is_used;
    uint8_t *entries; /* the contents of the new .idx */
    size_t cap;
    int old_fd;
    uint8_t *old_entries; /* not NULL once the old .idx may have been truncated */
};

struct vacuum {
    struct volume *volume;   /* a reference */
    struct volume_gen *gen;  /* the volume's data file and map that are copied; a reference */
    enum vacuum_state state; /* only the writer thread uses it */
    uint64_t token;          /* an id for the run, chosen by the caller that started it; 0 = none was given */
    atomic_bool cancel;
    struct epoch_slot *epoch;
    struct superblock sb; /* of the copy */
    bool ldb_other;       /* the volume's ldb_other at the start: which of its two directories a leveldb map is in */

    /* The ends of the .idx and the .dat, and the latest timestamp, as the run last read them on the writer thread.  dat_end_before
     * is the value that dat_end had before that. */
    uint64_t idx_end, dat_end, dat_end_before;
    uint64_t newest_ns;

    /* For reading the volume's files. */
    int idx_in;
    uint64_t idx_done; /* the length of the old .idx whose entries are dealt with */
    uint8_t *rows_raw;
    struct idx_row *rows;
    char *window; /* buffers window_n bytes of the old .dat, from window_pos on */
    uint64_t window_pos;
    size_t window_n;

    /* For writing the copy. */
    int dat_fd, idx_fd;
    uint64_t dat_bytes, idx_bytes; /* including the bytes that are still in the buffers */
    uint64_t started_pos;          /* write-back was started up to here */
    uint32_t idx_crc;
    char *dat_buf;
    size_t dat_buf_n;
    uint8_t *idx_buf;
    size_t idx_buf_n;
    struct needle_map *map;
    bool map_in_folder;               /* the map is a leveldb, in the directory that the volume does not use */
    struct needle_map *dropped;       /* expired records that the copy omits and the old map still has, with their old offsets */
    struct version_builder *versions; /* builds the copy's cache of cookies, checksums and times; may be NULL */
    uint64_t corrupt;

    /* for an in-place vacuum */
    struct deferred *deferred; /* where the deferred records are in the old file; NULL if all are copied before the swap */
    bool defers;               /* the next record may be deferred */
    int deferred_map_fd;
    struct late_index late;
    bool has_ballast; /* the run has borrowed the directory's emergency space: location_ballast_lend() */

    /* for the digest state */
    struct version_reader reader;
    bool frees_space;                 /* the run is no conversion, and began while the directory was low on space */
    uint64_t inherited_ns;            /* the inherited_ns with which version_hash() computed the hashes in `expired` */
    uint64_t keep_after_ns;           /* tombstones and expired records after this time are kept in the copy */
    uint64_t forgot_ns;               /* no record or tombstone that the copy omits is later than this */
    struct time_marks marks;          /* the volume's index from times to .idx entries, adjusted to the copy as it grows */
    uint64_t rows_ns;                 /* no index entry that is being copied has a later time than this */
    uint64_t expired[DIGEST_BUCKETS]; /* the sums of the hashes of the records in `dropped`, by bucket of keys */

    /* for a conversion */
    const struct conversion *conversion; /* NULL: this is a plain vacuum */
    uint64_t newest_stub_ns;             /* the latest time of a stub in the copy */
    uint64_t saved_bytes;                /* by how much the copy's stubs are shorter than their records */
    struct volume_gen *copy_gen;         /* reads the copy for copy_digest; borrows dat_fd and deferred */
    struct version_reader copy_reader;
    uint64_t copy_digest[DIGEST_BUCKETS];

    int (*progress)(void *arg, uint64_t bytes);
    void *progress_arg;
    uint64_t bytes_per_s, paced_from_ns, paced_bytes;
    bool hurry; /* clients' writes wait for the run, so it ignores bytes_per_s and does not call progress() */
};

/* Allocates a run, which takes a reference to v.  Returns 0, DFS_ENOMEM or the error of epoch_register(). */
int vacuum_run_new(struct volume *v, struct vacuum **out);
/* Frees the run.  The files of the copy are closed, and left where they are. */
void vacuum_run_free(struct vacuum *r);
/* Makes r, or NULL, the volume's run.  Writer thread. */
void vacuum_attach(struct volume *v, struct vacuum *r);
/* Waits a moment for the reads of data files that earlier vacuums of v replaced.  Such a file keeps its blocks until they end. */
void vacuum_wait_for_old(struct volume *v);
/* Removes the files of this run's copy, which must still be open.  They are identified by their descriptors, because their names
 * may by now belong to another run, begun after the volume was closed and opened again. */
void vacuum_remove_copy(const struct vacuum *r);
/* Returns the suffix of the directory for the copy's leveldb map.  A volume alternates between two such directories, and this is
 * the one that its present map does not use. */
const char *vacuum_map_suffix(const struct vacuum *r);
/* Ends the vacuum of a volume that is closing: a run that is copying is told to give up, and a finished copy is removed.  Call it
 * before volume->idx_fd is closed.  Writer thread. */
void vacuum_drop(struct volume *v);
/* Returns whether `path` still names the open file, which somebody may have moved, removed or replaced since. */
bool fd_has_name(int fd, const char *path);

#endif
