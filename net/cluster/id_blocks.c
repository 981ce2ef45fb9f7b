/* A fixed table of stocks, each with a few blocks that take turns. */
#include "net/cluster/id_blocks.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/cookie.h"

#define STOCKS       256u
#define STOCK_PROBES 8u
/* A stock keeps this many blocks, so that writes go to several disks at a time.  The other slots hold blocks that are about to end,
 * and whose successors have been ordered. */
#define BLOCKS_WANTED 4u
#define BLOCK_SLOTS   (2 * BLOCKS_WANTED)
/* Files up to this size share their blocks.  Above it, each factor of four has blocks of its own. */
#define SMALL_FILE_BYTES (16u << 10)

struct id_block {
    uint32_t volume_id, server;
    uint32_t size, left; /* ids; left == 0: the slot is free */
    uint64_t next_key;
    uint64_t expires_ms;
};

struct id_stock {
    uint64_t window_ms;             /* when the current window of one lifetime began */
    uint32_t wanted, wanted_before; /* ids, in this window and in the previous one */
    uint32_t orders;                /* that are not settled; the stock must stay in the table for them */
    uint64_t paused_until_ms;
    uint32_t turn, run_left;
    struct id_block blocks[BLOCK_SLOTS];
    bool has_client; /* its orders name one */
    bool is_shared;  /* by all clients */
    uint32_t size_class;
    size_t key_bytes;
    char key[];
};

struct id_blocks {
    struct id_blocks_options o;
    bool for_any_client; /* as of the last grant */
    struct id_stock *stocks[STOCKS];
};

/* ---- terms ---- */

bool id_terms_init(struct id_terms *t, const struct bytes values[ID_TERMS], uint64_t file_bytes)
{
    size_t n = 0;

    for (size_t i = 0; i < ID_TERMS; i++) {
        struct bytes v = values[i];

        if (v.n >= sizeof t->text - n || (v.n != 0 && memchr(v.p, '\0', v.n) != NULL))
            return false;
        t->at[i] = (uint16_t)n;
        if (v.n != 0)
            memcpy(t->text + n, v.p, v.n);
        n += v.n;
        t->text[n++] = '\0';
    }
    t->at[ID_TERMS] = (uint16_t)n;
    t->file_bytes = file_bytes;
    return true;
}

static char *term(const struct id_terms *t, enum id_term which)
{
    return (char *)(uintptr_t)(t->text + t->at[which]);
}

void id_terms_request(const struct id_terms *t, uint32_t count, MasterPb__AssignRequest *out)
{
    master_pb__assign_request__init(out);
    out->count = count;
    out->collection = term(t, ID_COLLECTION);
    out->replication = term(t, ID_REPLICATION);
    out->ttl = term(t, ID_TTL);
    out->disk_type = term(t, ID_DISK);
    out->data_center = term(t, ID_DATA_CENTER);
    out->rack = term(t, ID_RACK);
    out->data_node = term(t, ID_DATA_NODE);
    out->near_data_center = term(t, ID_SITE);
    out->http_client = term(t, ID_CLIENT);
    out->expected_data_size = t->file_bytes;
}

/* ---- the table ---- */

int id_blocks_new(const struct id_blocks_options *o, struct id_blocks **out)
{
    struct id_blocks *b = calloc(1, sizeof *b);

    if (b == NULL)
        return DFS_ENOMEM;
    b->o = *o;
    *out = b;
    return 0;
}

void id_blocks_free(struct id_blocks *b)
{
    for (size_t i = 0; b != NULL && i < STOCKS; i++)
        free(b->stocks[i]);
    free(b);
}

/* The leader reserves room for a block by the size of one file, so files of very different sizes must not share it. */
static uint32_t size_class(uint64_t file_bytes)
{
    uint32_t class = file_bytes != 0;

    for (; file_bytes > SMALL_FILE_BYTES; file_bytes /= 4)
        class++;
    return class;
}

