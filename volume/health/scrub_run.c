/* Chooses the volumes of a requested scrub, and reports its progress as JSON. */
#include "volume/health/scrub_run.h"

#include <stdlib.h>

#include "needle/err.h"
#include "needle/fid.h"
#include "net/addr.h"
#include "net/sys/clock.h"
#include "net/text/jsonw.h"
#include "volume/health/sources.h"
#include "volume/holder/holder.h"
#include "volume/maintenance/scrub.h"

struct scrub_run {
    struct bytes volumes;    /* a comma list of ids; empty for all */
    struct bytes collection; /* p is NULL for all */
    uint64_t since_ms;
    uint64_t last_volume_id; /* volumes that are created during the run must not prolong it */
};

static int is_volume(struct bytes text, void *arg)
{
    uint32_t id;

    return volume_id_parse(text, &id) != 0 ? DFS_EINVAL : id == *(const uint32_t *)arg;
}

/* Returns 1 or 0, or DFS_EINVAL if the list is invalid. */
static int list_has(struct bytes list, uint32_t id)
{
    return addr_list_each(list, is_volume, &id);
}

static bool parse_run(const struct http_params *params, struct scrub_run *run)
{
    run->volumes = http_params_get(params, "volumeId");
    run->collection = http_params_get(params, "collection");
    return list_has(run->volumes, 0) == 0 && http_params_u64(params, "since", run->since_ms, &run->since_ms) == 0 &&
           run->since_ms > 0 && http_params_u64(params, "lastVolumeId", run->last_volume_id, &run->last_volume_id) == 0;
}

static bool is_chosen(const struct scrub_run *run, uint32_t id, const char *collection)
{
    return id <= run->last_volume_id && (run->volumes.n == 0 || list_has(run->volumes, id) > 0) &&
           (run->collection.p == NULL || collection_name_is(run->collection, collection));
}

static void reply_progress(struct http_req *r, const struct scrub_run *run, const struct scrub_progress *p)
{
    struct bytes json;
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_bool(&w, "Done", p->volumes_left == 0);
    jsonw_put_u64(&w, "Since", run->since_ms);
    jsonw_put_u64(&w, "LastVolumeId", run->last_volume_id);
    jsonw_put_u64(&w, "Volumes", p->volumes);
    jsonw_put_u64(&w, "Bytes", p->bytes);
    jsonw_put_u64(&w, "VolumesLeft", p->volumes_left);
    jsonw_put_u64(&w, "BytesLeft", p->bytes_left);
    jsonw_put_u64(&w, "Unreadable", p->unreadable);
    jsonw_put_u64(&w, "Corrupt", p->corrupt);
    jsonw_put_u64(&w, "Repaired", p->repaired);
    jsonw_put_u64(&w, "FaultyVolumeId", p->faulty_id);
    jsonw_object_end(&w);
    if (jsonw_done(&w, &json) == 0)
        vs_reply_json(r, 200, json);
    else
        vs_reply_error(r, 503, "%s", dfs_err_text(DFS_ENOMEM));
    jsonw_release(&w);
}

/* A shard counts like a replica of its volume. */
static int follow_shards(const struct health_sources *s, const struct scrub_run *run, struct scrub_progress *p, uint32_t *last_id)
{
    char collection[COLLECTION_NAME_MAX + 1];
    struct shard_file_info *all;
    uint32_t count;
    int rc = store_shards_list(s->store, SHARD_ANY_DIR, &all, &count);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count; i++) {
        store_shard_collection(s->store, all[i].place, collection);
        if (!is_chosen(run, all[i].volume_id, collection))
            continue;
        holder_scrub_follow(s->holder, &all[i], run->since_ms, p);
        *last_id = all[i].volume_id > *last_id ? all[i].volume_id : *last_id;
    }
    free(all);
    return 0;
}

static void follow_run(struct http_req *r, const struct health_sources *s, struct scrub_run *run)
{
    struct scrub_progress progress = {0};
    struct volume_info *all;
    uint32_t count, last_id = 0;

    if (store_loading(s->store)) {
        vs_reply_error(r, 503, "the server is still loading its volumes");
        return;
    }
    if (follow_shards(s, run, &progress, &last_id) != 0 || store_snapshot(s->store, &all, &count) != 0) {
        vs_reply_error(r, 503, "%s", dfs_err_text(DFS_ENOMEM));
        return;
    }
    for (const struct volume_info *v = all; v < all + count; v++) {
        if (!is_chosen(run, v->id, v->collection))
            continue;
        scrub_follow(s->scrub, v, run->since_ms, &progress);
        last_id = v->id > last_id ? v->id : last_id;
    }
    free(all);
    run->last_volume_id = last_id;
    reply_progress(r, run, &progress);
}

void scrub_run_request(struct http_req *r, const struct health_sources *s)
{
    struct scrub_run run = {.since_ms = clock_wall_ns() / 1000000, .last_volume_id = UINT32_MAX};
    struct http_params *params;

    if (vs_params(r, &params) != 0)
        return;
    if (params != NULL && !parse_run(params, &run))
        vs_reply_error(r, 400, "volumeId must be a list such as 3,7, and since and lastVolumeId must be numbers");
    else
        follow_run(r, s, &run);
    if (params != NULL)
        http_params_release(params);
}
