/* The encoder's first pass: it verifies a replica's live records, and decides which of them go where in the content.
 *
 * The length of the shards depends on all records, so nothing can be encoded before this pass has ended.  It runs on the job's
 * thread, and blocks. */
#ifndef DFS_VOLUME_ENCODING_CONTENT_PLAN_H
#define DFS_VOLUME_ENCODING_CONTENT_PLAN_H

#include "needle/erasure/stub.h"
#include "volume/encoding/coding_job.h"
#include "volume/encoding/row_sort.h"
#include "volume/encoding/spool.h"

/* A version 3 replica whose files do not move while it is encoded. */
struct encode_source {
    struct superblock superblock;
    uint64_t live_bytes; /* an estimate, for the progress */
    /* Calls fn for the index entries of the live records, in any order, and returns its first error. */
    int (*each_live)(void *arg, row_fn *fn, void *fn_arg);
    /* These read up to GATHER_READ_MAX bytes of the .dat, and of the content of the shard set that the superblock names. */
    int (*read_dat)(void *arg, uint64_t pos, size_t n, void *out);
    int (*read_content)(void *arg, uint64_t pos, size_t n, void *out);
    /* Reports that the key's record or stub in the .dat is corrupt or unreadable. */
    void (*suspect)(void *arg, uint64_t key);
    /* Whether a record whose field sum differs may be damaged. */
    bool (*is_doubted)(void *arg, const struct needle *n);
    void *arg;
};

/* One record of the new content. */
struct planned_record {
    uint64_t end; /* its end in the new content; first, for spool_lower_bound() */
    uint64_t key;
    uint64_t source_pos;
    uint32_t bytes;
    uint32_t in_shards;       /* 1: source_pos refers to the old content; 0: to the .dat */
    uint8_t stub[STUB_BYTES]; /* as in the new catalog */
};

/* Appends a `struct planned_record` to the empty `plan` for each record that is to be encoded, in the order of the keys, and sets
 * job->set.geometry.  Records that are stubs in the source are not read.  DFS_ECORRUPT: a record or a stub is corrupt.  Also
 * DFS_ETOOBIG, DFS_ENOMEM, and the errors of the callbacks and the temporary files. */
int content_plan_make(struct coding_job *job, const struct encode_source *source, struct spool *plan);

/* Describes a failed read of the key's record or stub, reports it if it was in the .dat, and returns rc. */
int encode_source_failed(struct coding_job *job, const struct encode_source *source, uint64_t key, bool in_shards, int rc);

#endif
