/* Looks up the holders of a volume, and copies their journals and indexes. */
#include "volume/legacy_shards/holders.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/grpc/grpc_caller.h"
#include "net/grpc/pb_text.h"
#include "net/pb/master.pb-c.h"
#include "net/sys/clock.h"
#include "volume/base/node.h"
#include "volume/base/volume_service.h"

#define LOOKUP_DEADLINE_MS 3000u
#define COPY_SILENCE_MS    10000u
#define AVOID_MS           10000u

bool legacy_peer_is_avoided(const struct legacy_peer *p)
{
    return clock_mono_ms() < atomic_load(&p->avoid_until_ms);
}

void legacy_peer_note(struct legacy_peer *p, int rc)
{
    atomic_store(&p->avoid_until_ms, rc == DFS_ETIMEOUT ? clock_mono_ms() + AVOID_MS : 0);
}

/* Finds the peer, or adds it without shards.  Returns NULL if there is no room. */
static struct legacy_holder *holder_of(struct legacy_holders *all, struct legacy_peer *peer)
{
    for (struct legacy_holder *h = all->v; h < all->v + all->count; h++)
        if (h->peer == peer)
            return h;
    if (peer == NULL || all->count == LEGACY_HOLDERS_MAX)
        return NULL;
    all->v[all->count] = (struct legacy_holder){.peer = peer};
    return &all->v[all->count++];
}

/* ---- the lookup, which runs on the control loop ---- */

struct lookup {
    struct loop_msg msg;
    struct legacy_shards *shards;
    const struct legacy_volume *volume;
    uint64_t tried;
    struct legacy_holders holders;
    bool superseded;
    int rc; /* DFS_EAGAIN until it has ended; under shards->lock */
};

static void end_lookup(struct lookup *l, int rc)
{
    struct legacy_shards *shards = l->shards;

    pthread_mutex_lock(&shards->lock);
    l->rc = rc;
    shards->lookups--;
    pthread_cond_broadcast(&shards->changed);
    pthread_mutex_unlock(&shards->lock);
}

static void add_location(struct lookup *l, const MasterPb__Location *at, uint32_t shard)
{
    struct addr addr;

    if (shard >= ERASURE_SHARDS_MAX || at->grpc_port > UINT16_MAX || strcmp(at->url, l->shards->deps.node->self_url) == 0 ||
        addr_parse(bytes_str(at->url), &addr) != 0)
        return;
    if (at->grpc_port != 0)
        addr.grpc_port = (uint16_t)at->grpc_port;
    struct legacy_holder *h = holder_of(&l->holders, legacy_table_peer(l->shards, &addr));
    if (h != NULL)
        h->shards |= 1u << shard;
}

static void ask_next_master(struct loop_msg *msg);

static void on_looked_up(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *response)
{
    const MasterPb__LookupEcVolumeResponse *r = (const void *)response;
    struct lookup *l = arg;

    if (status != GRPC_OK) {
        ask_next_master(&l->msg);
        return;
    }
    l->superseded = r->superseded && l->volume->vif.shards.encoded_ns <= r->superseded_ns;
    for (size_t i = 0; i < r->n_shard_id_locations; i++)
        for (size_t j = 0; j < r->shard_id_locations[i]->n_locations; j++)
            add_location(l, r->shard_id_locations[i]->locations[j], r->shard_id_locations[i]->shard_id);
    end_lookup(l, 0);
}

static void ask_next_master(struct loop_msg *msg)
{
    struct lookup *l = CONTAINER_OF(msg, struct lookup, msg);
    MasterPb__LookupEcVolumeRequest q = MASTER_PB__LOOKUP_EC_VOLUME_REQUEST__INIT;
    struct grpc_channel *channel;

    q.volume_id = l->volume->id;
    while (!atomic_load(&l->shards->stopping) && (channel = l->shards->deps.master_channel(l->shards->deps.arg, &l->tried)) != NULL)
        if (grpc_unary(channel, "/master_pb.Seaweed/LookupEcVolume", &q.base, &master_pb__lookup_ec_volume_response__descriptor,
                       LOOKUP_DEADLINE_MS, on_looked_up, l) == 0)
            return;
    end_lookup(l, DFS_EUNAVAILABLE);
}

