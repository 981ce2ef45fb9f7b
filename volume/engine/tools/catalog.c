#include "volume/engine/tools/catalog.h"

#include <jansson.h>
#include <stdlib.h>

#include "needle/err.h"
#include "net/health/findings.h"
#include "net/pb/master.pb-c.h"
#include "net/sys/clock.h"
#include "net/tls/tls.h"

#define TIMEOUT_MS 10000u
#define ELECTION_TRIES 20
#define STEP_MS 500u
#define LIST_BYTES_MAX (256u << 20)
#define STARTING_TRIES 40
#define FINDINGS_LAG_MS 2000u
#define LEVEL_OF_SETS 2
#define FOUND 1

/* ---- the leader ---- */

static struct bytes text_of(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return bytes_str(text != NULL ? text : "");
}

/* NULL when the master does not tell it. */
static json_t *get(struct catalog *k, struct bytes master, const char *target)
{
    char said[CALL_REASON_TEXT_MAX];
    json_t *status = NULL;
    struct sync_answer a;
    struct addr at;
    int rc = addr_parse(master, &at);

    at.role = ADDR_OF_MASTER;
    if (rc == 0)
        rc = addr_look_up(&at);
    if (rc == 0)
        rc = sync_call(k->http, &(struct sync_request){.addr = &at, .method = HTTP_GET, .target = target}, &a);
    if (rc == 0) {
        status = a.status == 200 ? json_loadb(a.body, a.body_n, 0, NULL) : NULL;
        if (json_object_get(status, "error") != NULL) { /* the response for probes */
            json_decref(status);
            status = NULL;
        }
        sync_answer_text(&a, said);
        sync_answer_release(&a);
    }
    snprintf(k->why, sizeof k->why, "%.*s: %s", BYTES_SHOWN(master, 100),
             rc != 0 ? dfs_err_text(rc) : status == NULL ? said : "no master leads");
    return status;
}

struct search {
    struct catalog *catalog;
    json_t *status; /* the leader's */
    bool answered;
};

static int ask_for_leader(struct bytes master, void *arg)
{
    struct search *s = arg;
    json_t *first = get(s->catalog, master, "/cluster/status");
    struct bytes leader = text_of(first, "Leader");
    json_t *status = addr_parse(leader, &s->catalog->leader) == 0 ? get(s->catalog, leader, "/cluster/status") : NULL;

    s->answered |= first != NULL;
    if (json_is_true(json_object_get(status, "IsLeader")))
        s->status = json_incref(status);
    json_decref(status);
    json_decref(first);
    return s->status != NULL ? FOUND : 0;
}

/* Its status, or NULL.  Waits out an election. */
static json_t *find_leader(struct catalog *k)
{
    struct search s = {.catalog = k};

    for (int i = 0; addr_list_each(bytes_str(k->masters), ask_for_leader, &s) != FOUND && s.answered && i < ELECTION_TRIES; i++)
        clock_sleep_ms(STEP_MS);
    return s.status;
}

static int call(struct catalog *k, struct grpc_sync_call ask, ProtobufCMessage **answer)
{
    ask.to = &k->leader;
    ask.message_max = LIST_BYTES_MAX;
    int rc = grpc_caller_call(k->caller, &ask, answer);
    if (rc != 0) {
        json_decref(find_leader(k));
        rc = grpc_caller_call(k->caller, &ask, answer);
    }
    snprintf(k->why, sizeof k->why, "%s", rc != 0 ? ask.why : "");
    return rc;
}

/* ---- the volumes ---- */

static int take_disk(struct catalog *k, const MasterPb__DiskInfo *disk)
{
    struct backup_volume *more = reallocarray(k->volumes, k->count + disk->n_volume_infos + 1, sizeof *more);

    if (more == NULL)
        return DFS_ENOMEM;
    k->volumes = more;
    k->has_shards |= disk->n_ec_shard_infos > 0;
    for (size_t i = 0; i < disk->n_volume_infos; i++) {
        const MasterPb__VolumeInformationMessage *v = disk->volume_infos[i];

        more[k->count] = (struct backup_volume){.id = v->id, .bytes[ARRIVAL_DAT] = v->size};
        if (v->id == 0 || collection_name_text(bytes_str(v->collection), more[k->count++].collection) != 0)
            return DFS_EPROTO;
        if (v->id > k->ids.max_volume_id)
            k->ids.max_volume_id = v->id;
    }
    return 0;
}

static int take_rack(struct catalog *k, const MasterPb__RackInfo *rack)
{
    int rc = 0;

    k->servers += rack->n_data_node_infos;
    for (size_t i = 0; i < rack->n_data_node_infos; i++) {
        const MasterPb__DataNodeInfo *node = rack->data_node_infos[i];

        for (size_t d = 0; d < node->n_disk_infos && rc == 0; d++)
            rc = node->disk_infos[d]->info != NULL ? take_disk(k, node->disk_infos[d]->info) : 0;
    }
    return rc;
}

static void merge_replicas(struct catalog *k)
{
    size_t copies = k->count;

    qsort(k->volumes, copies, sizeof *k->volumes, backup_volume_compare);
    k->count = 1;
    for (size_t i = 1; i < copies; i++)
        if (k->volumes[i].id != k->volumes[k->count - 1].id)
            k->volumes[k->count++] = k->volumes[i];
}

