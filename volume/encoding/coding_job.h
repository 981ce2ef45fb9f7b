/* What the encoder and the verifier are given: the shard set to work on, and a way to reach its holders.  They know nothing of
 * tasks or of the network.  A job belongs to one thread, on which its callbacks run and may block. */
#ifndef DFS_VOLUME_ENCODING_CODING_JOB_H
#define DFS_VOLUME_ENCODING_CODING_JOB_H

#include "needle/erasure/manifest.h"
#include "volume/shards/shard_client.h"

#define CODING_WHY_MAX     256u
/* A stripe is the same range of every shard.  This is the length of that range, except at the end of the shards. */
#define STRIPE_PIECE_BYTES (1u << 20)

struct coding_job {
    /* Its names, ids and ttl, and geometry.code.  The verifier also needs geometry.shard_bytes. */
    struct shard_manifest set;
    const char *temp_dir;

    /* Starts up to ERASURE_SHARDS_MAX calls, and fills in their `dir`.  After a success, wait() is called before the next start. */
    int (*start)(void *arg, struct shard_call *calls, uint32_t count);
    /* Waits for those calls, and returns the first error among them. */
    int (*wait)(void *arg);
    /* It is called often, and cancels the job by returning an error.  A total of 0 says nothing about the progress. */
    int (*progress)(void *arg, uint64_t done_bytes, uint64_t total_bytes);
    void *arg;

    char why[CODING_WHY_MAX]; /* out: a clause that describes the first failure, or "" */

    /* private */
    const struct shard_call *running;
    uint32_t running_count;
};

/* Describes a failure unless one has been described, and returns rc. */
int coding_job_fail(struct coding_job *job, int rc, const char *format, ...) __attribute__((format(printf, 3, 4)));
/* The same for the result of an operation on a temporary file, which may be 0. */
int coding_job_check_temp(struct coding_job *job, int rc);

/* Starts calls, which are borrowed with their buffers until coding_job_wait(). */
int coding_job_start(struct coding_job *job, struct shard_call *calls, uint32_t count);
/* Waits for the calls that are running, if any, and describes the first that has failed. */
int coding_job_wait(struct coding_job *job);
/* Both. */
int coding_job_run(struct coding_job *job, struct shard_call *calls, uint32_t count);

/* The buffers of a stripe, and the calls that transfer them. */
struct stripe {
    uint64_t offset; /* in each shard */
    size_t bytes;    /* of each piece: whole blocks */
    uint8_t *pieces[ERASURE_SHARDS_MAX];
    struct shard_call calls[ERASURE_SHARDS_MAX];
};

/* Allocates the pieces of a zeroed stripe.  DFS_ENOMEM. */
int stripe_init(struct stripe *s, const struct shard_geometry *g);
void stripe_release(struct stripe *s);
/* Moves it to an offset inside the shards, and prepares a call of that kind for each piece. */
void stripe_seek(struct stripe *s, const struct shard_geometry *g, uint64_t offset, enum shard_call_kind kind, unsigned flags);

#endif