static int look_up(struct lookup *l)
{
    struct legacy_shards *shards = l->shards;

    pthread_mutex_lock(&shards->lock);
    l->rc = atomic_load(&shards->stopping) ? DFS_ECANCELLED : DFS_EAGAIN;
    if (l->rc == DFS_EAGAIN) {
        shards->lookups++;
        l->msg.run = ask_next_master;
        loop_post(shards->deps.control, &l->msg);
    }
    while (l->rc == DFS_EAGAIN)
        pthread_cond_wait(&shards->changed, &shards->lock);
    pthread_mutex_unlock(&shards->lock);
    return l->rc;
}

/* ---- collecting deletes ---- */

struct collection {
    struct legacy_volume *volume;
    struct legacy_rows rows;
    struct legacy_keys fresh;
    uint32_t index_crc;
    bool has_index, from_dfs;
};

static int take_key(void *arg, const uint8_t *row)
{
    struct collection *c = arg;

    return legacy_volume_note_deleted(c->volume, &c->fresh, be64_get(row));
}

/* Older releases delete by overwriting the size, so the checksum leaves that out. */
static int take_row(void *arg, const uint8_t *bytes)
{
    struct collection *c = arg;
    struct idx_row row;

    idx_row_decode(c->volume->offset_width, bytes, &row);
    c->has_index = true;
    c->index_crc = crc32c(c->index_crc, bytes, c->rows.row_bytes - sizeof row.size);
    return row.size == IDX_SIZE_TOMBSTONE ? legacy_volume_note_deleted(c->volume, &c->fresh, row.key) : 0;
}

static int take_piece(void *arg, const ProtobufCMessage *message)
{
    const VolumeServerPb__CopyFileResponse *r = (const void *)message;
    struct collection *c = arg;

    c->from_dfs |= r->refuses_deletes != 0;
    return legacy_rows_feed(&c->rows, bytes_in(r->file_content));
}

static int copy_file(struct legacy_shards *shards, struct collection *c, struct legacy_peer *from, const char *suffix)
{
    VolumeServerPb__CopyFileRequest q = VOLUME_SERVER_PB__COPY_FILE_REQUEST__INIT;
    struct grpc_sync_call call = {.to = &from->addr,
                                  .path = SERVICE "CopyFile",
                                  .request = &q.base,
                                  .response_type = RESPONSE(copy_file),
                                  .silence_ms = COPY_SILENCE_MS};

    q.volume_id = c->volume->id;
    q.collection = c->volume->collection;
    q.ext = pb_text(suffix);
    q.compaction_revision = UINT32_MAX;
    q.stop_offset = INT64_MAX;
    q.is_ec_volume = q.ignore_source_file_not_found = true;
    int rc = grpc_caller_each(shards->deps.caller, &call, take_piece, c);
    legacy_peer_note(from, rc);
    return rc;
}

static void expect_index(struct collection *c)
{
    c->rows = (struct legacy_rows){.row_bytes = idx_row_bytes(c->volume->offset_width), .fn = take_row, .arg = c};
}

static int read_own_index(struct legacy_volume *v)
{
    struct collection c = {.volume = v};

    expect_index(&c);
    int rc = v->has_index_crc ? 0 : legacy_volume_read_file(v, ".ecx", legacy_rows_feed, &c.rows);
    if (rc == 0 && !v->has_index_crc)
        v->index_crc = c.index_crc;
    v->has_index_crc = rc == 0;
    free(c.fresh.v);
    return rc;
}

/* The deleted rows of an index that differs from ours do not count, because it may be corrupt. */
static int collect_index(struct legacy_shards *shards, struct collection *c, struct legacy_holder *h)
{
    expect_index(c);
    int rc = read_own_index(c->volume);
    if (rc == 0)
        rc = copy_file(shards, c, h->peer, ".ecx");
    if (rc != 0)
        return rc;
    h->index_differs = c->has_index && c->index_crc != c->volume->index_crc;
    if (h->index_differs)
        c->fresh.count = 0;
    return legacy_volume_delete(c->volume, &c->fresh);
}

