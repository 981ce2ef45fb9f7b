/* Collects the volume list, the cluster id and the health findings from the leader. */
#include "volume/backup/catalog.h"

#include <jansson.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/client/master_start.h"
#include "net/cluster/min_replicas.h"
#include "net/health/findings.h"
#include "net/sys/clock.h"
#include "net/tls/tls.h"

#define TIMEOUT_MS          10000u
#define STEP_MS             500u
#define STARTING_TRIES      40
#define FINDINGS_LAG_MS     2000u
#define VERSION_OF_SETS     2
#define VERSION_OF_JOURNALS 4
#define VERSION_OF_POLICIES 5

static int find_leader(struct catalog *catalog)
{
    struct sync_client *client;
    int rc = survey_find_master(catalog->masters, TIMEOUT_MS, true, &catalog->leader);

    snprintf(catalog->why, sizeof catalog->why, "%s", catalog->leader.why);
    if (rc == 0)
        rc = sync_client_new(catalog->leader.name, TIMEOUT_MS, false, &client, catalog->why);
    if (rc == 0) {
        sync_client_free(catalog->client);
        catalog->client = client;
    }
    return rc;
}

/* ---- the volumes ---- */

static int take_disk(struct catalog *catalog, const MasterPb__DiskInfo *disk)
{
    struct backup_volume *more = reallocarray(catalog->volumes, catalog->count + disk->n_volume_infos + 1, sizeof *more);

    if (more == NULL)
        return DFS_ENOMEM;
    catalog->volumes = more;
    catalog->has_shards |= disk->n_ec_shard_infos > 0;
    for (size_t i = 0; i < disk->n_volume_infos; i++) {
        const MasterPb__VolumeInformationMessage *v = disk->volume_infos[i];

        more[catalog->count] = (struct backup_volume){.id = v->id, .bytes[ARRIVAL_DAT] = v->size};
        if (v->id == 0 || collection_name_text(bytes_str(v->collection), more[catalog->count++].collection) != 0)
            return DFS_EPROTO;
        if (v->id > catalog->ids.max_volume_id)
            catalog->ids.max_volume_id = v->id;
    }
    return 0;
}

static int take_server(void *arg, const MasterPb__DataNodeInfo *node, bool is_near)
{
    struct catalog *catalog = arg;
    struct addr at;
    int rc = 0;

    catalog->servers++;
    if (!ARRAY_RESERVE(catalog->listed_servers, catalog->server_cap, catalog->server_count + 1))
        return DFS_ENOMEM;
    if (addr_parse(bytes_str(node->address[0] != '\0' ? node->address : node->id), &at) == 0) {
        at.grpc_port = node->grpc_port != 0 ? (uint16_t)node->grpc_port : at.grpc_port;
        catalog->listed_servers[catalog->server_count++] = (struct catalog_server){at, is_near};
    }
    for (size_t d = 0; d < node->n_disk_infos && rc == 0; d++)
        rc = node->disk_infos[d]->info != NULL ? take_disk(catalog, node->disk_infos[d]->info) : 0;
    return rc;
}

static void merge_replicas(struct catalog *catalog)
{
    size_t replicas = catalog->count;

    qsort(catalog->volumes, replicas, sizeof *catalog->volumes, backup_volume_compare);
    catalog->count = 1;
    for (size_t i = 1; i < replicas; i++)
        if (catalog->volumes[i].id != catalog->volumes[catalog->count - 1].id)
            catalog->volumes[catalog->count++] = catalog->volumes[i];
}

static int list_volumes(struct catalog *catalog)
{
    int rc = survey_each_server(&catalog->leader, catalog->caller, 0, take_server, catalog);

    if (rc != 0 && catalog->servers == 0 && find_leader(catalog) == 0)
        rc = survey_each_server(&catalog->leader, catalog->caller, 0, take_server, catalog);
    snprintf(catalog->why, sizeof catalog->why, "%s", catalog->leader.why);
    if (catalog->count > 0)
        merge_replicas(catalog);
    return rc;
}

/* A leader reports a volume as unknown only after every server has sent it a complete list. */
static bool has_heard_all(struct catalog *catalog)
{
    for (int i = 0; i < STARTING_TRIES; i++) {
        struct addr replicas[CATALOG_REPLICAS_MAX];
        size_t count;
        int rc = catalog_locate(catalog, UINT32_MAX, replicas, &count);

        if (!dfs_err_retryable(rc))
            return true;
        clock_sleep_ms(STEP_MS);
    }
    return false;
}

/* Without replica sets the masters know that a directory or a .dat is missing, but not what was in it.  With them, the same holds
 * for the finding about missing directories that names no server. */
