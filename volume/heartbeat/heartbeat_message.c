/* Builds and sends heartbeat messages. */
#include "volume/heartbeat/heartbeat_message.h"

#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/cluster/heartbeat_digest.h"
#include "net/grpc/pb_text.h"
#include "net/pb/master.pb-c.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "net/version.h"
#include "volume/base/node.h"
#include "volume/engine/store_space.h"
#include "volume/heartbeat/disk_reports.h"
#include "volume/maintenance/auto_vacuum.h"
#include "volume/sets/sets_lifecycle.h"

/* A volume is not reported before its superblock is read: the master would file it under the wrong replication and TTL, and a
 * SeaweedFS master never corrects that. Until the volume is loaded, only its collection is reported. */
static int drop_unknown(struct heartbeat_report *r)
{
    uint32_t kept = 0, all = r->n;
    int rc = heartbeat_unnamed_new(r->v, all, &r->unnamed);
    for (uint32_t i = 0; i < all; i++)
        if (r->v[i].version != 0)
            r->v[kept++] = r->v[i];
    r->n = kept;
    r->unknown = all - kept;
    return rc;
}

static void count_partial(struct heartbeat_report *r, bool keep)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < r->n; i++) {
        bool partial = sets_is_partial(r->deps->sets, r->v[i].id);
        r->partial += partial;
        if (keep || !partial)
            r->v[kept++] = r->v[i];
    }
    r->n = kept;
}

/* A volume at its size limit accepts the ids already assigned, but must get no new ones. It is reported as read-only, which
 * every master obeys at once, whereas SeaweedFS's masters check sizes only about every ten seconds. */
static bool is_full(const struct volume_info *v, uint64_t limit_bytes)
{
    return limit_bytes != 0 && v->logical_bytes >= limit_bytes;
}

static void fill_volume(MasterPb__VolumeInformationMessage *m, const struct heartbeat_report *r, const struct volume_info *v)
{
    bool full = is_full(v, r->limit_bytes);
    master_pb__volume_information_message__init(m);
    m->id = v->id;
    m->size = v->logical_bytes;
    m->coded_size = v->shard_set != 0 ? v->dat_bytes : 0;
    m->collection = pb_text(v->collection);
    m->file_count = v->file_count;
    m->delete_count = v->delete_count;
    m->deleted_byte_count = v->deleted_bytes;
    m->hole_size = v->freed_bytes;
    m->read_only = v->no_write != 0 || full;
    m->read_only_can_delete = v->no_write != 0 ? volume_takes_deletes_only(v->no_write) : full;
    m->replica_placement = replica_placement_to_byte(v->placement);
    m->version = v->version;
    m->ttl = ttl_to_u32(v->ttl);
    m->compact_revision = v->compact_revision;
    m->modified_at_second = (int64_t)v->last_modified_s;
    m->last_put_second = v->last_put_s;
    m->disk_id = v->location_index;
    m->disk_type = pb_text(store_disk_type(r->deps->store, v->location_index));
}

static int add_digests(struct heartbeat_report *r)
{
    r->digests = calloc(r->n + 1, sizeof *r->digests);
    if (r->digests == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < r->n; i++) {
        MasterPb__VolumeInformationMessage m;
        fill_volume(&m, r, &r->v[i]);
        r->digests[i] = heartbeat_digest(&m);
    }
    return 0;
}