static int list_volumes(struct catalog *k)
{
    MasterPb__VolumeListRequest q = MASTER_PB__VOLUME_LIST_REQUEST__INIT;
    ProtobufCMessage *answer;
    int rc = call(k,
                  (struct grpc_sync_call){.path = "/master_pb.Seaweed/VolumeList",
                                          .request = &q.base,
                                          .response_type = &master_pb__volume_list_response__descriptor},
                  &answer);

    if (rc != 0)
        return rc;
    const MasterPb__TopologyInfo *t = ((const MasterPb__VolumeListResponse *)answer)->topology_info;
    for (size_t i = 0; t != NULL && i < t->n_data_center_infos; i++)
        for (size_t r = 0; r < t->data_center_infos[i]->n_rack_infos && rc == 0; r++)
            rc = take_rack(k, t->data_center_infos[i]->rack_infos[r]);
    protobuf_c_message_free_unpacked(answer, NULL);
    if (k->count > 0)
        merge_replicas(k);
    return rc;
}

/* A leader denies a volume only when its servers have told it all that they have. */
static bool has_heard_all(struct catalog *k)
{
    for (int i = 0; i < STARTING_TRIES; i++) {
        int rc = catalog_look_up(k, UINT32_MAX);

        if (!dfs_err_retryable(rc))
            return true;
        clock_sleep_ms(STEP_MS);
    }
    return false;
}

/* Without replica sets the masters know that a folder or a .dat is missing, but not what was in it. */
static bool hides_volumes(const json_t *finding, bool has_sets)
{
    struct bytes kind = text_of(finding, "Kind");

    if (!has_sets && (bytes_eq(kind, bytes_str(finding_kind_name(FINDING_DIRECTORY_MISSING))) ||
                      bytes_eq(kind, bytes_str(finding_kind_name(FINDING_BROKEN)))))
        return true;
    return bytes_eq(text_of(finding, "Severity"), bytes_str(severity_name(SEVERITY_UNREADABLE))) &&
           !bytes_eq(kind, bytes_str(finding_kind_name(FINDING_CORRUPT)));
}

static void ask_health(struct catalog *k)
{
    char leader[ADDR_TEXT_MAX];
    json_t *health = get(k, bytes_of(leader, addr_format(&k->leader, leader)), "/cluster/health");
    const json_t *findings = json_object_get(health, "Findings");

    for (size_t i = 0; i < json_array_size(findings); i++)
        k->has_loss |= hides_volumes(json_array_get(findings, i), k->has_sets);
    json_decref(health);
}

void catalog_recheck_loss(struct catalog *k)
{
    if (k->rechecked || k->has_sets)
        return;
    k->rechecked = true;
    clock_sleep_ms(FINDINGS_LAG_MS);
    ask_health(k);
}

int catalog_open(struct catalog *k, const char *masters)
{
    *k = (struct catalog){.masters = masters};
    int rc = sync_client_new(masters, TIMEOUT_MS, false, &k->http, k->why);
    if (rc == 0)
        rc = grpc_caller_new(TLS_GRPC_CLIENT, &k->caller);
    if (rc != 0)
        return rc;
    json_t *status = find_leader(k);
    if (status == NULL)
        return DFS_EUNAVAILABLE;
    snprintf(k->ids.cluster_id, sizeof k->ids.cluster_id, "%s", text_of(status, "TopologyId").p);
    k->ids.key_ceiling = strtoull(text_of(json_object_get(status, "Group"), "KeyCeiling").p, NULL, 10);
    k->ids.max_volume_id = (uint32_t)json_integer_value(json_object_get(status, "MaxVolumeId"));
    k->unavailable = (uint64_t)json_integer_value(json_object_get(json_object_get(status, "Copies"), "Unavailable"));
    k->has_sets = json_integer_value(json_object_get(json_object_get(status, "Group"), "Level")) >= LEVEL_OF_SETS;
    json_decref(status);
    k->starting = !has_heard_all(k);
    ask_health(k);
    return list_volumes(k);
}

void catalog_close(struct catalog *k)
{
    grpc_caller_stop(k->caller);
    grpc_caller_free(k->caller);
    sync_client_free(k->http);
    free(k->volumes);
}

int catalog_locate(struct catalog *k, uint32_t volume_id, struct addr out[CATALOG_REPLICAS_MAX], size_t *count)
{
    MasterPb__LookupVolumeRequest q = MASTER_PB__LOOKUP_VOLUME_REQUEST__INIT;
    char id[16], *ids[] = {id};
    ProtobufCMessage *answer;

    snprintf(id, sizeof id, "%u", volume_id);
    q.volume_or_file_ids = ids;
    q.n_volume_or_file_ids = 1;
    int rc = call(k,
                  (struct grpc_sync_call){.path = "/master_pb.Seaweed/LookupVolume",
                                          .request = &q.base,
                                          .response_type = &master_pb__lookup_volume_response__descriptor},
                  &answer);
    if (rc != 0)
        return rc;
    const MasterPb__LookupVolumeResponse *m = (const void *)answer;
    bool gone = m->n_volume_id_locations > 0 && strstr(m->volume_id_locations[0]->error, "not found") != NULL;
    *count = 0;
    for (size_t i = 0; m->n_volume_id_locations > 0 && i < m->volume_id_locations[0]->n_locations && i < CATALOG_REPLICAS_MAX;
         i++) {
        const MasterPb__Location *at = m->volume_id_locations[0]->locations[i];

        if (addr_parse(bytes_str(at->url), &out[*count]) != 0)
            continue;
        if (at->grpc_port != 0)
            out[*count].grpc_port = (uint16_t)at->grpc_port;
        ++*count;
    }
    protobuf_c_message_free_unpacked(answer, NULL);
    return *count > 0 ? 0 : gone ? DFS_ENOTFOUND : DFS_EUNAVAILABLE;
}

int catalog_look_up(struct catalog *k, uint32_t volume_id)
{
    struct addr copies[CATALOG_REPLICAS_MAX];
    size_t count;

    return catalog_locate(k, volume_id, copies, &count);
}
