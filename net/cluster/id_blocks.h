/* Blocks of file ids that a follower or a volume server hands out without asking the leader.
 *
 * A block is the result of one assign with a count: consecutive keys in a volume that the leader has chosen.  Its keys are below
 * the committed high-water mark, and the leader has counted them against the room in the volume.  The leader cannot recall a block,
 * so a block expires a fixed time after it was requested.
 *
 * A stock holds the blocks for one set of assign parameters.  Blocks are requested ahead of use, and only for half of the ids that
 * were wanted during the last lifetime, so that few ids expire unused and occasional requests cause no blocks at all.
 *
 * The owner makes the calls to the leader.  One thread. */
#ifndef DFS_NET_CLUSTER_ID_BLOCKS_H
#define DFS_NET_CLUSTER_ID_BLOCKS_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"
#include "net/pb/master.pb-c.h"

#define ID_BLOCK_IDS_MIN   4u
#define ID_BLOCK_IDS_MAX   256u
#define ID_TERMS_BYTES_MAX 1024u

enum id_term {
    ID_COLLECTION, ID_REPLICATION, ID_TTL, ID_DISK, ID_DATA_CENTER, ID_RACK, ID_DATA_NODE, ID_SITE, ID_CLIENT, ID_TERMS
};

/* The parameters of an assign.  ID_CLIENT is the address that the leader checks against its allowlist, or empty. */
struct id_terms {
    uint64_t file_bytes;       /* the expected size of each file; 0 = unknown */
    uint16_t at[ID_TERMS + 1]; /* the offset of each value in text, and the end of the last */
    char text[ID_TERMS_BYTES_MAX];
};

/* Copies the values.  Returns false if they are too long, or if one contains a NUL.  Any thread. */
bool id_terms_init(struct id_terms *t, const struct bytes values[ID_TERMS], uint64_t file_bytes);
/* Fills in an assign of `count` ids.  Its strings point into *t.  Any thread. */
void id_terms_request(const struct id_terms *t, uint32_t count, MasterPb__AssignRequest *out);

/* An id, and the server that the leader has named for it.  The owner chooses the numbers of servers. */
struct located_id {
    struct fid fid;
    uint32_t server;
};

struct id_blocks;
struct id_stock;

struct id_blocks_options {
    uint32_t life_ms;
    uint32_t run_ids; /* consecutive ids that come from one block, before the next block has its turn; at least 1 */
    /* Whether ids for this volume and server may be handed out now.  If not, its block is discarded. */
    bool (*is_writable)(void *arg, uint32_t volume_id, uint32_t server);
    /* Whether a block of the volume leaves its turns to an older block of the other, for files of that size.  Or NULL. */
    bool (*yields)(void *arg, uint32_t volume_id, uint32_t older_volume_id, uint64_t file_bytes);
    void *arg;
};

/* Returns 0 or DFS_ENOMEM. */
int id_blocks_new(const struct id_blocks_options *o, struct id_blocks **out);
/* No order may be settled afterwards.  NULL is allowed. */
void id_blocks_free(struct id_blocks *b);

/* A request to the leader for one block. */
struct id_order {
    struct id_stock *stock;
    uint32_t count;
    uint64_t asked_ms;
};

/* Counts the demand for one id, and hands one out with a random cookie of its own.  Returns false if no block has one; the caller
 * then asks the leader for that id.  In both cases, order->count is not 0 if the caller must request a block with the same terms,
 * and call id_order_settle(). */
bool id_blocks_take(struct id_blocks *b, const struct id_terms *t, uint64_t now_ms, struct located_id *out, struct id_order *order);

/* The leader's response to an order. */
struct id_grant {
    struct fid first;
    uint64_t count;
    bool for_any_client; /* the leader has no allowlist, so clients can share blocks */
    uint32_t server;     /* see struct located_id; id_grant_parse() leaves it 0 */
};
/* Returns false unless the response assigns ids.  Any thread. */
bool id_grant_parse(const MasterPb__AssignResponse *response, struct id_grant *out);
/* Ends an order.  After a failure, grant is NULL, and the stock orders nothing for one lifetime. */
void id_order_settle(struct id_blocks *b, const struct id_order *order, const struct id_grant *grant, uint64_t now_ms);
/* Sets whether clients share blocks, from the leader's response to an assign that was not an order. */
void id_blocks_share(struct id_blocks *b, bool for_any_client);

/* Discards the blocks for which `matches` returns true.  next_key is the lowest key that the block has left. */
void id_blocks_discard(struct id_blocks *b, bool (*matches)(void *arg, uint32_t volume_id, uint64_t next_key), void *arg);

#endif