static bool hides_volumes(const json_t *finding, bool has_sets)
{
    struct bytes kind = bytes_str(survey_text(finding, "Kind"));

    if (!has_sets && (bytes_eq(kind, bytes_str(finding_kind_name(FINDING_DIRECTORY_MISSING))) ||
                      bytes_eq(kind, bytes_str(finding_kind_name(FINDING_BROKEN)))))
        return true;
    if (bytes_eq(kind, bytes_str(finding_kind_name(FINDING_DIRECTORY_MISSING))) && survey_text(finding, "Server")[0] == '\0')
        return true;
    return bytes_eq(bytes_str(survey_text(finding, "Severity")), bytes_str(severity_name(SEVERITY_UNREADABLE))) &&
           !bytes_eq(kind, bytes_str(finding_kind_name(FINDING_CORRUPT))) &&
           !bytes_eq(kind, bytes_str(finding_kind_name(FINDING_VDISK_REBUILD)));
}

/* Whether the finding only concerns volumes, all of which the Raft log lists. */
static bool is_about_known_volumes(const json_t *finding)
{
    static const enum finding_kind kinds[] = {FINDING_UNREADABLE, FINDING_SERVER_DOWN, FINDING_DISK_FAILED, FINDING_BROKEN};
    const char *kind = survey_text(finding, "Kind");

    for (size_t i = 0; i < ARRAY_LEN(kinds); i++)
        if (strcmp(kind, finding_kind_name(kinds[i])) == 0)
            return true;
    return strcmp(kind, finding_kind_name(FINDING_DIRECTORY_MISSING)) == 0 && survey_text(finding, "Server")[0] != '\0';
}

static void query_health(struct catalog *catalog)
{
    json_t *health = sync_get_json(catalog->client, &catalog->leader.addr, "/cluster/health", NULL);
    const json_t *findings = json_object_get(health, "Findings");

    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *finding = json_array_get(findings, i);

        if (!hides_volumes(finding, catalog->has_sets))
            continue;
        catalog->has_loss = true;
        catalog->has_other_loss |= !catalog->has_sets || !is_about_known_volumes(finding);
        catalog->lacks_volumes |= strcmp(survey_text(finding, "Kind"), finding_kind_name(FINDING_FS_LOST)) != 0;
    }
    json_decref(health);
}

const struct backup_volume *catalog_find(const struct catalog *catalog, uint32_t volume_id)
{
    return catalog->count > 0 ? bsearch(&volume_id, catalog->volumes, catalog->count, sizeof *catalog->volumes, order_by_u32)
                              : NULL;
}

static void note_offline_collection(struct catalog *catalog, const char *name)
{
    size_t used = strlen(catalog->offline_collections);
    char collection[COLLECTION_NAME_MAX + 1], quoted[COLLECTION_NAME_MAX + sizeof ", ''"];

    if (name[0] == '\0' || collection_name_text(bytes_str(name), collection) != 0)
        return;
    snprintf(quoted, sizeof quoted, ", '%s'", collection);
    const char *alone = quoted + strlen(", ");
    const char *added = used > 0 ? quoted : alone;

    if (strstr(catalog->offline_collections, alone) == NULL && used + strlen(added) < sizeof catalog->offline_collections)
        memcpy(catalog->offline_collections + used, added, strlen(added) + 1);
}

void catalog_report_collections(const struct catalog *catalog, struct console *c)
{
    if (catalog->offline_collections[0] != '\0')
        console_error(c, "these collections have volumes that cannot be saved now: %s", catalog->offline_collections);
}

/* Looks for volumes that the Raft log has and the list lacks.  The leader's counts and findings do not show these at once after a
 * start, an election or the loss of a server. */
static void find_unlisted(struct catalog *catalog)
{
    uint32_t after = 0;

    do {
        char target[sizeof "/vol/ls?state=unavailable&after=4294967295"];

        snprintf(target, sizeof target, "/vol/ls?state=unavailable&after=%u", after);
        json_t *page = sync_get_json(catalog->client, &catalog->leader.addr, target, NULL);
        const json_t *volumes = json_object_get(page, "Volumes");

        for (size_t i = 0; i < json_array_size(volumes); i++) {
            uint32_t id = (uint32_t)json_integer_value(json_object_get(json_array_get(volumes, i), "Id"));

            note_offline_collection(catalog, survey_text(json_array_get(volumes, i), "Collection"));
            if (catalog_find(catalog, id) != NULL)
                continue;
            catalog->has_loss = catalog->lacks_volumes = true;
            if (ARRAY_RESERVE(catalog->unlisted, catalog->unlisted_cap, catalog->unlisted_count + 1))
                catalog->unlisted[catalog->unlisted_count++] = id;
        }
        uint32_t next = (uint32_t)strtoul(survey_text(page, "Next"), NULL, 10);
        json_decref(page);
        after = next > after ? next : 0;
    } while (after != 0);
}

bool catalog_is_unavailable(const struct catalog *catalog, uint32_t volume_id)
{
    return catalog->unlisted_count > 0 &&
           bsearch(&volume_id, catalog->unlisted, catalog->unlisted_count, sizeof *catalog->unlisted, order_by_u32) != NULL;
}

void catalog_recheck_loss(struct catalog *catalog)
{
    if (catalog->rechecked || catalog->has_sets)
        return;
    catalog->rechecked = true;
    clock_sleep_ms(FINDINGS_LAG_MS);
    query_health(catalog);
}

