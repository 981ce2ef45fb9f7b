/* Reads the start of every live needle of a collection from the volume servers, with the call ReadAllNeedles. */
#include "needle/err.h"
#include "net/cluster/collection_role.h"
#include "net/pb/volume.pb-c.h"
#include "net/text/reporter.h"
#include "volume/backup/catalog.h"
#include "volume/tools/tools.h"

struct replica_scan {
    const struct collection_scan *scan;
    bool has_corrupt;
};

static int take_needle(void *arg, const ProtobufCMessage *message)
{
    const VolumeServerPb__ReadAllNeedlesResponse *m = (const void *)message;
    struct replica_scan *r = arg;
    struct scanned_needle needle = {.fid = {.volume_id = m->volume_id, .key = m->needle_id, .cookie = m->cookie},
                                    .modified_s = m->last_modified,
                                    .prefix = bytes_of(m->needle_blob.data, m->needle_blob.len),
                                    .is_verified = !m->unverified};
    int rc = r->scan->take(r->scan->arg, &needle);

    r->has_corrupt |= rc == DFS_ECORRUPT;
    return rc == DFS_ECORRUPT ? 0 : rc;
}

static int scan_volume(struct collection_scan *scan, struct catalog *catalog, uint32_t volume_id)
{
    VolumeServerPb__ReadAllNeedlesRequest q = VOLUME_SERVER_PB__READ_ALL_NEEDLES_REQUEST__INIT;
    struct grpc_sync_call call = {.path = "/volume_server_pb.VolumeServer/ReadAllNeedles",
                                  .request = &q.base,
                                  .response_type = &volume_server_pb__read_all_needles_response__descriptor};
    struct addr replicas[CATALOG_REPLICAS_MAX];
    size_t count = 0;
    int rc = catalog_locate(catalog, volume_id, replicas, &count);

    q.skips_headers = scan->skips_headers;
    q.n_volume_ids = 1;
    q.volume_ids = &volume_id;
    q.prefix_bytes = scan->prefix_bytes;
    q.skips_content = scan->skips_content;
    for (size_t i = 0; i < count && (i == 0 || (rc != 0 && rc != DFS_ENOMEM)); i++) {
        struct replica_scan replica = {.scan = scan};

        call.to = &replicas[i];
        call.why[0] = '\0';
        rc = grpc_caller_each(catalog->caller, &call, take_needle, &replica);
        if (rc == 0 && replica.has_corrupt)
            rc = DFS_ECORRUPT;
    }
    if (rc != 0)
        snprintf(scan->incomplete, sizeof scan->incomplete, "volume %u cannot be read completely: %s", volume_id,
                 call.why[0] != '\0' ? call.why : dfs_err_text(rc));
    return rc == DFS_ENOMEM ? rc : 0;
}

static void describe_catalog(const struct catalog *catalog, char why[COLLECTION_SCAN_WHY_MAX])
{
    if (catalog->unavailable > 0)
        snprintf(why, COLLECTION_SCAN_WHY_MAX, "%s no up-to-date replica online",
                 phrase_count(catalog->unavailable, "volume has", "volumes have").text);
    else if (catalog->lacks_volumes)
        snprintf(why, COLLECTION_SCAN_WHY_MAX, "a volume or a data directory cannot be read");
    else if (catalog->starting || catalog->servers == 0)
        snprintf(why, COLLECTION_SCAN_WHY_MAX, "volume servers are still starting");
}

int collection_scan_run(struct collection_scan *scan)
{
    struct catalog catalog;
    int rc = catalog_open(&catalog, scan->masters);

    scan->incomplete[0] = '\0';
    if (rc != 0)
        snprintf(scan->incomplete, sizeof scan->incomplete, "cannot query the masters: %s",
                 catalog.why[0] != '\0' ? catalog.why : dfs_err_text(rc));
    else
        describe_catalog(&catalog, scan->incomplete);
    for (size_t i = 0; i < catalog.count && rc == 0 && scan->collection != NULL; i++) {
        if (strcmp(catalog.volumes[i].collection, scan->collection) != 0 &&
            !collection_has_base(catalog.volumes[i].collection, scan->collection))
            continue;
        if (scan->take_volume != NULL)
            rc = scan->take_volume(scan->arg, catalog.volumes[i].id, catalog.volumes[i].collection);
        if (rc == 0)
            rc = scan_volume(scan, &catalog, catalog.volumes[i].id);
    }
    catalog_close(&catalog);
    return rc;
}