/* The journal comes first, because SeaweedFS moves deletes from there to the index. */
static int collect(struct legacy_shards *shards, struct legacy_volume *v, struct legacy_holder *h)
{
    struct collection c = {.volume = v};

    c.rows = (struct legacy_rows){.row_bytes = sizeof(uint64_t), .fn = take_key, .arg = &c};
    int rc = copy_file(shards, &c, h->peer, ".ecj");
    if (rc == 0)
        rc = legacy_volume_delete(v, &c.fresh);
    if (rc == 0 && (!h->has_given_index || h->index_differs || (c.from_dfs && !h->is_final)))
        rc = collect_index(shards, &c, h);
    h->has_given_index |= rc == 0;
    h->is_final = rc == 0 && c.from_dfs;
    free(c.fresh.v);
    return rc;
}

static void publish(struct legacy_volume *v, const struct legacy_holders *holders)
{
    pthread_mutex_lock(&v->lock);
    v->holders = *holders;
    pthread_mutex_unlock(&v->lock);
}

static void update_locked(struct legacy_shards *legacy, struct legacy_volume *v)
{
    struct lookup l = {.shards = legacy, .volume = v};
    struct legacy_holders before = v->holders;
    uint32_t shards = v->shards;
    bool settled = true;

    if (look_up(&l) != 0)
        return;
    if (l.superseded) {
        atomic_store(&v->superseded, true);
        return;
    }
    for (struct legacy_holder *h = l.holders.v; h < l.holders.v + l.holders.count; h++) {
        const struct legacy_holder *known = holder_of(&before, h->peer);

        if (known != NULL)
            *h = (struct legacy_holder){h->peer, h->shards, known->has_given_index, known->index_differs, known->is_final};
        if (!legacy_peer_is_avoided(h->peer))
            (void)collect(legacy, v, h);
        shards |= h->shards;
        settled &= h->is_final;
    }
    if (atomic_load(&legacy->stopping)) /* the calls were cancelled, so their holders are not unreachable */
        return;
    publish(v, &l.holders);
    atomic_store(&v->settled, settled && (~shards & erasure_all_mask(v->layout.code)) == 0);
    atomic_store(&v->ready, true);
}

static bool is_due(const struct legacy_volume *v, uint64_t max_age_ms)
{
    uint64_t tried_ms = atomic_load(&v->tried_ms);

    return tried_ms == 0 || clock_mono_ms() - tried_ms >= max_age_ms;
}

void legacy_holders_update(struct legacy_shards *shards, struct legacy_volume *v, uint64_t max_age_ms)
{
    if (!is_due(v, max_age_ms))
        return;
    pthread_mutex_lock(&v->sync_lock);
    if (is_due(v, max_age_ms) && !atomic_load(&v->superseded)) { /* else its files may have moved, and no journal must be created */
        update_locked(shards, v);
        atomic_store(&v->tried_ms, clock_mono_ms());
    }
    pthread_mutex_unlock(&v->sync_lock);
}

int legacy_holders_collect_all(struct legacy_shards *shards, struct legacy_volume *v, char *const *addresses, size_t count,
                               char why[LEGACY_WHY_MAX])
{
    int rc = 0;

    pthread_mutex_lock(&v->sync_lock);
    for (size_t i = 0; i < count && rc == 0; i++) {
        struct legacy_holder h = {0};
        struct addr addr;

        rc = addr_parse(bytes_str(addresses[i]), &addr);
        if (rc == 0)
            rc = (h.peer = legacy_table_peer(shards, &addr)) != NULL ? collect(shards, v, &h) : DFS_ENOMEM;
        if (rc == 0 && (!h.is_final || h.index_differs))
            rc = h.is_final ? DFS_ECORRUPT : DFS_EUNSUPPORTED;
        if (rc != 0)
            (void)snprintf(why, LEGACY_WHY_MAX, "cannot collect the deletes of %.100s: %s", addresses[i],
                           rc == DFS_ECORRUPT ? "its .ecx differs from this server's; remove the damaged one" : dfs_err_text(rc));
    }
    pthread_mutex_unlock(&v->sync_lock);
    return rc;
}

bool legacy_holders_dispute_index(struct legacy_volume *v)
{
    bool differs = false;

    pthread_mutex_lock(&v->lock);
    for (uint32_t i = 0; i < v->holders.count; i++)
        differs |= v->holders.v[i].index_differs;
    pthread_mutex_unlock(&v->lock);
    return differs;
}
