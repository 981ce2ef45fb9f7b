/* See attics.h. */
#include "cli/undo/trash_client.h"

#include <stdio.h>
#include <stdlib.h>

#include "needle/collection.h"
#include "needle/err.h"
#include "net/health/findings.h"
#include "net/pb/master.pb-c.h"

#define ANSWERED 1
#define TOPOLOGY_BYTES_MAX (1u << 30)
#define ANSWER_BYTES_MAX (8u << 20)
#define FILES_IN_A_CALL 65536u
#define WORK_MS (6u * 3600 * 1000) /* a purge waits for a vacuum */

/* ---- calls ---- */

static int call(struct trash_client *a, struct grpc_sync_call ask, int (*take)(void *arg, const ProtobufCMessage *answer),
                void *arg)
{
    char url[ADDR_TEXT_MAX];
    int rc = take != NULL ? grpc_caller_each(a->caller, &ask, take, arg) : grpc_caller_call(a->caller, &ask, NULL);

    addr_format(ask.to, url);
    if (rc != 0)
        (void)snprintf(a->why, sizeof a->why, "%s: %s", url, ask.why[0] != '\0' ? ask.why : dfs_err_text(rc));
    return rc;
}

int trash_call(struct trash_client *a, const struct holding *h, const char *path, DfsPb__AtticRequest q,
               const struct version_list *rows, int (*take)(void *arg, const ProtobufCMessage *answer), void *arg)
{
    struct grpc_sync_call ask = {.to = &h->server->addr,
                                 .path = path,
                                 .request = &q.base,
                                 .silence_ms = WORK_MS,
                                 .response_type = &dfs_pb__attic_answer__descriptor,
                                 .message_max = ANSWER_BYTES_MAX};
    size_t count = rows != NULL ? rows->count : 0;

    q.base = (ProtobufCMessage)PROTOBUF_C_MESSAGE_INIT(&dfs_pb__attic_request__descriptor);
    q.volume_id = h->volume_id;
    q.rows = (ProtobufCBinaryData){count * VERSION_ENTRY_BYTES, calloc(count + 1, VERSION_ENTRY_BYTES)};
    if (q.rows.data == NULL)
        return DFS_ENOMEM;
    for (size_t i = 0; i < count; i++)
        file_version_encode(&rows->v[i], q.rows.data + i * VERSION_ENTRY_BYTES);
    int rc = call(a, ask, take, arg);
    free(q.rows.data);
    return rc;
}

static int take_rows(void *list, const ProtobufCMessage *answer)
{
    const DfsPb__AtticAnswer *m = (const DfsPb__AtticAnswer *)answer;

    return file_version_each(bytes_of(m->data.data, m->data.len), version_list_add, list);
}

bool trash_list_versions(struct trash_client *a, struct holdings volume, DfsPb__AtticRequest q, const struct version_list *keys,
                         struct version_list *all)
{
    const char *why = "no server that is up has a whole copy of it and knows of undo";
    int rc = DFS_ENOVOLUME;

    HOLDINGS_EACH(h, volume) {
        if (h->dropped_ns != 0)
            why = "its collection was dropped: name that with -collection";
        if (!h->member)
            continue;
        h->versions.count = 0;
        rc = trash_call(a, h, ATTIC_SERVICE "List", q, keys, take_rows, &h->versions);
        why = rc != 0 ? a->why : "there are too many versions for one run";
        version_list_sort(&h->versions);
        for (size_t i = 0; i < h->versions.count && rc == 0; i++)
            rc = version_list_add(all, &h->versions.v[i]);
        if (rc != 0)
            break;
    }
    version_list_sort(all);
    if (rc != 0)
        TRASH_FAIL(a, "cannot look into volume %u: %s", volume.first->volume_id, why);
    return rc == 0;
}

