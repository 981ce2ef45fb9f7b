/* Finds the volume servers through a master, and calls the trash service of each. */
#include "cli/undo/trash_client.h"

#include <stdio.h>
#include <stdlib.h>

#include "cli/undo/dropped.h"
#include "needle/array.h"
#include "needle/collection.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/client/master_service.h"
#include "net/health/findings.h"

#define RESPONSE_BYTES_MAX (8u << 20)
#define FILES_IN_A_CALL 65536u
#define WORK_MS (6u * 3600 * 1000) /* a purge waits for a vacuum */

/* ---- calls ---- */

static int call(struct trash_client *client, struct grpc_sync_call request,
                int (*take)(void *arg, const ProtobufCMessage *response), void *arg)
{
    char url[ADDR_TEXT_MAX];
    int rc =
        take != NULL ? grpc_caller_each(client->caller, &request, take, arg) : grpc_caller_call(client->caller, &request, NULL);

    addr_format(request.to, url);
    if (rc != 0)
        (void)snprintf(client->why, sizeof client->why, "%s: %s", url, request.why[0] != '\0' ? request.why : dfs_err_text(rc));
    return rc;
}

int trash_call(struct trash_client *client, const struct holding *h, const char *path, DfsPb__TrashRequest q,
               const struct version_list *rows, int (*take)(void *arg, const ProtobufCMessage *response), void *arg)
{
    struct grpc_sync_call request = {.to = &h->server->addr,
                                     .path = path,
                                     .request = &q.base,
                                     .silence_ms = WORK_MS,
                                     .response_type = &dfs_pb__trash_response__descriptor,
                                     .message_max = RESPONSE_BYTES_MAX};
    size_t count = rows != NULL ? rows->count : 0;

    q.base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&dfs_pb__trash_request__descriptor);
    q.volume_id = h->volume_id;
    q.versions = (ProtobufCBinaryData){count * VERSION_ENTRY_BYTES, calloc(count + 1, VERSION_ENTRY_BYTES)};
    if (q.versions.data == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < count; i++)
        file_version_encode(&rows->v[i], q.versions.data + i * VERSION_ENTRY_BYTES);
    int rc = call(client, request, take, arg);
    free(q.versions.data);
    return rc;
}

static int take_rows(void *list, const ProtobufCMessage *response)
{
    const DfsPb__TrashResponse *m = (const DfsPb__TrashResponse *)response;

    return file_version_each(bytes_of(m->data.data, m->data.len), version_list_add, list);
}

bool trash_list_versions(struct trash_client *client, struct holdings volume, DfsPb__TrashRequest q,
                         const struct version_list *keys, struct version_list *all)
{
    const char *why = "no online server has a complete replica of it and supports undo";
    int rc = DFS_ENOVOLUME;

    HOLDINGS_EACH(h, volume) {
        if (h->dropped_ns != 0)
            why = "its collection was dropped: name the collection with -collection";
        if (holding_was_dropped_empty(h) && client->o->dry_run)
            why = "it was removed without a live file, and only a run without -dryRun mounts it again";
        if (!h->member)
            continue;
        h->versions.count = 0;
        rc = trash_call(client, h, TRASH_SERVICE "List", q, keys, take_rows, &h->versions);
        why = rc != 0 ? client->why : "there are too many versions for one run";
        version_list_sort(&h->versions);
        for (size_t i = 0; i < h->versions.count && rc == 0; i++)
            rc = version_list_add(all, &h->versions.v[i]);
        if (rc != 0)
            break;
    }
    version_list_sort(all);
    if (rc != 0)
        TRASH_FAIL(client, "cannot list the versions in volume %u: %s", volume.first->volume_id, why);
    return rc == 0;
}

static int add_fids(struct fid_list *f, char *const *texts, size_t count)
{
    if (!ARRAY_RESERVE(f->v, f->cap, f->count + count + 1))
        return DFS_ENOMEM;
    for (size_t i = 0; i < count; i++, f->count++)
        if (fid_parse_spelled(bytes_str(texts[i]), &f->v[f->count]) != 0)
            return DFS_EINVAL;
    return 0;
}