static bool is_idle(const struct id_blocks *b, const struct id_stock *s, uint64_t now_ms)
{
    return s == NULL || (s->orders == 0 && now_ms - s->window_ms >= 2ull * b->o.life_ms);
}

/* Returns NULL if the stock does not exist, and there is no room for it. */
static struct id_stock *find_stock(struct id_blocks *b, const struct id_terms *t, uint64_t now_ms)
{
    bool has_client = term(t, ID_CLIENT)[0] != '\0', is_shared = has_client && b->for_any_client;
    struct bytes key = bytes_of(t->text, t->at[is_shared ? ID_CLIENT : ID_TERMS]);
    uint32_t class = size_class(t->file_bytes), hash = 2166136261u + class;
    struct id_stock **vacant = NULL, *s;

    for (size_t i = 0; i < key.n; i++)
        hash = (hash ^ (uint8_t)key.p[i]) * 16777619u;
    for (uint32_t i = 0; i < STOCK_PROBES; i++) {
        struct id_stock **slot = &b->stocks[(hash + i) % STOCKS];

        s = *slot;
        if (s != NULL && s->size_class == class && bytes_eq(bytes_of(s->key, s->key_bytes), key))
            return s;
        if (vacant == NULL && is_idle(b, s, now_ms))
            vacant = slot;
    }
    s = vacant != NULL ? malloc(sizeof *s + key.n) : NULL;
    if (s == NULL)
        return NULL;
    *s = (struct id_stock){
        .window_ms = now_ms, .has_client = has_client, .is_shared = is_shared, .size_class = class, .key_bytes = key.n};
    memcpy(s->key, key.p, key.n);
    free(*vacant);
    *vacant = s;
    return s;
}

void id_blocks_share(struct id_blocks *b, bool for_any_client)
{
    b->for_any_client = for_any_client;
}

void id_blocks_discard(struct id_blocks *b, bool (*matches)(void *arg, uint32_t volume_id, uint64_t next_key), void *arg)
{
    for (size_t i = 0; i < STOCKS; i++) {
        for (size_t k = 0; b->stocks[i] != NULL && k < BLOCK_SLOTS; k++) {
            struct id_block *block = &b->stocks[i]->blocks[k];

            if (block->left != 0 && matches(arg, block->volume_id, block->next_key))
                block->left = 0;
        }
    }
}

/* ---- handing out ---- */

static void count_demand(const struct id_blocks *b, struct id_stock *s, uint64_t now_ms)
{
    uint64_t age_ms = now_ms - s->window_ms;

    if (age_ms >= b->o.life_ms) {
        s->wanted_before = age_ms < 2ull * b->o.life_ms ? s->wanted : 0;
        s->wanted = 0;
        s->window_ms = now_ms;
    }
    s->wanted++;
}

/* Discards the block if it has ids, but they may no longer be used. */
static bool has_usable_id(const struct id_blocks *b, struct id_block *block, uint64_t now_ms)
{
    if (block->left != 0 && (now_ms >= block->expires_ms || !b->o.is_writable(b->o.arg, block->volume_id, block->server)))
        block->left = 0;
    return block->left != 0;
}

static struct id_block *next_block(const struct id_blocks *b, struct id_stock *s, uint64_t now_ms)
{
    for (uint32_t i = 0; i <= BLOCK_SLOTS; i++) {
        if (s->run_left != 0 && has_usable_id(b, &s->blocks[s->turn], now_ms)) {
            s->run_left--;
            return &s->blocks[s->turn];
        }
        s->turn = (s->turn + 1) % BLOCK_SLOTS;
        s->run_left = b->o.run_ids;
    }
    return NULL;
}

