/* Tells holders where the other shards are, and starts adoptions. */
#include "master/api/legacy_shards_api.h"

#include <stdlib.h>

#include "master/adoption/adoption.h"
#include "master/api/grpc_serve.h"
#include "master/lookup/lookup.h"
#include "master/repair/planner.h"
#include "master/topology/legacy_shards.h"
#include "needle/err.h"
#include "net/grpc/pb_text.h"

#define SHARDS_MAX 32u

/* ---- LookupEcVolume ---- */

struct shard_locations {
    MasterPb__Location holders[LOOKUP_SERVERS_MAX], *of_shard[SHARDS_MAX][LOOKUP_SERVERS_MAX];
    MasterPb__LookupEcVolumeResponse__EcShardIdLocation shards[SHARDS_MAX], *list[SHARDS_MAX];
};

MasterPb__Location legacy_shards_location(const struct data_node *n)
{
    MasterPb__Location l = MASTER_PB__LOCATION__INIT;

    l.url = pb_text(n->url);
    l.public_url = pb_text(n->public_url);
    l.data_center = pb_text(n->data_center);
    l.grpc_port = n->addr.grpc_port;
    return l;
}

/* Held shards are listed too, because the holders that still serve the volume need them. */
static void list_shards(struct master_api *api, struct shard_locations *at, MasterPb__LookupEcVolumeResponse *r)
{
    uint32_t count = 0;

    for (uint32_t shard = 0; shard < SHARDS_MAX; shard++) {
        master_pb__lookup_ec_volume_response__ec_shard_id_location__init(&at->shards[shard]);
        at->shards[shard].shard_id = shard;
        at->shards[shard].locations = at->of_shard[shard];
    }
    TOPOLOGY_FOREACH_NODE (n, api->topology) {
        const struct legacy_holding *h = n->up && count < LOOKUP_SERVERS_MAX ? legacy_shards_find(n, r->volume_id) : NULL;

        if (h == NULL || fsm_supersedes(raft_cluster_fsm(api->raft), r->volume_id, h->encoded_ns))
            continue;
        at->holders[count] = legacy_shards_location(n);
        for (uint32_t shard = 0; shard < SHARDS_MAX; shard++)
            if (h->shards >> shard & 1)
                at->of_shard[shard][at->shards[shard].n_locations++] = &at->holders[count];
        count++;
    }
    r->shard_id_locations = at->list;
    for (uint32_t shard = 0; shard < SHARDS_MAX; shard++)
        if (at->shards[shard].n_locations > 0)
            at->list[r->n_shard_id_locations++] = &at->shards[shard];
}

/* A holder serves files once it has the deletes of those that are named, so a list that is known to be short is not given. */
static void respond_with_shards(struct grpc_call *call, uint32_t volume_id, struct shard_locations *at)
{
    MasterPb__LookupEcVolumeResponse r = MASTER_PB__LOOKUP_EC_VOLUME_RESPONSE__INIT;
    struct master_api *api = api_of_call(call);
    const struct fsm_superseded *superseded = id_table_find(&raft_cluster_fsm(api->raft)->superseded, volume_id);

    r.volume_id = volume_id;
    r.superseded = superseded != NULL;
    r.superseded_ns = superseded != NULL ? superseded->encoded_ns : 0;
    list_shards(api, at, &r);
    if (!r.superseded && (lookup_starting(api->lookups) || (r.n_shard_id_locations == 0 && lookup_may_miss(api->lookups))))
        grpc_call_finish(call, GRPC_UNAVAILABLE, "ec volume %u: " LOOKUP_STARTING, volume_id);
    else if (!r.superseded && r.n_shard_id_locations == 0)
        grpc_call_finish(call, GRPC_NOT_FOUND, "ec volume %u not found", volume_id);
    else
        grpc_call_reply(call, &r.base);
}

static void on_lookup(struct grpc_call *call, struct bytes message)
{
    MasterPb__LookupEcVolumeRequest *q = grpc_request(call, &master_pb__lookup_ec_volume_request__descriptor, message);
    struct shard_locations *at = q != NULL ? malloc(sizeof *at) : NULL;

    if (at != NULL)
        respond_with_shards(call, q->volume_id, at);
    else if (q != NULL)
        grpc_call_finish(call, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    free(at);
    grpc_request_free(q);
}

const struct grpc_call_ops lookup_ec_volume_ops = {.on_message = on_lookup, .on_closed = grpc_ignore_closed};

/* ---- /ec/adopt ---- */

static void reply_progress(struct master_req *q, const struct adoption_request *request)
{
    struct adoption_progress p = {0};
    struct jsonw w;
    struct reporter reporter = master_req_begin_story(q, &w);
    int rc = adoption_request(q->api->adoption, request, &reporter, &p);

    if (rc != 0)
        reportf(&reporter, "The leader is out of memory.");
    else if (p.volumes == 0)
        reportf(&reporter, "No volume of collection '%s' is left in SeaweedFS's shards.", request->collection);
    else if (request->apply)
        reportf(&reporter, "%u %s still in SeaweedFS's shards.", p.volumes, p.volumes == 1 ? "volume is" : "volumes are");
    else
        reportf(&reporter, "%u %s would be decoded and replicated, and the shards moved to the trash. This was a dry run.",
                p.volumes, p.volumes == 1 ? "volume" : "volumes");
    jsonw_array_end(&w);
    jsonw_put_u64(&w, "VolumesLeft", p.volumes);
    jsonw_put_u64(&w, "Blocked", p.blocked);
    jsonw_put_bool(&w, "Done", rc == 0 && p.volumes == 0);
    jsonw_object_end(&w);
    master_reply_json(q, 200, &w);
}

void master_adopt(struct master_req *q)
{
    struct bytes name = http_params_get(&q->params, "collection"), replication = http_params_get(&q->params, "replication");
    char collection[COLLECTION_NAME_MAX + 1], canonical[4] = "";
    struct adoption_request request = {collection, canonical, http_params_bool(&q->params, "apply", false)};
    struct replica_placement placement;

    if (collection_name_text(name, collection) != 0) {
        http_reply_error(q->http, 400, "no collection can have that name");
        return;
    }
    if (replication.n > 0 && replica_placement_parse(replication, &placement) != 0) {
        http_reply_error(q->http, 400, "replication '%.*s' is invalid", BYTES_SHOWN(replication, 20));
        return;
    }
    if (replication.n > 0)
        replica_placement_format(placement, canonical);
    if (lookup_may_miss(q->api->lookups))
        master_reply_rejected(q, 503, "starting", "not all servers have listed their volumes yet: try again");
    else if (!request.apply || !legacy_shards_anywhere(q->api->topology, collection) || master_req_planner(q) != NULL)
        reply_progress(q, &request);
}