static int add_fids(struct fids *f, char *const *texts, size_t count)
{
    struct fid *more = realloc(f->v, (f->count + count + 1) * sizeof *more);

    if (more == NULL)
        return DFS_ENOMEM;
    f->v = more;
    for (size_t i = 0; i < count; i++, f->count++)
        if (fid_parse_spelled(bytes_str(texts[i]), &f->v[f->count]) != 0)
            return DFS_EINVAL;
    return 0;
}

static int take_chunks(void *fids, const ProtobufCMessage *answer)
{
    const DfsPb__AtticAnswer *m = (const DfsPb__AtticAnswer *)answer;

    return add_fids(fids, m->chunks, m->n_chunks);
}

int trash_call_version(struct trash_client *a, struct holdings volume, const char *path, DfsPb__AtticRequest q,
                       const struct file_version *p, struct fids *chunks)
{
    int rc = DFS_ECORRUPT;

    HOLDINGS_EACH(h, volume) {
        struct version_list own = version_list_of_key(&h->versions, p->key);

        for (size_t i = 0; i < own.count && rc == DFS_ECORRUPT; i++)
            if (own.v[i].kind == VERSION_DEAD && own.v[i].written_ns == p->written_ns)
                rc = trash_call(a, h, path, q, &(struct version_list){.v = &own.v[i], .count = 1},
                                chunks != NULL ? take_chunks : NULL, chunks);
    }
    return rc;
}

static json_t *get_of_master(struct trash_client *a, const char *target)
{
    struct addr master = a->master;
    struct sync_answer answer;

    master.role = ADDR_OF_MASTER;
    if (addr_look_up(&master) != 0 ||
        sync_call(a->client, &(struct sync_request){.addr = &master, .method = HTTP_GET, .target = target}, &answer) != 0)
        return NULL;
    json_t *document = answer.status == 200 ? json_loadb(answer.body, answer.body_n, 0, NULL) : NULL;
    sync_answer_release(&answer);
    return document;
}

json_t *trash_replica_set(struct trash_client *a, uint32_t volume_id)
{
    char target[64];

    (void)snprintf(target, sizeof target, "/vol/sets?volumeId=%u", volume_id);
    return get_of_master(a, target);
}

/* ---- volumes ---- */

static struct holdings holdings_of(const struct trash_client *a, uint32_t volume_id)
{
    struct holdings of = {NULL, NULL};

    for (size_t i = 0; i < a->count && a->v[i].volume_id <= volume_id; i++)
        if (a->v[i].volume_id == volume_id)
            of = (struct holdings){of.first != NULL ? of.first : &a->v[i], &a->v[i + 1]};
    return of;
}

static void forget_versions(struct holdings volume)
{
    HOLDINGS_EACH(h, volume) {
        free(h->versions.v);
        h->versions = (struct version_list){0};
    }
}

bool trash_each_chosen(struct trash_client *a, void (*fn)(struct trash_client *a, struct holdings volume))
{
    uint32_t last = 0;

    for (size_t i = 0; i < a->count; i++) {
        if (!a->v[i].chosen || a->v[i].volume_id == last)
            continue;
        last = a->v[i].volume_id;
        fn(a, holdings_of(a, last));
        forget_versions(holdings_of(a, last));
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

/* fn gets holdings of its own: it may have been called for the chunks of a file in the same volume. */
static int visit(struct trash_client *a, struct holdings volume, const struct version_list *files,
                 void (*fn)(struct trash_client *a, struct holdings volume, const struct version_list *files))
{
    if (volume.first == NULL)
        return DFS_ENOVOLUME;
    struct holding *own = calloc((size_t)(volume.end - volume.first), sizeof *own), *end = own;
    if (own == NULL)
        return DFS_ENOMEM;
    HOLDINGS_EACH(h, volume) {
        *end = *h;
        end++->versions = (struct version_list){0};
    }
    fn(a, (struct holdings){own, end}, files);
    forget_versions((struct holdings){own, end});
    free(own);
    return 0;
}

void trash_each_volume_of(struct trash_client *a, struct fids files,
                          void (*fn)(struct trash_client *a, struct holdings volume, const struct version_list *files))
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
        if (rc == 0 && keys.count > 0) /* no keys would mean all */
            rc = visit(a, holdings_of(a, id), &keys, fn);
        if (rc != 0)
            TRASH_FAIL(a, "volume %u: %s", id, rc == DFS_ENOVOLUME ? "no server that is up has it" : dfs_err_text(rc));
        free(keys.v);
    }
}