int heartbeat_report_new(const struct heartbeat_deps *deps, bool with_partial, struct heartbeat_report **out)
{
    struct heartbeat_report *r = calloc(1, sizeof *r);
    if (r == NULL)
        return DFS_ENOMEM;
    r->deps = deps;
    r->limit_bytes = store_size_limit(deps->store);
    r->loading = store_loading(deps->store); /* before the list, so that a volume opened meanwhile is not missed */
    int rc = store_snapshot(deps->store, &r->v, &r->n);
    count_partial(r, with_partial);
    if (rc == 0)
        rc = drop_unknown(r);
    if (rc == 0)
        rc = add_digests(r);
    if (rc == 0) /* after the list, so that a decoded replica is never reported beside shards that are still in place */
        rc = legacy_shards_report(deps->legacy_shards, &r->legacy_shards);
    r->loading |= r->legacy_shards.loading;
    if (rc != 0) {
        heartbeat_report_free(r);
        return rc;
    }
    auto_vacuum_count_garbage(deps->auto_vacuum, r->v, r->n, r->garbage_bytes);
    for (uint32_t i = 0; i < store_location_count(deps->store); i++)
        store_note_garbage(deps->store, i, r->garbage_bytes[i]);
    heartbeat_disks(deps->store, &r->disks);
    heartbeat_no_room(deps->store, r->no_room);
    *out = r;
    return 0;
}

void heartbeat_report_free(struct heartbeat_report *r)
{
    if (r == NULL)
        return;
    heartbeat_unnamed_release(&r->unnamed);
    legacy_report_release(&r->legacy_shards);
    free(r->digests);
    free(r->v);
    free(r);
}

static void fill_short(MasterPb__VolumeShortInformationMessage *m, const struct heartbeat_report *r, const struct volume_info *v)
{
    bool full = is_full(v, r->limit_bytes);
    master_pb__volume_short_information_message__init(m);
    m->id = v->id;
    m->collection = pb_text(v->collection);
    m->replica_placement = replica_placement_to_byte(v->placement);
    m->version = v->version;
    m->ttl = ttl_to_u32(v->ttl);
    m->disk_id = v->location_index;
    m->disk_type = pb_text(store_disk_type(r->deps->store, v->location_index));
    m->read_only = v->no_write != 0 || full;
    m->read_only_can_delete = v->no_write != 0 ? volume_takes_deletes_only(v->no_write) : full;
}

static void fill_node(MasterPb__Heartbeat *m, const struct heartbeat_deps *deps)
{
    m->ip = pb_text(deps->node->o.ip);
    m->port = deps->node->o.port;
    m->public_url = pb_text(deps->node->public_url);
    m->grpc_port = deps->node->o.port_grpc;
    m->data_center = pb_text(deps->node->o.data_center);
    m->rack = pb_text(deps->node->o.rack);
    m->id = pb_text(deps->node->o.id);
    m->release = pb_text(DFS_VERSION);
    m->commit = pb_text(version_commit);
    m->uptime_ms = clock_mono_ms() - deps->node->start_mono_ms + 1;
}

static MasterPb__Leadership leadership_message(const struct heartbeat_leadership *a)
{
    MasterPb__Leadership m = MASTER_PB__LEADERSHIP__INIT;
    m.cluster_id = pb_text(a->known.cluster_id);
    m.term = a->known.term;
    m.leader = pb_text(a->leader);
    return m;
}

void heartbeat_send_leadership(struct grpc_call *call, const struct heartbeat_leadership *a)
{
    MasterPb__Heartbeat m = MASTER_PB__HEARTBEAT__INIT;
    MasterPb__Leadership leadership = leadership_message(a);
    m.leadership = &leadership;
    grpc_call_send(call, &m.base);
}

/* Storage for a repeated field of a message: an array of structs, and the pointers to them. */
struct rows {
    void *structs;
    void **pointers;
};

static bool rows_new(struct rows *r, size_t n, size_t size)
{
    r->structs = calloc(n + 1, size);
    r->pointers = calloc(n + 1, sizeof *r->pointers);
    for (size_t i = 0; r->structs != NULL && r->pointers != NULL && i < n; i++)
        r->pointers[i] = (char *)r->structs + i * size;
    return r->structs != NULL && r->pointers != NULL;
}

static void rows_free(struct rows *r)
{
    free(r->structs);
    free(r->pointers);
}