static int take_chunks(void *fids, const ProtobufCMessage *response)
{
    const DfsPb__TrashResponse *m = (const DfsPb__TrashResponse *)response;

    return add_fids(fids, m->chunks, m->n_chunks);
}

int trash_call_version(struct trash_client *client, struct holdings volume, const char *path, DfsPb__TrashRequest q,
                       const struct file_version *file, struct fid_list *chunks)
{
    int rc = DFS_ECORRUPT;

    HOLDINGS_EACH(h, volume) {
        struct version_list own = version_list_of_key(&h->versions, file->key);

        for (size_t i = 0; i < own.count && rc == DFS_ECORRUPT; i++)
            if (own.v[i].kind == file->kind && own.v[i].written_ns == file->written_ns)
                rc = trash_call(client, h, path, q, &(struct version_list){.v = &own.v[i], .count = 1},
                                chunks != NULL ? take_chunks : NULL, chunks);
    }
    return rc;
}

json_t *trash_replica_set(struct trash_client *client, uint32_t volume_id)
{
    char target[64];

    (void)snprintf(target, sizeof target, "/vol/sets?volumeId=%u", volume_id);
    return sync_get_json(client->client, &client->master.addr, target, NULL);
}

/* ---- volumes ---- */

static struct holdings holdings_of(const struct trash_client *client, uint32_t volume_id)
{
    struct holdings of = {NULL, NULL};

    for (size_t i = lower_bound_u32(client->v, sizeof *client->v, (uint32_t)client->count, volume_id);
         i < client->count && client->v[i].volume_id == volume_id; i++)
        of = (struct holdings){of.first != NULL ? of.first : &client->v[i], &client->v[i + 1]};
    return of;
}

static void forget_versions(struct holdings volume)
{
    HOLDINGS_EACH(h, volume) {
        free(h->versions.v);
        h->versions = (struct version_list){0};
    }
}

bool trash_each_chosen(struct trash_client *client, void (*fn)(struct trash_client *client, struct holdings volume))
{
    uint32_t last = 0;

    for (size_t i = 0; i < client->count; i++) {
        if (!client->v[i].chosen || client->v[i].volume_id == last)
            continue;
        last = client->v[i].volume_id;
        fn(client, holdings_of(client, last));
        forget_versions(holdings_of(client, last));
    }
    return last != 0;
}

static int by_fid(const void *a, const void *b)
{
    const struct fid *x = a, *y = b;

    if (x->volume_id != y->volume_id)
        return x->volume_id < y->volume_id ? -1 : 1;
    return x->key != y->key ? (x->key < y->key ? -1 : 1) : (x->cookie > y->cookie) - (x->cookie < y->cookie);
}

/* fn gets a private copy of the holdings, because the calls nest for the chunks of a file in the same volume. */
static int visit(struct trash_client *client, struct holdings volume, const struct version_list *files,
                 void (*fn)(struct trash_client *client, struct holdings volume, const struct version_list *files))
{
    if (volume.first == NULL)
        return DFS_ENOVOLUME;
    dropped_restore_if_empty(client, volume);
    struct holding *own = calloc((size_t)(volume.end - volume.first), sizeof *own), *end = own;
    if (own == NULL)
        return DFS_ENOMEM;
    HOLDINGS_EACH(h, volume) {
        *end = *h;
        end++->versions = (struct version_list){0};
    }
    fn(client, (struct holdings){own, end}, files);
    forget_versions((struct holdings){own, end});
    free(own);
    return 0;
}