struct fid_text trash_fid(struct holdings volume, const struct file_version *p)
{
    struct fid_text words;

    fid_format(&(struct fid){volume.first->volume_id, p->cookie, p->key}, words.text);
    return words;
}

/* ---- finding them ---- */

/* It is the last server's. */
static int add_holding(struct trash_client *a, const char *collection, struct holding h)
{
    if (a->count == a->cap) {
        struct holding *more = realloc(a->v, (2 * a->cap + 1) * sizeof *more);

        if (more == NULL)
            return DFS_ENOMEM;
        a->v = more;
        a->cap = 2 * a->cap + 1;
    }
    h.server = a->servers;
    h.chosen = a->o->collection[0] == '\0' || collection_name_is(bytes_str(a->o->collection), collection);
    a->v[a->count++] = h;
    return 0;
}

static int take_volume(void *a, const ProtobufCMessage *answer)
{
    const DfsPb__AtticVolume *v = (const DfsPb__AtticVolume *)answer;

    return add_holding(a, v->collection, (struct holding){.volume_id = v->id, .served = v->served, .member = v->member,
                       .dropped_ns = v->dropped_ns, .newest_ns = v->newest_ns, .digest = v->digest, .files = v->files});
}

static int take_legacy(struct trash_client *a, const MasterPb__DataNodeInfo *node)
{
    int rc = 0;

    for (size_t d = 0; d < node->n_disk_infos; d++) {
        const MasterPb__DiskInfo *disk = node->disk_infos[d]->info;

        for (size_t i = 0; disk != NULL && i < disk->n_volume_infos && rc == 0; i++)
            rc = add_holding(a, disk->volume_infos[i]->collection,
                             (struct holding){.volume_id = disk->volume_infos[i]->id, .served = true, .legacy = true});
    }
    return rc;
}

static void ask_server(struct trash_client *a, const MasterPb__DataNodeInfo *node)
{
    DfsPb__AtticRequest q = DFS_PB__ATTIC_REQUEST__INIT;
    struct trash_server *s = calloc(1, sizeof *s);
    const char *url = node->address[0] != '\0' ? node->address : node->id;

    if (s == NULL || addr_parse(bytes_str(url), &s->addr) != 0) {
        TRASH_FAIL(a, "cannot ask the server '%.100s'", url);
        free(s);
        return;
    }
    if (node->grpc_port != 0)
        s->addr.grpc_port = (uint16_t)node->grpc_port;
    addr_format(&s->addr, s->url);
    s->next = a->servers;
    a->servers = s;
    int rc = call(a,
                  (struct grpc_sync_call){.to = &s->addr,
                                          .path = ATTIC_SERVICE "Volumes",
                                          .request = &q.base,
                                          .response_type = &dfs_pb__attic_volume__descriptor,
                                          .silence_ms = a->o->timeout_ms},
                  take_volume, a);
    if (rc == DFS_EUNSUPPORTED)
        rc = take_legacy(a, node);
    if (rc != 0)
        TRASH_FAIL(a, "cannot ask %s", a->why);
}

static int take_topology(void *a, const ProtobufCMessage *answer)
{
    const MasterPb__TopologyInfo *t = ((const MasterPb__VolumeListResponse *)answer)->topology_info;

    for (size_t c = 0; t != NULL && c < t->n_data_center_infos; c++)
        for (size_t r = 0; r < t->data_center_infos[c]->n_rack_infos; r++) {
            const MasterPb__RackInfo *rack = t->data_center_infos[c]->rack_infos[r];

            for (size_t n = 0; n < rack->n_data_node_infos; n++)
                ask_server(a, rack->data_node_infos[n]);
        }
    return 0;
}

