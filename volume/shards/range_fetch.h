/* Fetches one range of one shard from its holder. Internal. Loop thread. */
#ifndef DFS_VOLUME_SHARDS_RANGE_FETCH_H
#define DFS_VOLUME_SHARDS_RANGE_FETCH_H

#include "net/http/cluster_key.h"
#include "net/http/http_client.h"
#include "volume/shards/buffer_cache.h"
#include "volume/shards/shard_layout.h"

/* A response with more data gets a connection of its own. */
#define RANGE_FETCH_MULTIPLEX_MAX (16u << 10)

struct range_fetch;

struct range_fetch_request {
    struct loop *loop;
    struct http_client *http;
    struct cluster_key *cluster_key;
    struct buffer_cache *buffers;
    const struct shard_layout *layout; /* must stay valid until the fetch has ended or is cancelled */
    struct shard_range range;
    bool verified;
    struct http_req *request; /* as in struct shard_read */
    /* Called once, and never inside range_fetch_start(). The fetch is freed by then. On success `data` is from `buffers`, and is
     * the callee's. The errors are those of holder_status_error(), and DFS_ENOMEM. */
    void (*done)(void *arg, uint32_t shard, int rc, uint8_t *data);
    void *arg;
};

/* The request is copied. DFS_EUNAVAILABLE, DFS_ENOMEM. */
int range_fetch_start(const struct range_fetch_request *q, struct range_fetch **out);
/* The loop's time at the start, or when the last bytes arrived. */
uint64_t range_fetch_heard_ms(const struct range_fetch *f);
/* The same, or up to 3 s later if its holder was heard in another slow transfer (net/slow_links.h). */
uint64_t range_fetch_excused_ms(const struct range_fetch *f);
/* Whether any of its bytes have arrived. */
bool range_fetch_has_data(const struct range_fetch *f);
/* Gives the fetch up, without a call of done(). */
void range_fetch_cancel(struct range_fetch *f);

#endif