/* The masters of SeaweedFS report none of these settings. */
static void take_settings(const json_t *group, struct backup_info *out)
{
    const char *allowlist = survey_text(group, "Allowlist");

    snprintf(out->allowlist, sizeof out->allowlist, "%s", strlen(allowlist) < sizeof out->allowlist ? allowlist : "withheld");
    for (enum min_replicas value = MIN_REPLICAS_ALL; value <= MIN_REPLICAS_ONE; value++)
        if (strcmp(survey_text(group, "MinReplicas"), min_replicas_name(value)) == 0)
            out->min_replicas = value;
    out->balance_mode = (uint64_t)json_integer_value(json_object_get(group, "BalanceMode"));
    out->has_auto_replication = json_is_true(json_object_get(group, "AutoReplication"));
}

int catalog_open(struct catalog *catalog, const char *masters)
{
    *catalog = (struct catalog){.masters = masters};
    masters_await_port(masters, 0);
    int rc = grpc_caller_new(TLS_GRPC_CLIENT, &catalog->caller);
    if (rc == 0)
        rc = find_leader(catalog);
    if (rc != 0)
        return rc;
    const json_t *status = catalog->leader.status;
    snprintf(catalog->ids.cluster_id, sizeof catalog->ids.cluster_id, "%s", survey_text(status, "TopologyId"));
    catalog->ids.key_ceiling = strtoull(survey_text(json_object_get(status, "Group"), "KeyCeiling"), NULL, 10);
    catalog->ids.max_volume_id = (uint32_t)json_integer_value(json_object_get(status, "MaxVolumeId"));
    take_settings(json_object_get(status, "Group"), &catalog->ids);
    catalog->unavailable = (uint64_t)json_integer_value(json_object_get(json_object_get(status, "Copies"), "Unavailable"));
    json_int_t feature_version = json_integer_value(json_object_get(json_object_get(status, "Group"), "Level"));
    catalog->has_sets = feature_version >= VERSION_OF_SETS;
    catalog->has_journals = feature_version >= VERSION_OF_JOURNALS;
    catalog->has_policies = feature_version >= VERSION_OF_POLICIES;
    catalog->starting = !has_heard_all(catalog);
    query_health(catalog);
    rc = list_volumes(catalog);
    if (rc == 0 && catalog->has_sets)
        find_unlisted(catalog);
    return rc;
}

void catalog_close(struct catalog *catalog)
{
    grpc_caller_stop(catalog->caller);
    grpc_caller_free(catalog->caller);
    sync_client_free(catalog->client);
    json_decref(catalog->leader.status);
    json_decref(catalog->emptied);
    free(catalog->volumes);
    free(catalog->listed_servers);
    free(catalog->unlisted);
}

int catalog_locate(struct catalog *catalog, uint32_t volume_id, struct addr out[CATALOG_REPLICAS_MAX], size_t *count)
{
    struct master_lookup l = {.volume_id = volume_id, .no_wait = true};
    int rc = sync_lookup(catalog->client, &l);

    if (rc != 0 && rc != DFS_ENOTFOUND && find_leader(catalog) == 0)
        rc = sync_lookup(catalog->client, &l);
    snprintf(catalog->why, sizeof catalog->why, "%s", rc != 0 && rc != DFS_ENOTFOUND ? l.error : "");
    for (*count = 0; rc == 0 && *count < l.count; ++*count)
        out[*count] = *l.places[l.count - 1 - *count]; /* the best one first */
    return rc == DFS_ENOTFOUND && !l.is_unknown ? DFS_EUNAVAILABLE : rc;
}

/* The masters of SeaweedFS do not know the route.  A master that rejects the request may have records all the same. */
static int fetch_emptied(struct catalog *catalog)
{
    struct addr leader = catalog->leader.addr;
    struct sync_request request = {.addr = &leader, .method = HTTP_GET, .target = "/vol/emptied"};
    struct sync_answer answer;
    int rc = addr_look_up(&leader);

    if (rc == 0)
        rc = sync_call(catalog->client, &request, &answer);
    if (rc != 0)
        return rc;
    bool is_denied = answer.status == 401 || answer.status == 403;
    bool is_busy = answer.status == 408 || answer.status == 429 || answer.status >= 500;

    if (answer.status == 200)
        catalog->emptied = json_loadb(answer.body, answer.body_n, 0, NULL);
    else if (!is_denied && !is_busy)
        catalog->emptied = json_null();
    sync_answer_release(&answer);
    if (catalog->emptied != NULL)
        return 0;
    return is_denied ? DFS_EDENIED : DFS_EUNAVAILABLE;
}

int catalog_was_emptied(struct catalog *catalog, uint32_t volume_id, bool *out)
{
    int rc = catalog->emptied == NULL ? fetch_emptied(catalog) : 0;
    const json_t *ids = json_object_get(catalog->emptied, "Volumes");

    *out = false;
    for (size_t i = 0; i < json_array_size(ids) && !*out; i++)
        *out = json_integer_value(json_array_get(ids, i)) == volume_id;
    return rc;
}