/* Storage for the maps by disk type of one message. */
struct disk_maps {
    MasterPb__MaxVolumeCount slots[STORE_LOCATIONS_MAX], *slots_p[STORE_LOCATIONS_MAX];
    MasterPb__DiskBytes total[STORE_LOCATIONS_MAX], *total_p[STORE_LOCATIONS_MAX];
    MasterPb__DiskBytes free[STORE_LOCATIONS_MAX], *free_p[STORE_LOCATIONS_MAX];
};

static MasterPb__DiskBytes *fill_bytes(MasterPb__DiskBytes *m, const char *disk_type, uint64_t bytes)
{
    master_pb__disk_bytes__init(m);
    m->disk_type = pb_text(disk_type);
    m->bytes = bytes;
    return m;
}

/* Every message has the slot counts, because each added or removed volume may change them. */
static void fill_room(MasterPb__Heartbeat *m, const struct heartbeat_report *now, struct disk_maps *maps)
{
    for (uint32_t i = 0; i < now->disks.count; i++) {
        const struct heartbeat_disk *d = &now->disks.by_type[i];

        master_pb__max_volume_count__init(&maps->slots[i]);
        maps->slots[i].disk_type = pb_text(d->type);
        maps->slots[i].count = d->slots;
        maps->slots_p[i] = &maps->slots[i];
        maps->total_p[i] = fill_bytes(&maps->total[i], d->type, d->total_bytes);
        maps->free_p[i] = fill_bytes(&maps->free[i], d->type, d->free_bytes);
    }
    m->max_volume_counts = maps->slots_p;
    m->disk_total_bytes = maps->total_p;
    m->disk_free_bytes = maps->free_p;
    m->n_max_volume_counts = m->n_disk_total_bytes = m->n_disk_free_bytes = now->disks.count;
    m->loading = now->loading;
    m->loading_collections = now->unnamed.names;
    m->n_loading_collections = now->unnamed.n;
    m->no_room = pb_text(now->no_room);
}

/* Finds the latest write in each directory. It is 1 for a directory without writes, because 0 means unknown. */
static void find_newest_writes(const struct heartbeat_report *now, uint64_t out_ns[STORE_LOCATIONS_MAX])
{
    for (uint32_t i = 0; i < STORE_LOCATIONS_MAX; i++)
        out_ns[i] = 1;
    for (const struct volume_info *v = now->v; v < now->v + now->n; v++)
        out_ns[v->location_index] = max_u64(out_ns[v->location_index], v->last_append_ns);
}

