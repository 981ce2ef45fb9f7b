/* Volume servers that keep numbers instead of files.  Each has a loopback address of its own and a stream to every master. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/superblock.h"
#include "net/cluster/fencing_token.h"
#include "net/cluster/heartbeat_digest.h"
#include "net/cluster/uuid.h"
#include "net/grpc/grpc.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/rand.h"
#include "tests/scale/fleet.h"
#include "volume/engine/store.h"
#include "volume/heartbeat/heartbeat.h"

#define RACK_SERVERS    18u /* any number of replicas divides it */
#define DATA_CENTERS 3u
#define DISKS 4u
#define FREE_SLOTS 200u
/* Only so many servers have free slots and a port for AllocateVolume: a process has few descriptors. */
#define GROWING_SERVERS 1000u
#define VOLUME_ID_MAX (1u << 25)
#define OLD_FILE_BYTES 100000u
#define OLD_FILES_MAX 200000u

struct server;

struct fleet_volume {
    uint64_t size_bytes;
    uint32_t id, files;
    uint8_t placement, replicas;
    struct server *holders[FLEET_REPLICAS_MAX];
    char collection[];
};

struct copy {
    struct fleet_volume *volume;
    uint64_t told_bytes; /* 0: not told yet */
    uint32_t digest;     /* of what was told */
};

struct stream {
    struct server *server;
    struct grpc_channel *channel;
    struct grpc_call *call; /* or NULL */
    struct loop_timer timer; /* until it dials, then until the first response is late */
    uint32_t backoff_ms;
    bool connected, takes_updates, needs_full;
};

struct server {
    char ip[24], url[32], data_center[16], rack[16], uuids[DISKS][UUID_BYTES + 1];
    char cluster_id[UUID_BYTES + 1], leader[ADDR_TEXT_MAX];
    uint64_t term;
    uint32_t known_volume_id, max_volume_id;
    struct copy *replicas;
    uint32_t count, slots;
    bool off;
    struct stream streams[FLEET_MASTERS_MAX];
    struct loop_timer pulse;
};

static struct {
    const struct fleet_options *o;
    struct server *servers;
    struct fleet_volume **by_id;
    MasterPb__VolumeInformationMessage *rows, **list; /* of the heartbeat that is being built */
    uint64_t limit_bytes;
    uint64_t replicas, files, made, full_lists, updates, responses, late_responses;
} fleet;

/* ---- heartbeats ---- */

static void describe(MasterPb__VolumeInformationMessage *m, struct fleet_volume *v)
{
    master_pb__volume_information_message__init(m);
    m->id = v->id;
    m->size = v->size_bytes;
    m->collection = v->collection;
    m->file_count = v->files;
    m->delete_count = v->files / 100;
    m->deleted_byte_count = v->size_bytes / 100;
    m->read_only = m->read_only_can_delete = fleet.limit_bytes != 0 && v->size_bytes >= fleet.limit_bytes;
    m->replica_placement = v->placement;
    m->version = NEEDLE_V3;
    m->modified_at_second = 1700000000 + (int64_t)v->files;
    m->disk_id = v->id % DISKS;
}

/* Adds the fields that every heartbeat has. */
static void send_heartbeat(struct stream *st, MasterPb__Heartbeat m)
{
    struct server *s = st->server;
    MasterPb__MaxVolumeCount slots = MASTER_PB__MAX_VOLUME_COUNT__INIT, *slots_p = &slots;
    MasterPb__Leadership leadership = MASTER_PB__LEADERSHIP__INIT;
    char *uuids[DISKS], *clusters[DISKS];

    for (uint32_t i = 0; i < DISKS; i++) {
        uuids[i] = s->uuids[i];
        clusters[i] = s->cluster_id;
    }
    slots.count = s->slots;
    leadership.cluster_id = s->cluster_id;
    leadership.term = s->term;
    leadership.leader = s->leader;
    m.ip = s->ip;
    m.port = fleet.o->port;
    m.grpc_port = fleet.o->port + 1;
    m.public_url = s->url;
    m.data_center = s->data_center;
    m.rack = s->rack;
    m.max_volume_counts = &slots_p;
    m.n_max_volume_counts = 1;
    m.location_uuids = uuids;
    m.cluster_ids = clusters;
    m.n_location_uuids = m.n_cluster_ids = DISKS;
    m.max_volume_id = s->max_volume_id;
    m.known_volume_id = s->known_volume_id;
    m.leadership = &leadership;
    grpc_call_send(st->call, &m.base);
}

