/* Reads shards from their holders on one event loop, and reconstructs what a holder cannot deliver.
 *
 * A read first asks the holder of the bytes. After an error, or a time of silence, it also fetches the same range of k other
 * shards, and ends with whichever result comes first. Workers use shard_client.h instead. Loop thread. */
#ifndef DFS_VOLUME_SHARDS_SHARD_READER_H
#define DFS_VOLUME_SHARDS_SHARD_READER_H

#include "needle/bytes.h"
#include "net/http/cluster_key.h"
#include "net/http/http_client.h"
#include "volume/http/server_metrics.h"
#include "volume/shards/shard_layout.h"

#define SHARD_READ_MAX    (4u << 20)
/* A long range is best read in pieces of this size, because their buffers are reused. */
#define SHARD_PIECE_BYTES (256u << 10)
/* In place of a shard's index: the offset refers to the content, and the range may cover several data shards. */
#define SHARD_CONTENT     UINT32_MAX

enum shard_read_flag {
    SHARD_UNVERIFIED = 1,    /* the holders do not verify blocks, because the caller has a checksum of its own */
    SHARD_STORED = 2,        /* never reconstruct */
    SHARD_RECONSTRUCTED = 4, /* never ask the shard's own holder */
};

struct shard_reader_options {
    struct loop *loop;
    struct cluster_key *cluster_key;
    struct shard_read_stats *stats;
    uint32_t hedge_ms;     /* the silence after which other shards are asked */
    uint32_t stall_ms;     /* the silence after which a holder counts as failed, and a wait for memory ends */
    uint64_t memory_bytes; /* for the inputs of reconstructions; those that do not fit wait, but one always runs */
};

struct shard_reader;
struct shard_job;

/* The options are copied. DFS_ENOMEM. */
int shard_reader_new(const struct shard_reader_options *o, struct shard_reader **out);
/* Ends all reads with DFS_ECANCELLED, and refuses new ones. Also allowed after the loop has ended. NULL is allowed. */
void shard_reader_stop(struct shard_reader *s);
/* Stops it first. NULL is allowed. */
void shard_reader_free(struct shard_reader *s);
/* The connections to holders, for requests other than reads. Valid until shard_reader_free(). */
struct http_client *shard_reader_http(struct shard_reader *s);

/* Embedded in its owner, and zeroed before the first use. */
struct shard_read {
    /* in */
    struct shard_range range; /* of 1 to SHARD_READ_MAX bytes */
    unsigned flags;           /* enum shard_read_flag */
    struct http_req *request; /* gives the tenant, and gets the holders' interim responses; NULL: background work */
    /* DFS_EUNAVAILABLE: too few shards can be reached. DFS_ECORRUPT: too few are intact in this range. DFS_ENOMEM,
     * DFS_ECANCELLED. With SHARD_STORED, also DFS_ENOTFOUND: the holder does not have the shard. */
    void (*done)(struct shard_read *r, int rc);

    /* out, after done() with 0 */
    uint8_t *data; /* range.bytes, until the next start or the release */

    /* private */
    struct shard_job *job;
};

/* Starts a read, after releasing what `r` holds. The layout is copied. On success done() is called later, never inside this call.
 * DFS_ECORRUPT: the range is not inside the shard or the content. Also the errors of done(). */
int shard_read_start(struct shard_reader *s, const struct shard_layout *layout, struct shard_read *r);
/* Frees the data, or cancels a read in progress without calling done(). */
void shard_read_release(struct shard_read *r);

#endif