/* Adds the fields that describe the server itself, and sends the message. */
static void send_with_server(struct grpc_call *call, MasterPb__Heartbeat m, const struct heartbeat_report *now)
{
    const struct heartbeat_deps *deps = now->deps;
    struct disk_maps maps;
    struct disk_reports disks;
    VolumeServerPb__VolumeServerState state = VOLUME_SERVER_PB__VOLUME_SERVER_STATE__INIT;
    MasterPb__Leadership leadership = leadership_message(now->leadership);
    char *uuids[STORE_LOCATIONS_MAX], *clusters[STORE_LOCATIONS_MAX], *disk_types[STORE_LOCATIONS_MAX];
    char *released[STORE_LOCATIONS_MAX];
    struct cluster_mark marks[STORE_LOCATIONS_MAX];
    uint64_t room[STORE_LOCATIONS_MAX], newest_ns[STORE_LOCATIONS_MAX];
    uint32_t known_directories[STORE_LOCATIONS_MAX];
    MasterPb__DuplicateOf duplicate = MASTER_PB__DUPLICATE_OF__INIT;
    size_t new_dirs = 0;
    find_newest_writes(now, newest_ns);
    fill_node(&m, deps);
    m.ec_shards = now->legacy_shards.v;
    m.n_ec_shards = now->legacy_shards.count;
    m.has_no_ec_shards = m.n_ec_shards == 0 && !now->legacy_shards.loading;
    m.adopts_shards = now->legacy_shards.complete;
    m.keeps_sets = m.inherits_allowlist = true;
    m.vacuums_itself = true;
    m.knows_journals = store_knows_gateway_collections(deps->store);
    m.max_file_key = store_max_key(deps->store);
    m.max_volume_id = store_max_volume_id(deps->store);
    for (uint32_t i = 0; i < store_location_count(deps->store); i++) {
        struct location_info loc;
        memset(&loc, 0, sizeof loc);
        store_location_info(deps->store, i, &loc);
        loc.free_bytes = store_dir_room(deps->store, i).room_bytes;
        if (disk_type_is_journal(store_disk_type(deps->store, i))) /* as in heartbeat_disks() */
            loc.free_bytes = 0;
        if (loc.uuid != NULL) {
            newest_ns[m.n_location_uuids] = newest_ns[i];
            uuids[m.n_location_uuids++] = pb_text(loc.uuid);
            disk_types[m.n_location_disk_types++] = pb_text(store_disk_type(deps->store, i));
            room[m.n_location_room_bytes++] = loc.free_slots > 0 && !loc.low_space && !loc.offline ? loc.free_bytes : 0;
        }
        if (loc.released_uuid != NULL)
            released[m.n_released_uuids++] = pb_text(loc.released_uuid);
        if (loc.released)
            continue;
        store_cluster(deps->store, i, &marks[i]);
        if (marks[i].id[0] == '\0' && loc.volumes == 0 && !loc.loading)
            new_dirs++;
        else
            clusters[m.n_cluster_ids++] = marks[i].id;
        if (marks[i].volume_id > m.known_volume_id)
            m.known_volume_id = marks[i].volume_id;
        if (loc.uuid != NULL && !loc.read_only)
            known_directories[m.n_known_directories++] = marks[i].directories;
    }
    /* A directory without an id makes the masters distrust all volumes of the server, for which an empty one gives no cause. */
    if (m.n_cluster_ids == 0)
        while (m.n_cluster_ids < new_dirs)
            clusters[m.n_cluster_ids++] = pb_text("");
    m.known_directories = known_directories;
    m.location_uuids = uuids;
    m.released_uuids = released;
    m.location_disk_types = disk_types;
    m.location_room_bytes = room;
    m.location_newest_ns = newest_ns;
    m.n_location_newest_ns = now->loading ? 0 : m.n_location_uuids;
    duplicate.url = pb_text(now->duplicate->url);
    duplicate.uuid = pb_text(now->duplicate->uuid);
    m.duplicate_of = duplicate.url[0] != '\0' ? &duplicate : NULL;
    m.cluster_ids = clusters;
    m.leadership = &leadership;
    fill_room(&m, now, &maps);
    disk_reports_fill(&m, deps->store, deps->node->o.master_device, now->garbage_bytes, &disks);
    state.maintenance = atomic_load(&deps->node->maintenance);
    state.version = atomic_load(&deps->node->state_version);
    m.state = &state;
    int rc = grpc_call_send(call, &m.base);
    if (rc != 0 && rc != DFS_ECLOSED)
        log_warning("cannot send a heartbeat: %s", dfs_err_text(rc));
}

/* Until it can list a volume, a loading server must not look empty. Broken ones do not count, or the master would wait forever. */
static bool has_list(const struct heartbeat_report *r)
{
    return r->n > 0 || r->unknown == 0 || !r->loading;
}

void heartbeat_send_full(struct grpc_call *call, const struct heartbeat_report *now)
{
    MasterPb__Heartbeat m = MASTER_PB__HEARTBEAT__INIT;
    struct rows rows;
    if (!rows_new(&rows, now->n, sizeof(MasterPb__VolumeInformationMessage))) {
        rows_free(&rows);
        return;
    }
    for (uint32_t i = 0; i < now->n; i++)
        fill_volume(rows.pointers[i], now, &now->v[i]);
    m.volumes = (MasterPb__VolumeInformationMessage **)rows.pointers;
    m.n_volumes = now->n;
    m.has_no_volumes = now->n == 0 && has_list(now);
    send_with_server(call, m, now);
    rows_free(&rows);
}