static void send_full(struct stream *st)
{
    MasterPb__Heartbeat m = MASTER_PB__HEARTBEAT__INIT;

    for (; m.n_volumes < st->server->count; m.n_volumes++)
        describe(&fleet.rows[m.n_volumes], st->server->replicas[m.n_volumes].volume);
    m.volumes = fleet.list;
    m.has_no_volumes = m.n_volumes == 0;
    send_heartbeat(st, m);
    st->needs_full = false;
    fleet.full_lists++;
}

/* From here on they count as told. */
static void collect_changes(struct server *s, MasterPb__Heartbeat *m)
{
    m->changed_volumes = fleet.list;
    for (struct copy *c = s->replicas; c < s->replicas + s->count; c++) {
        if (c->told_bytes != c->volume->size_bytes) {
            describe(&fleet.rows[m->n_changed_volumes], c->volume);
            c->digest = (uint32_t)heartbeat_digest(&fleet.rows[m->n_changed_volumes++]);
            c->told_bytes = c->volume->size_bytes;
        }
        m->list_digest += c->digest;
    }
}

static void heartbeat(struct server *s, bool pulse)
{
    MasterPb__Heartbeat m = MASTER_PB__HEARTBEAT__INIT;
    struct stream *end = s->streams + fleet.o->master_count;

    collect_changes(s, &m);
    m.stands_for_list = pulse;
    for (struct stream *st = s->streams; st < end && (pulse || m.n_changed_volumes > 0); st++) {
        st->needs_full |= !st->takes_updates;
        if (!st->needs_full) {
            send_heartbeat(st, m);
            fleet.updates++;
        }
    }
    for (struct stream *st = s->streams; st < end; st++)
        if (st->call != NULL && st->connected && st->needs_full)
            send_full(st);
}

/* Each server keeps its own phase. Otherwise all heartbeats would coincide once this process has been slow. */
static void await_pulse(struct server *s)
{
    uint64_t pulse_ms = 1000ull * fleet.o->pulse_s, own_ms = pulse_ms * (uint64_t)(s - fleet.servers) / fleet.o->servers;
    uint64_t least_ms = pulse_ms / 2;

    loop_timer_set(&s->pulse, least_ms + pulse_ms - (loop_now_ms(s->pulse.loop) + least_ms + own_ms) % pulse_ms);
}

static void on_pulse(void *arg)
{
    struct server *s = arg;

    heartbeat(s, true);
    await_pulse(s);
}

/* ---- streams ---- */

static void ask_for_full(struct stream *st)
{
    st->needs_full = true;
    heartbeat(st->server, false);
}

static void follow(struct server *s, const MasterPb__RaftCluster *group)
{
    struct fencing_token token;

    if (fencing_token_parse(bytes_str(group->fencing_token), &token) != 0 || token.term <= s->term)
        return;
    s->term = token.term;
    snprintf(s->leader, sizeof s->leader, "%s", group->self);
    for (struct stream *st = s->streams; st < s->streams + fleet.o->master_count; st++)
        if (st->call != NULL && st->connected)
            send_heartbeat(st, (MasterPb__Heartbeat)MASTER_PB__HEARTBEAT__INIT);
}

static void on_response(struct grpc_call *call, struct bytes message)
{
    MasterPb__HeartbeatResponse *r = (void *)grpc_unpack(&master_pb__heartbeat_response__descriptor, message);
    struct stream *st = grpc_call_user(call);
    struct server *s = st->server;

    CHECK(r != NULL);
    fleet.responses++;
    st->backoff_ms = 0;
    loop_timer_cancel(&st->timer);
    st->takes_updates |= r->takes_updates && fleet.o->full_lists == 0;
    if (r->volume_size_limit != 0)
        fleet.limit_bytes = r->volume_size_limit;
    if (r->cluster_id[0] != '\0') {
        snprintf(s->cluster_id, sizeof s->cluster_id, "%s", r->cluster_id);
        s->known_volume_id = r->known_volume_id;
    }
    if (r->raft_cluster != NULL)
        follow(s, r->raft_cluster);
    if (r->resend_full_volume_list)
        ask_for_full(st);
    protobuf_c_message_free_unpacked(&r->base, NULL);
}

static void on_stream_closed(struct grpc_call *call, enum grpc_status, struct bytes)
{
    struct stream *st = grpc_call_user(call);

    st->call = NULL;
    st->takes_updates = false;
    st->backoff_ms = st->backoff_ms == 0 ? HEARTBEAT_BACKOFF_MIN_MS : 2 * st->backoff_ms;
    if (st->backoff_ms > HEARTBEAT_BACKOFF_GROUP_MS)
        st->backoff_ms = HEARTBEAT_BACKOFF_GROUP_MS;
    loop_timer_set(&st->timer, st->backoff_ms);
}