void trash_each_volume_of(struct trash_client *client, struct fid_list files,
                          void (*fn)(struct trash_client *client, struct holdings volume, const struct version_list *files))
{
    if (files.count > 0)
        qsort(files.v, files.count, sizeof *files.v, by_fid);
    for (size_t i = 0; i < files.count;) {
        uint32_t id = files.v[i].volume_id;
        struct version_list keys = {0};
        int rc = 0;

        for (; i < files.count && files.v[i].volume_id == id && keys.count < FILES_IN_A_CALL; i++)
            if (rc == 0 && (i == 0 || by_fid(&files.v[i], &files.v[i - 1]) != 0))
                rc = version_list_add(
                    &keys, &(struct file_version){.key = files.v[i].key, .cookie = files.v[i].cookie, .kind = VERSION_DEAD});
        if (rc == 0 && keys.count > 0) /* an empty list would mean all keys */
            rc = visit(client, holdings_of(client, id), &keys, fn);
        if (rc != 0)
            TRASH_FAIL(client, "volume %u: %s", id, rc == DFS_ENOVOLUME ? "no online server has it" : dfs_err_text(rc));
        free(keys.v);
    }
}

struct fid_text trash_fid(struct holdings volume, const struct file_version *file)
{
    struct fid_text words;

    fid_format(&(struct fid){volume.first->volume_id, file->cookie, file->key}, words.text);
    return words;
}

/* ---- finding the servers ---- */

/* Adds a holding of the server that was added last. */
static int add_holding(struct trash_client *client, const char *collection, struct holding h)
{
    if (!ARRAY_RESERVE(client->v, client->cap, client->count + 1))
        return DFS_ENOMEM;
    h.server = client->servers;
    (void)snprintf(h.collection, sizeof h.collection, "%s", collection);
    h.chosen = client->o->collection[0] == '\0' || collection_name_is(bytes_str(client->o->collection), collection);
    client->v[client->count++] = h;
    return 0;
}

static int take_volume(void *a, const ProtobufCMessage *response)
{
    const DfsPb__TrashVolume *v = (const DfsPb__TrashVolume *)response;

    return add_holding(a, v->collection, (struct holding){.volume_id = v->id, .served = v->served, .member = v->member,
                       .is_s3 = v->is_s3, .deletion_time_ns = v->deletion_time_ns, .is_clean = v->is_clean, .quiet_s = v->quiet_s,
                       .dropped_ns = v->dropped_ns, .newest_ns = v->newest_ns, .digest = v->digest, .files = v->files});
}

static int take_legacy(struct trash_client *client, const MasterPb__DataNodeInfo *node)
{
    int rc = 0;

    for (size_t d = 0; d < node->n_disk_infos; d++) {
        const MasterPb__DiskInfo *disk = node->disk_infos[d]->info;

        for (size_t i = 0; disk != NULL && i < disk->n_volume_infos && rc == 0; i++)
            rc = add_holding(client, disk->volume_infos[i]->collection,
                             (struct holding){.volume_id = disk->volume_infos[i]->id, .served = true, .legacy = true});
    }
    return rc;
}

static int query_server(void *arg, const MasterPb__DataNodeInfo *node, bool)
{
    struct trash_client *client = arg;
    DfsPb__TrashRequest q = DFS_PB__TRASH_REQUEST__INIT;
    struct trash_server *s = calloc(1, sizeof *s);
    const char *url = node->address[0] != '\0' ? node->address : node->id;

    if (s == NULL || addr_parse(bytes_str(url), &s->addr) != 0) {
        TRASH_FAIL(client, "cannot query the server '%.100s'", url);
        free(s);
        return 0;
    }
    if (node->grpc_port != 0)
        s->addr.grpc_port = (uint16_t)node->grpc_port;
    addr_format(&s->addr, s->url);
    s->next = client->servers;
    client->servers = s;
    int rc = call(client,
                  (struct grpc_sync_call){.to = &s->addr,
                                          .path = TRASH_SERVICE "Volumes",
                                          .request = &q.base,
                                          .response_type = &dfs_pb__trash_volume__descriptor,
                                          .silence_ms = client->o->timeout_ms},
                  take_volume, client);
    s->has_trash = rc == 0;
    if (rc == DFS_EUNSUPPORTED)
        rc = take_legacy(client, node);
    if (rc != 0)
        TRASH_FAIL(client, "cannot query %s", client->why);
    return 0;
}