static int ask_master(struct bytes entry, void *arg)
{
    MasterPb__VolumeListRequest q = MASTER_PB__VOLUME_LIST_REQUEST__INIT;
    struct trash_client *a = arg;
    struct grpc_sync_call ask = {.to = &a->master,
                                 .path = "/master_pb.Seaweed/VolumeList",
                                 .request = &q.base,
                                 .response_type = &master_pb__volume_list_response__descriptor,
                                 .silence_ms = a->o->timeout_ms,
                                 .message_max = TOPOLOGY_BYTES_MAX};

    return addr_parse(entry, &a->master) == 0 && (call(a, ask, take_topology, a) == 0 || a->servers != NULL) ? ANSWERED : 0;
}

static bool is_up(const struct trash_client *a, const char *url)
{
    const struct trash_server *s = a->servers;

    while (s != NULL && strcmp(s->url, url) != 0)
        s = s->next;
    return s != NULL;
}

bool trash_server_is_retired(const struct trash_client *a, const json_t *set, const char *url)
{
    return !is_up(a, url) && json_is_true(json_object_get(json_object_get(set, "Drained"), url));
}

static void report_offline_servers(struct trash_client *a)
{
    json_t *set = trash_replica_set(a, 1), *servers = json_object_get(set, "Drained"), *drained;
    const char *url;

    if (servers == NULL)
        printf("The master does not say which servers are away: only those that are up are asked.\n");
    json_object_foreach(servers, url, drained) {
        if (trash_server_is_retired(a, set, url))
            printf("%s was drained and is not up: its disks stay as they are.\n", url);
        else if (!is_up(a, url))
            TRASH_FAIL(a, "%s is away: run this again when it is back, or after `dfs volume drain` if it is gone for good", url);
    }
    json_decref(set);
}

/* A server that has started without its disk knows nothing of what is on it. */
static void report_missing_directories(struct trash_client *a)
{
    json_t *health = get_of_master(a, "/cluster/health");

    if (json_object_get(json_object_get(health, "Kinds"), finding_kind_name(FINDING_DIRECTORY_MISSING)) != NULL)
        TRASH_FAIL(a, "a data folder is missing: run this again when `dfs status` no longer says so");
    json_decref(health);
}

static int by_volume(const void *a, const void *b)
{
    const struct holding *x = a, *y = b;

    return x->volume_id != y->volume_id ? (x->volume_id < y->volume_id ? -1 : 1) : strcmp(x->server->url, y->server->url);
}

bool trash_client_open(struct trash_client *a, int argc, char **argv, bool needs_all)
{
    if (add_fids(&a->named, argv, (size_t)argc) == DFS_EINVAL) {
        (void)snprintf(a->why, sizeof a->why, "'%.100s' is no file id", argv[a->named.count]);
        a->status = tool_usage(a->tool, a->why);
        return false;
    }
    a->client = tool_client(a->tool, a->o);
    a->status = a->client == NULL;
    if (a->client == NULL)
        return false;
    if (a->named.v == NULL || grpc_caller_new(TLS_GRPC_CLIENT, &a->caller) != 0 ||
        addr_list_each(bytes_str(a->o->server), ask_master, a) != ANSWERED) {
        TRASH_FAIL(a, "no master lists the volume servers (%s): see -master and -security", a->why);
        return false;
    }
    if (a->count > 0)
        qsort(a->v, a->count, sizeof *a->v, by_volume);
    if (needs_all) {
        report_offline_servers(a);
        report_missing_directories(a);
    }
    if (a->servers == NULL)
        TRASH_FAIL(a, "no volume server is up");
    return a->servers != NULL;
}

int trash_client_close(struct trash_client *a)
{
    grpc_caller_stop(a->caller);
    grpc_caller_free(a->caller);
    if (a->client != NULL)
        sync_client_free(a->client);
    for (struct trash_server *s = a->servers, *next; s != NULL; s = next) {
        next = s->next;
        free(s);
    }
    free(a->v);
    free(a->named.v);
    return a->status;
}