static void dial(struct stream *st)
{
    static const struct grpc_call_ops ops = {.on_message = on_response, .on_closed = on_stream_closed};

    if (st->server->off || st->call != NULL)
        return;
    CHECK(grpc_call_start(st->channel, "/master_pb.Seaweed/SendHeartbeat", &ops, st, 0, &st->call) == 0);
    loop_timer_set(&st->timer, HEARTBEAT_RESPONSE_MS);
    if (st->connected)
        ask_for_full(st);
}

/* As a real server does, it gives up on a master that is too busy, and brings its whole list again. */
static void on_timer(void *arg)
{
    struct stream *st = arg;

    if (st->call == NULL) {
        dial(st);
        return;
    }
    fleet.late_responses++;
    grpc_call_cancel(st->call);
}

static void on_connected(void *arg, struct grpc_channel *)
{
    struct stream *st = arg;

    st->connected = true;
    ask_for_full(st);
}

static void on_disconnected(void *arg, struct grpc_channel *, int)
{
    struct stream *st = arg;

    st->connected = false;
}

void servers_switch(uint32_t index, bool on)
{
    struct server *s = &fleet.servers[index];

    s->off = !on;
    for (struct stream *st = s->streams; st < s->streams + fleet.o->master_count; st++) {
        if (on)
            dial(st);
        else if (st->call != NULL)
            grpc_call_cancel(st->call);
    }
}

/* ---- volumes ---- */

static void add_replica(struct server *s, uint32_t id, const char *collection, uint8_t placement, uint32_t files)
{
    struct fleet_volume *v;

    CHECK(id < VOLUME_ID_MAX && s->count < s->slots);
    v = fleet.by_id[id];
    if (v == NULL) {
        v = fleet.by_id[id] = malloc(sizeof *v + strlen(collection) + 1);
        CHECK(v != NULL);
        *v = (struct fleet_volume){
            .id = id, .placement = placement, .files = files, .size_bytes = SUPERBLOCK_BYTES + (uint64_t)files * OLD_FILE_BYTES};
        memcpy(v->collection, collection, strlen(collection) + 1);
    }
    CHECK(v->replicas < FLEET_REPLICAS_MAX && v->files == files); /* or the id was given out twice */
    v->holders[v->replicas++] = s;
    s->replicas[s->count++] = (struct copy){.volume = v};
    s->max_volume_id = id > s->max_volume_id ? id : s->max_volume_id;
    fleet.replicas++;
    fleet.files += files;
}

static void on_allocate(struct grpc_call *call, struct bytes message)
{
    VolumeServerPb__AllocateVolumeRequest *r = (void *)grpc_unpack(&volume_server_pb__allocate_volume_request__descriptor, message);
    VolumeServerPb__AllocateVolumeResponse done = VOLUME_SERVER_PB__ALLOCATE_VOLUME_RESPONSE__INIT;
    struct server *s = grpc_call_server_arg(call);
    struct replica_placement placement;

    CHECK(r != NULL && replica_placement_parse(bytes_str(r->replication), &placement) == 0);
    add_replica(s, r->volume_id, r->collection, replica_placement_to_byte(placement), 0);
    fleet.made++;
    grpc_call_reply(call, &done.base);
    heartbeat(s, false);
    protobuf_c_message_free_unpacked(&r->base, NULL);
}

static void on_allocate_closed(struct grpc_call *, enum grpc_status, struct bytes)
{
}

void servers_lose_volume(uint32_t index)
{
    struct server *s = &fleet.servers[index];
    struct fleet_volume *v;

    CHECK(s->count > 0);
    v = s->replicas[--s->count].volume;
    for (uint32_t i = 0; i < v->replicas; i++)
        if (v->holders[i] == s)
            v->holders[i] = v->holders[--v->replicas];
    fleet.replicas--;
    fleet.files -= v->files;
}

bool servers_write(const char *url, uint32_t volume_id, uint64_t bytes)
{
    struct fleet_volume *v = volume_id < VOLUME_ID_MAX ? fleet.by_id[volume_id] : NULL;
    bool there = false, urgent;

    for (uint32_t i = 0; v != NULL && i < v->replicas; i++)
        there |= !v->holders[i]->off && strcmp(v->holders[i]->url, url) == 0;
    if (!there)
        return false;
    urgent = store_fill_step(fleet.limit_bytes, v->size_bytes) != store_fill_step(fleet.limit_bytes, v->size_bytes + bytes);
    v->size_bytes += bytes;
    v->files++;
    fleet.files += v->replicas;
    for (uint32_t i = 0; urgent && i < v->replicas; i++)
        heartbeat(v->holders[i], false);
    return true;
}