static void fill_update(MasterPb__Heartbeat *m, const struct heartbeat_report *before, const struct heartbeat_report *now)
{
    for (uint32_t i = 0, j = 0; i < before->n || j < now->n;) {
        if (j == now->n || (i < before->n && before->v[i].id < now->v[j].id)) {
            fill_short(m->deleted_volumes[m->n_deleted_volumes++], now, &before->v[i++]);
            continue;
        }
        bool known = i < before->n && before->v[i].id == now->v[j].id;
        if (!known || before->digests[i] != now->digests[j] || before->v[i].freed_bytes != now->v[j].freed_bytes)
            fill_volume(m->changed_volumes[m->n_changed_volumes++], now, &now->v[j]);
        m->list_digest += (uint32_t)now->digests[j++];
        i += known;
    }
}

bool heartbeat_send_update(struct grpc_call *call, const struct heartbeat_report *before, const struct heartbeat_report *now,
                           bool pulse)
{
    MasterPb__Heartbeat m = MASTER_PB__HEARTBEAT__INIT;
    struct rows changed = {0}, went = {0};
    bool possible = before != NULL && has_list(now) && rows_new(&changed, now->n, sizeof **m.changed_volumes) &&
                    rows_new(&went, before->n, sizeof **m.deleted_volumes);
    if (possible) {
        m.changed_volumes = (MasterPb__VolumeInformationMessage **)changed.pointers;
        m.deleted_volumes = (MasterPb__VolumeShortInformationMessage **)went.pointers;
        m.stands_for_list = pulse || before->loading != now->loading;
        fill_update(&m, before, now);
        send_with_server(call, m, now);
    }
    rows_free(&changed);
    rows_free(&went);
    return possible;
}

bool heartbeat_send_changes(struct grpc_call *call, const struct heartbeat_report *before, const struct heartbeat_report *now)
{
    struct rows came = {0}, went = {0};
    size_t n_came = 0, n_went = 0;
    uint64_t limit = now->limit_bytes;
    uint32_t i = 0, j = 0;
    bool told = false;
    if (before == NULL || before->loading != now->loading || strcmp(before->no_room, now->no_room) != 0 ||
        before->legacy_shards.count != now->legacy_shards.count)
        goto out;
    if (!rows_new(&came, now->n, sizeof(MasterPb__VolumeShortInformationMessage)) ||
        !rows_new(&went, before->n, sizeof(MasterPb__VolumeShortInformationMessage)))
        goto out;
    while (i < before->n || j < now->n) {
        const struct volume_info *b = i < before->n ? &before->v[i] : NULL, *a = j < now->n ? &now->v[j] : NULL;
        CHECK(a != NULL || b != NULL);
        if (a == NULL || (b != NULL && b->id < a->id)) {
            fill_short(went.pointers[n_went++], now, b);
            i++;
        } else if (b == NULL || a->id < b->id) {
            if (a->no_write != 0 || is_full(a, limit) || a->shard_set != 0)
                goto out; /* the master would assume that it is writable */
            fill_short(came.pointers[n_came++], now, a);
            j++;
        } else {
            if (a->no_write != b->no_write || a->location_index != b->location_index || strcmp(a->collection, b->collection) != 0 ||
                a->shard_set != b->shard_set ||
                store_fill_step(limit, a->logical_bytes) != store_fill_step(limit, b->logical_bytes))
                goto out;
            i++;
            j++;
        }
    }
    told = true;
    if (n_came + n_went > 0) {
        MasterPb__Heartbeat m = MASTER_PB__HEARTBEAT__INIT;
        struct disk_maps maps;
        fill_node(&m, now->deps);
        fill_room(&m, now, &maps);
        m.new_volumes = (MasterPb__VolumeShortInformationMessage **)came.pointers;
        m.n_new_volumes = n_came;
        m.deleted_volumes = (MasterPb__VolumeShortInformationMessage **)went.pointers;
        m.n_deleted_volumes = n_went;
        grpc_call_send(call, &m.base);
    }
out:
    rows_free(&came);
    rows_free(&went);
    return told;
}
