/* Fetches the manifest and single blocks of a shard from wherever they are intact. */
#include "volume/holder/sources.h"

#include "needle/err.h"
#include "volume/shards/shard_content.h"

int block_sources_find(struct holder *h, struct shard_place place, struct block_sources *out)
{
    out->holder = h;
    out->place = place;
    if (!sets_find_shard_set(h->deps.sets, place.set_id, &out->set) || out->set.shard_bytes == 0 ||
        place.index >= out->set.data_shards + out->set.parity_shards)
        return DFS_EUNAVAILABLE;
    shard_layout_of(&out->set, &out->layout);
    return 0;
}

static bool is_at(const struct shard_holder *holder, uint32_t dir_index)
{
    return holder->peer != NULL && holder->dir_index == dir_index;
}

bool block_sources_expects(const struct block_sources *s)
{
    return !s->set.deleted && is_at(&s->set.holders[s->place.index], s->place.dir_index);
}

/* Holders that are said to be down are left out at first, because each may cost a timeout. */
int block_sources_manifest(const struct block_sources *s, struct shard_manifest *out)
{
    struct shard_layout running = s->layout;

    for (uint32_t i = 0; i < running.k + running.m; i++)
        if (s->set.holders[i].stopped)
            running.holders[i] = NULL;
    int rc = shard_content_manifest(s->holder->deps.client, &running, out);
    return rc == DFS_EUNAVAILABLE ? shard_content_manifest(s->holder->deps.client, &s->layout, out) : rc;
}

/* ---- blocks ---- */

static struct shard_range range_of(const struct block_sources *s, uint64_t block)
{
    return (struct shard_range){s->place.index, block * SHARD_BLOCK_BYTES, SHARD_BLOCK_BYTES};
}

/* A damaged file may still have most of its blocks. */
static int read_local(const struct block_sources *s, uint32_t dir_index, uint64_t block, void *buf)
{
    struct stored_shard *shard;
    int rc =
        store_shard_get_remains(s->holder->deps.store, (struct shard_place){s->place.set_id, s->place.index, dir_index}, &shard);

    if (rc != 0)
        return rc;
    rc = stored_shard_read(shard, block * SHARD_BLOCK_BYTES, buf, SHARD_BLOCK_BYTES, false);
    stored_shard_unref(shard);
    return rc;
}

static int read_copy(const struct block_sources *s, const struct shard_holder *from, uint64_t block, void *buf)
{
    struct shard_layout layout = s->layout;

    if (from->peer == NULL || from->stopped || from->dir_index == s->place.dir_index)
        return DFS_ENOTFOUND;
    if (from->dir_index != SHARD_NOT_LOCAL)
        return read_local(s, from->dir_index, block, buf);
    layout.holders[s->place.index] = &from->peer->at.addr;
    return shard_client_read(s->holder->deps.client, &layout, range_of(s, block), SHARD_STORED, buf);
}

static int reconstruct(const struct block_sources *s, bool from_formers, uint64_t block, void *buf)
{
    struct shard_layout layout = s->layout;
    bool differs = false;

    for (uint32_t i = 0; from_formers && i < layout.k + layout.m; i++) {
        if (s->set.formers[i].peer != NULL && i != s->place.index) {
            layout.holders[i] = &s->set.formers[i].peer->at.addr;
            differs = true;
        }
    }
    if (from_formers && !differs)
        return DFS_ECORRUPT;
    return shard_client_read(s->holder->deps.client, &layout, range_of(s, block), SHARD_RECONSTRUCTED, buf);
}

int block_sources_fetch(const struct block_sources *s, uint64_t block, void *buf, block_use_fn *use, void *arg)
{
    int rc = read_local(s, s->place.dir_index, block, buf) == 0 ? use(arg, block, buf) : DFS_ECORRUPT;

    if (rc == DFS_ECORRUPT && read_copy(s, &s->set.holders[s->place.index], block, buf) == 0)
        rc = use(arg, block, buf);
    if (rc == DFS_ECORRUPT && read_copy(s, &s->set.formers[s->place.index], block, buf) == 0)
        rc = use(arg, block, buf);
    if (rc == DFS_ECORRUPT && (rc = reconstruct(s, false, block, buf)) == 0)
        rc = use(arg, block, buf);
    if (rc == DFS_ECORRUPT && reconstruct(s, true, block, buf) == 0)
        rc = use(arg, block, buf);
    return rc;
}
