/* Orders blocks from the leader, and checks them against this master's own topology. */
#include "master/api/follower_ids.h"

#include <stdlib.h>

#include "master/api/master_api.h"
#include "master/api/relay_grpc.h"
#include "needle/check.h"
#include "net/auth/gate.h"
#include "net/auth/tokens.h"
#include "net/cluster/id_blocks.h"

#define ORDER_DEADLINE_MS 1000u
/* The terms, with the tag and length of each, and two numbers. */
#define REQUEST_BYTES_MAX (ID_TERMS_BYTES_MAX + 128u)

struct block_call {
    struct master_api *api;
    struct id_order order;
    struct id_grant grant;
    bool is_granted;
};

/* The index of the listed replica on the server with that data_node.number, or -1.  Only the leader knows which of the other
 * replicas' servers accept writes. */
static int replica_at(const struct topo_volume *v, uint32_t server)
{
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (v->replicas[i].node->number == server)
            return (int)i;
    return -1;
}

static bool is_writable(void *arg, uint32_t volume_id, uint32_t server)
{
    struct master_api *api = arg;
    const struct topo_volume *v = topology_find(api->topology, volume_id);

    return v != NULL && v->writable && replica_at(v, server) >= 0;
}

/* Blocks for small files that share a disk are used one after the other.  Their ids then repeat the leader's turns (write_turn.h)
 * instead of mixing them.  Both volumes have just been found writable. */
static bool yields(void *arg, uint32_t volume_id, uint32_t older_volume_id, uint64_t file_bytes)
{
    struct master_api *api = arg;
    const struct topo_volume *v = topology_find(api->topology, volume_id);

    return volume_layout_keeps_together(v->layout, file_bytes) &&
           volume_layout_overlap(v, topology_find(api->topology, older_volume_id));
}

int follower_ids_init(struct master_api *api)
{
    struct id_blocks_options o = {
        .life_ms = FOLLOWER_BLOCK_LIFE_MS, .run_ids = 1, .is_writable = is_writable, .yields = yields, .arg = api};

    return id_blocks_new(&o, &api->id_blocks);
}

/* ---- ordering a block ---- */

static void on_response(struct grpc_call *call, struct bytes message)
{
    struct block_call *c = grpc_call_user(call);
    MasterPb__AssignResponse *r = c != NULL ? (void *)grpc_unpack(&master_pb__assign_response__descriptor, message) : NULL;

    if (r == NULL)
        return;
    /* A server may have reported a higher key while the response was in flight. */
    c->is_granted = id_grant_parse(r, &c->grant) && !sequencer_key_overtaken(c->api->sequencer, c->grant.first.key);
    c->grant.for_any_client &= !gate_has_own_list(c->api->gate); /* which may be wider than the leader's */
    const struct data_node *n = c->is_granted ? topology_node_at(c->api->topology, bytes_str(r->location->url)) : NULL;
    c->grant.server = n != NULL ? n->number : 0;
    protobuf_c_message_free_unpacked(&r->base, NULL);
}

static void on_closed(struct grpc_call *call, enum grpc_status status, struct bytes)
{
    struct block_call *c = grpc_call_user(call);

    if (c == NULL)
        return;
    id_order_settle(c->api->id_blocks, &c->order, status == GRPC_OK && c->is_granted ? &c->grant : NULL, loop_now_ms(c->api->loop));
    free(c);
}

static void place_order(struct master_api *api, const struct id_terms *terms, const struct id_order *order)
{
    static const struct grpc_call_ops ops = {.on_message = on_response, .on_closed = on_closed};
    struct block_call *c = malloc(sizeof *c);
    struct relay_call call = {.path = "/master_pb.Seaweed/Assign", .deadline_ms = ORDER_DEADLINE_MS, .ops = &ops, .user = c};
    uint8_t marked[RELAY_MARK_BYTES + REQUEST_BYTES_MAX] = RELAY_MARK;
    MasterPb__AssignRequest req;
    struct grpc_call *started;

    id_terms_request(terms, order->count, &req);
    CHECK(protobuf_c_message_get_packed_size(&req.base) <= REQUEST_BYTES_MAX);
    call.marked = bytes_of(marked, RELAY_MARK_BYTES + protobuf_c_message_pack(&req.base, marked + RELAY_MARK_BYTES));
    if (c != NULL) {
        *c = (struct block_call){.api = api, .order = *order};
        if (relay_grpc_call(api->relay, &call, &started) == 0)
            return;
    }
    id_order_settle(api->id_blocks, order, NULL, loop_now_ms(api->loop));
    free(c);
}

/* ---- handing out ---- */

bool follower_ids_assign(struct master_api *api, struct assign *a, const char *client)
{
    const struct bytes values[ID_TERMS] = {
        [ID_COLLECTION] = a->collection,
        [ID_REPLICATION] = a->replication,
        [ID_TTL] = a->ttl,
        [ID_DISK] = a->disk,
        [ID_DATA_CENTER] = a->filter.data_center,
        [ID_RACK] = a->filter.rack,
        [ID_DATA_NODE] = a->filter.data_node,
        [ID_SITE] = a->near_data_center,
        [ID_CLIENT] = bytes_str(client),
    };
    struct id_terms terms;
    struct id_order order;
    struct located_id id;
    bool is_taken;

    /* A token limits the chunks of a manifest by the order of the keys (token_first_chunk_key()), which blocks would break. */
    if (tokens_needed(TOKEN_WRITE))
        return false;
    if (a->is_keyless && a->collection.n != 0 && topology_collection_role(api->topology, a->collection.p) != COLLECTION_USER)
        return false;
    /* An order carries no parameters for growth, and a client that asks for several ids has a block of its own. */
    if (a->count > 1 || a->growth_count != 0 || a->preallocate_bytes != 0 || api->self->draining || api->relay->leader[0] == '\0' ||
        !id_terms_init(&terms, values, a->expected_bytes))
        return false;
    is_taken = id_blocks_take(api->id_blocks, &terms, loop_now_ms(api->loop), &id, &order);
    if (order.count != 0)
        place_order(api, &terms, &order);
    if (!is_taken)
        return false;
    a->fid = id.fid;
    a->volume = topology_find(api->topology, a->fid.volume_id);
    a->at = (uint32_t)replica_at(a->volume, id.server);
    api->self->counts[COUNT_ASSIGN_FROM_BLOCK]++;
    return true;
}

/* ---- keys that servers report ---- */

struct key_report {
    struct master_api *api;
    const struct data_node *node;
    uint64_t key;
};

/* Most reported keys are simply newer than a block.  Such a key can collide only in a volume of the server that has it, whereas a
 * key at or above the high-water mark was not assigned by this cluster at all. */
static bool may_collide(void *arg, uint32_t volume_id, uint64_t next_key)
{
    const struct key_report *r = arg;

    if (r->key < next_key)
        return false;
    struct topo_volume *v = topology_find(r->api->topology, volume_id);
    return v == NULL || topo_volume_replica(v, r->node) != NULL ||
           r->key >= raft_cluster_fsm(r->api->raft)->ids.key_high_water;
}

void follower_ids_saw_key(struct master_api *api, const struct data_node *n, uint64_t key)
{
    id_blocks_discard(api->id_blocks, may_collide, &(struct key_report){api, n, key});
}