/* ---- the start ---- */

static void name_server(struct server *s, uint32_t index)
{
    snprintf(s->ip, sizeof s->ip, "127.77.%u.%u", index / 250, index % 250 + 1);
    snprintf(s->url, sizeof s->url, "%.20s:%u", s->ip, fleet.o->port);
    snprintf(s->rack, sizeof s->rack, "rack%u", index / RACK_SERVERS);
    snprintf(s->data_center, sizeof s->data_center, "dc%u", index / RACK_SERVERS % DATA_CENTERS);
    for (uint32_t i = 0; i < DISKS; i++)
        uuid_new(s->uuids[i]);
}

/* All take writes under the default limit, and are of one layout: that is the most work for a master.  Ids are dealt out as growths
 * would, a few to each server in turn. */
static void fill_server(struct server *s, uint32_t index)
{
    const struct fleet_options *o = fleet.o;

    s->slots = o->volumes + (index < GROWING_SERVERS ? FREE_SLOTS : 0);
    s->replicas = calloc(s->slots + 1, sizeof *s->replicas);
    CHECK(s->replicas != NULL);
    for (uint32_t i = 0; i < o->volumes; i++) {
        uint32_t id = 1 + (i / DISKS * (o->servers / o->replicas) + index / o->replicas) * DISKS + i % DISKS;

        add_replica(s, id, "", (uint8_t)(o->replicas - 1), 1 + (uint32_t)(rand_mix64(id) % OLD_FILES_MAX));
    }
}

static void start_server(struct loop *loop, uint32_t index)
{
    static const struct grpc_channel_ops channel_ops = {.on_up = on_connected, .on_down = on_disconnected};
    static const struct grpc_call_ops allocate_ops = {.on_message = on_allocate, .on_closed = on_allocate_closed};
    static const struct grpc_method allocate = {.path = "/volume_server_pb.VolumeServer/AllocateVolume", .ops = &allocate_ops};
    struct server *s = &fleet.servers[index];
    struct grpc_server_options port = {
        .loop = loop, .host = s->ip, .port = (uint16_t)(fleet.o->port + 1), .methods = &allocate, .method_count = 1, .arg = s};
    struct grpc_server *listening;

    name_server(s, index);
    fill_server(s, index);
    if (index < GROWING_SERVERS)
        CHECK(grpc_server_new(&port, &listening) == 0);
    for (uint32_t i = 0; i < fleet.o->master_count; i++) {
        struct stream *st = &s->streams[i];

        st->server = s;
        CHECK(grpc_channel_new(loop, &fleet.o->masters[i], &channel_ops, st, &st->channel) == 0);
        loop_timer_init(&st->timer, loop, on_timer, st);
        loop_timer_set(&st->timer, 0);
    }
    loop_timer_init(&s->pulse, loop, on_pulse, s);
    await_pulse(s);
}

void servers_start(struct loop *loop, const struct fleet_options *o)
{
    uint32_t rows = o->volumes + FREE_SLOTS;

    fleet.o = o;
    fleet.servers = calloc(o->servers, sizeof *fleet.servers);
    fleet.by_id = calloc(VOLUME_ID_MAX, sizeof *fleet.by_id);
    fleet.rows = calloc(rows, sizeof *fleet.rows);
    fleet.list = calloc(rows, sizeof *fleet.list);
    CHECK(fleet.servers != NULL && fleet.by_id != NULL && fleet.rows != NULL && fleet.list != NULL);
    for (uint32_t i = 0; i < rows; i++)
        fleet.list[i] = &fleet.rows[i];
    for (uint32_t i = 0; i < o->servers; i++)
        start_server(loop, i);
}

void servers_status(struct jsonw *w)
{
    uint32_t members = 0;

    for (uint32_t i = 0; i < fleet.o->servers; i++)
        members += fleet.servers[i].cluster_id[0] != '\0';
    jsonw_put_u64(w, "members", members);
    jsonw_put_u64(w, "copies", fleet.replicas);
    jsonw_put_u64(w, "files", fleet.files);
    jsonw_put_u64(w, "made", fleet.made);
    jsonw_put_u64(w, "full_lists", fleet.full_lists);
    jsonw_put_u64(w, "updates", fleet.updates);
    jsonw_put_u64(w, "answers", fleet.responses);
    jsonw_put_u64(w, "late_answers", fleet.late_responses);
}
