/* What the requests on one loop of an S3 gateway share.  gateway/s3/s3_server.c creates it.  It belongs to that loop, which the
 * other headers call the gateway's loop.  The loop of the partitions has the main one, which serves the requests too if there is no
 * other. */
#ifndef DFS_GATEWAY_S3_BASE_GATEWAY_H
#define DFS_GATEWAY_S3_BASE_GATEWAY_H

#include <sys/queue.h>

#include "gateway/map/partitions/partitions.h"
#include "gateway/s3/base/s3_options.h"
#include "needle/s3_chunk.h"
#include "net/auth/whitelist.h"

#define S3_KEY_MAX 1024u
#define S3_BUCKET_NAME_MAX 63u
#define S3_BUCKETS_MAX 10000u
#define S3_METADATA_MAX 2048u
#define S3_PART_MIN (UINT64_C(5) << 20) /* of all parts but the last */
#define S3_PART_MAX (UINT64_C(5) << 30) /* also of a single PUT */
#define S3_PARTS_MAX 10000u
#define S3_PAGE_MAX 1000u /* entries of a list or of a batch delete */
#define S3_CHUNK_BYTES (4u << 20)
#define S3_PART_CHUNKS_MAX 2048u
#define S3_DOCUMENT_MAX (4u << 20)
#define S3_OUTAGE_MS 30000u /* how long a request waits for a partition or a volume before it gets 503 */

struct s3_gateway {
    const struct s3_options *options;
    struct s3_gateway *main;        /* NULL in the main one, whose parts own what all loops share */
    struct s3_gateway *per_loop;    /* in the main one: those of the request loops by loop_index(), or NULL */
    uint32_t loop_count;            /* that serve requests */
    uint32_t test_sleep_ms;         /* DFS_TEST_S3_SLEEP_MS: each request blocks its loop for so long */
    char endpoint[S3_ENDPOINT_MAX]; /* of the S3 port, for the status */
    char url[S3_ENDPOINT_MAX];      /* the same with the address at which it listens, for clients */
    char unprovisioned[S3_UNPROVISIONED_MAX]; /* for the status too: see struct s3_report */
    uint16_t port;
    struct whitelist proxies; /* -trustedProxies */
    struct loop *loop;
    const struct object_client *objects;
    struct partitions *partitions;
    const struct journal_client *journals; /* of this loop */
    struct partitions *file_systems;       /* NULL until a bucket has needed them; see file_call.h */
    struct s3_catalog *catalog; /* gateway/s3/base/catalog.h */
    struct s3_auth *auth;       /* gateway/s3/auth/auth.h */
    struct s3_issuers *issuers; /* gateway/s3/auth/issuers.h */
    struct s3_data *data;       /* gateway/s3/data/data.h */
    struct s3_turns *cpu_turns; /* gateway/s3/load/turns.h */
    struct s3_metrics *metrics; /* gateway/s3/s3_metrics.h; one for all loops */
    struct request_results *results; /* these two are those of gateway/core/gateway_core.h */
    struct client_load *load;
    struct s3_health *health;   /* gateway/s3/health.h; one for all loops */
    struct throttles *throttles; /* gateway/throttles.h; one for all loops.  The catalogs set its limits */
    uint32_t late_requests;      /* of this loop, which have waited for S3_HALF_CLOSE_MS; see load/waits.c */
    uint32_t procedures;         /* the fibers of this loop's requests; see api/procedure.h */
    LIST_HEAD(, s3_request) awaiting; /* the requests that s3_request_await_response() keeps */
};

#endif