static bool is_online(const struct trash_client *client, const char *url)
{
    const struct trash_server *s = client->servers;

    while (s != NULL && strcmp(s->url, url) != 0)
        s = s->next;
    return s != NULL;
}

bool trash_server_is_retired(const struct trash_client *client, const json_t *set, const char *url)
{
    return !is_online(client, url) && json_is_true(json_object_get(json_object_get(set, "Drained"), url));
}

static void report_offline_servers(struct trash_client *client)
{
    json_t *set = trash_replica_set(client, 1), *servers = json_object_get(set, "Drained"), *drained;
    const char *url;

    if (servers == NULL)
        tool_say(client->o, "The master does not report which servers are offline, so only online servers are queried.\n");
    for (size_t i = 0; (url = json_string_value(json_array_get(json_object_get(set, "Removed"), i))) != NULL; i++)
        json_object_del(servers, url);
    json_object_foreach(servers, url, drained) {
        if (trash_server_is_retired(client, set, url))
            tool_say(client->o, "%s was drained and is offline: its disks are left unchanged.\n", url);
        else if (!is_online(client, url))
            TRASH_FAIL(client,
                       "%s is offline: run this again when it is back, or after `dfs volume drain` if it is permanently lost", url);
    }
    json_decref(set);
}

/* A server that has started without its disk does not know what is on it. */
static void report_missing_directories(struct trash_client *client)
{
    json_t *health = sync_get_json(client->client, &client->master.addr, "/cluster/health", NULL);

    if (json_object_get(json_object_get(health, "Kinds"), finding_kind_name(FINDING_DIRECTORY_MISSING)) != NULL)
        TRASH_FAIL(client, "a data directory is missing: run this again when `dfs status` no longer reports that");
    json_decref(health);
}

static int by_volume(const void *a, const void *b)
{
    const struct holding *x = a, *y = b;

    return x->volume_id != y->volume_id ? (x->volume_id < y->volume_id ? -1 : 1) : strcmp(x->server->url, y->server->url);
}

bool trash_client_open(struct trash_client *client, int argc, char **argv, bool needs_all)
{
    if (client->o->is_prefix) {
        client->status = tool_usage(client->tool, "-prefix applies only to an s3:// address");
        return false;
    }
    if (add_fids(&client->named, argv, (size_t)argc) == DFS_EINVAL) {
        (void)snprintf(client->why, sizeof client->why,
                       "'%.100s' is not a file id, nor an address such as s3://BUCKET/KEY or fs://NAME/PATH",
                       argv[client->named.count]);
        client->status = tool_usage(client->tool, client->why);
        return false;
    }
    client->client = tool_client(client->tool, client->o);
    client->status = client->client == NULL;
    if (client->client == NULL)
        return false;
    masters_await_service(client->tool, client->o->server, client->client);
    if (client->named.v == NULL || grpc_caller_new(TLS_GRPC_CLIENT, &client->caller) != 0 ||
        survey_find_master(client->o->server, client->o->status_timeout_ms, false, &client->master) != 0 ||
        survey_each_server(&client->master, client->caller, client->o->timeout_ms, query_server, client) != 0) {
        TRASH_FAIL(client, "no master lists the volume servers (%s): see -master and -security", client->master.why);
        return false;
    }
    if (client->count > 0)
        qsort(client->v, client->count, sizeof *client->v, by_volume);
    if (needs_all) {
        report_offline_servers(client);
        report_missing_directories(client);
    }
    if (client->servers == NULL)
        TRASH_FAIL(client, "no volume server is online");
    client->misses_servers = client->status != 0;
    return client->servers != NULL;
}

int trash_client_close(struct trash_client *client)
{
    grpc_caller_stop(client->caller);
    grpc_caller_free(client->caller);
    sync_client_free(client->client);
    json_decref(client->master.status);
    for (struct trash_server *s = client->servers, *next; s != NULL; s = next) {
        next = s->next;
        free(s);
    }
    free(client->v);
    free(client->named.v);
    return client->status;
}