/* The oldest block to which `due` yields, or else that one. */
static struct id_block *block_in_place_of(const struct id_blocks *b, struct id_stock *s, struct id_block *due, uint64_t file_bytes,
                                          uint64_t now_ms)
{
    struct id_block *oldest = due;

    for (struct id_block *other = s->blocks; b->o.yields != NULL && other < s->blocks + BLOCK_SLOTS; other++)
        if (other->next_key < oldest->next_key && has_usable_id(b, other, now_ms) &&
            b->o.yields(b->o.arg, due->volume_id, other->volume_id, file_bytes))
            oldest = other;
    return oldest;
}

/* The size of the block to order now, or 0.  A block in the last quarter of its ids or of its life needs a successor. */
static uint32_t ids_to_order(const struct id_blocks *b, const struct id_stock *s, uint64_t now_ms)
{
    uint64_t budget = max_u64(s->wanted, s->wanted_before) / 2;
    uint64_t size = min_u64(max_u64(budget / BLOCKS_WANTED, ID_BLOCK_IDS_MIN), ID_BLOCK_IDS_MAX);
    uint32_t held = s->orders;

    for (size_t i = 0; i < BLOCK_SLOTS; i++)
        held += s->blocks[i].left > s->blocks[i].size / 4 && now_ms + b->o.life_ms / 4 < s->blocks[i].expires_ms;
    return now_ms >= s->paused_until_ms && held < BLOCKS_WANTED && (held + 1) * size <= budget ? (uint32_t)size : 0;
}

bool id_blocks_take(struct id_blocks *b, const struct id_terms *t, uint64_t now_ms, struct located_id *out, struct id_order *order)
{
    struct id_stock *s = find_stock(b, t, now_ms);
    struct id_block *block;

    *order = (struct id_order){.stock = s, .asked_ms = now_ms};
    if (s == NULL)
        return false;
    count_demand(b, s, now_ms);
    block = next_block(b, s, now_ms);
    if (block != NULL) {
        block = block_in_place_of(b, s, block, t->file_bytes, now_ms);
        out->server = block->server;
        out->fid = (struct fid){.volume_id = block->volume_id, .key = block->next_key++, .cookie = fresh_cookie()};
        block->left--;
    }
    order->count = ids_to_order(b, s, now_ms);
    s->orders += order->count != 0;
    return block != NULL;
}

/* ---- orders ---- */

bool id_grant_parse(const MasterPb__AssignResponse *response, struct id_grant *out)
{
    *out = (struct id_grant){.count = response->count, .for_any_client = response->for_any_client};
    return response->location != NULL && fid_parse(bytes_str(response->fid), &out->first) == 0 && out->count != 0 &&
           out->first.key != 0 && out->first.key <= UINT64_MAX - out->count;
}

static uint32_t ids_left(const struct id_block *block, uint64_t now_ms)
{
    return now_ms < block->expires_ms ? block->left : 0;
}

void id_order_settle(struct id_blocks *b, const struct id_order *order, const struct id_grant *grant, uint64_t now_ms)
{
    struct id_stock *s = order->stock;
    struct id_block *emptiest = &s->blocks[0];

    CHECK(s->orders > 0);
    s->orders--;
    if (grant != NULL && s->has_client)
        b->for_any_client = grant->for_any_client;
    else if (s->is_shared) /* the leader may have an allowlist now, which rejects only the client of this order */
        b->for_any_client = false;
    if (grant == NULL || (s->is_shared && !grant->for_any_client) ||
        !b->o.is_writable(b->o.arg, grant->first.volume_id, grant->server)) {
        s->paused_until_ms = now_ms + b->o.life_ms;
        return;
    }
    for (size_t i = 1; i < BLOCK_SLOTS; i++)
        if (ids_left(&s->blocks[i], now_ms) < ids_left(emptiest, now_ms))
            emptiest = &s->blocks[i];
    uint32_t size = (uint32_t)min_u64(grant->count, order->count);
    *emptiest = (struct id_block){.volume_id = grant->first.volume_id, .server = grant->server, .size = size, .left = size,
                                  .next_key = grant->first.key, .expires_ms = order->asked_ms + b->o.life_ms};
}
