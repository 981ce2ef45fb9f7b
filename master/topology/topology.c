/* The tree of servers and the table of volumes. */
#include "master/topology/topology.h"

#include <search.h>
#include <stdlib.h>
#include <string.h>

#include "master/topology/collection_totals.h"
#include "master/topology/volume_layout.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/address_forms.h"
#include "net/sys/log.h"

#define FIRST_BUCKETS 1024u
/* The digest of a replica that differs from its server's report.  Not 0: the sum must also differ if the server lacks the
 * volume. */
#define DIGEST_UNTOLD 1u
#define INLINE_REPLICAS_MAX 3u
#define DISK_ID_MAX 0x3fffu /* as wide as in struct replica */

#define FILE_COUNT_MAX (((uint64_t)1 << 48) - 1) /* of struct replica */

static_assert(sizeof(struct topo_volume) + sizeof(struct replica) <= 120, "with one more byte malloc takes 16 MB more a million");

static uint32_t bucket_of(const struct topology *t, uint32_t volume_id)
{
    return volume_id & (t->bucket_count - 1); /* ids are assigned consecutively */
}

int topology_init(struct topology *t, uint64_t size_limit_bytes)
{
    memset(t, 0, sizeof *t);
    t->size_limit_bytes = size_limit_bytes;
    t->bucket_count = FIRST_BUCKETS;
    t->buckets = calloc(t->bucket_count, sizeof *t->buckets);
    t->layouts = calloc(TOPOLOGY_LAYOUT_BUCKETS, sizeof *t->layouts);
    /* Pages that stay untouched cost nothing. */
    t->node_array = calloc(TOPOLOGY_NODES_MAX + 1 + TOPOLOGY_NODES_AHEAD, sizeof *t->node_array);
    if (t->buckets == NULL || t->layouts == NULL || t->node_array == NULL) {
        topology_release(t);
        return DFS_ENOMEM;
    }
    return 0;
}

static void drop_due(struct topo_volume *v)
{
    if (v->due != NULL)
        LIST_REMOVE(v->due, entry);
    free(v->due);
    v->due = NULL;
}

struct volume_work topo_volume_work(const struct topo_volume *v)
{
    const struct volume_work *w = id_table_find(&v->layout->topology->work, v->id);

    return w != NULL ? *w : (struct volume_work){0};
}

int topo_volume_set_work(struct topo_volume *v, struct volume_work to)
{
    struct id_table *table = &v->layout->topology->work;
    struct volume_work *w;

    if (to.taken_as == NULL && to.vacuum_backoff == NULL && to.last_put_s == 0) {
        if (id_table_find(table, v->id) != NULL)
            id_table_remove(table, v->id);
        return 0;
    }
    w = id_table_get(table, v->id, sizeof *w);
    if (w == NULL)
        return DFS_ENOMEM;
    to.volume_id = v->id;
    *w = to;
    return 0;
}

static void free_volume(struct topo_volume *v)
{
    drop_due(v);
    if (v->replicas != v->inline_replicas)
        free(v->replicas);
    free(topo_volume_work(v).vacuum_backoff);
    (void)topo_volume_set_work(v, (struct volume_work){0});
    free(v);
}

/* The keys of the trees are parts of the nodes. */
static void keep_key(void *)
{
}

void topology_release(struct topology *t)
{
    for (uint32_t i = 0; t->buckets != NULL && i < t->bucket_count; i++) {
        while (t->buckets[i] != NULL) {
            struct topo_volume *v = t->buckets[i];

            t->buckets[i] = v->next;
            free_volume(v);
        }
    }
    for (uint32_t i = 0; t->layouts != NULL && i < TOPOLOGY_LAYOUT_BUCKETS; i++) {
        while (t->layouts[i] != NULL) {
            struct volume_layout *l = t->layouts[i];

            t->layouts[i] = l->next;
            volume_layout_free(l);
        }
    }
    tdestroy(t->urls, keep_key);
    tdestroy(t->uuids, keep_key);
    while (t->nodes != NULL) {
        struct data_node *n = t->nodes;

        t->nodes = n->next;
        data_node_free(n);
    }
    id_table_release(&t->work);
    free(t->buckets);
    free(t->layouts);
    free(t->collections);
    free(t->node_array);
    memset(t, 0, sizeof *t);
}

/* ---- nodes ---- */

static char *find_text(void *const *tree, struct bytes text)
{
    char key[ADDR_TEXT_MAX], **found;

    if (text.n == 0 || text.n >= sizeof key)
        return NULL;
    memcpy(key, text.p, text.n);
    key[text.n] = '\0';
    found = tfind(key, tree, order_by_text);
    return found != NULL ? *found : NULL;
}

struct data_node *topology_node_at(struct topology *t, struct bytes url)
{
    char *found = find_text(&t->urls, url);

    return found != NULL ? CONTAINER_OF(found, struct data_node, url) : NULL;
}

struct data_node *topology_find_node(struct topology *t, struct bytes url)
{
    struct data_node *found = topology_node_at(t, url);

    for (struct data_node *n = t->nodes; found == NULL && n != NULL; n = n->next)
        if (bytes_eq(bytes_str(n->id), url))
            found = n;
    return found;
}

struct bytes topology_resolve_name(struct topology *t, struct bytes name, char buffer[ADDR_TEXT_MAX])
{
    return topology_find_node(t, name) == NULL && address_of_volume_server(name, buffer) ? bytes_str(buffer) : name;
}

int topology_node(struct topology *t, const struct addr *addr, struct data_node **out)
{
    char url[ADDR_TEXT_MAX];
    struct data_node *n;
    int rc;

    addr_format(addr, url);
    n = topology_node_at(t, bytes_str(url));
    if (n == NULL) {
        if (t->node_count >= TOPOLOGY_NODES_MAX)
            return DFS_ENOSPC;
        rc = data_node_new(addr, &n);
        if (rc != 0)
            return rc;
        if (tsearch(n->url, &t->urls, order_by_text) == NULL) {
            data_node_free(n);
            return DFS_ENOMEM;
        }
        n->next = t->nodes;
        if (n->next != NULL)
            n->next->prev = n;
        t->nodes = n;
        t->node_array[t->node_count++] = n;
        n->number = t->node_count;
    }
    *out = n;
    return 0;
}

struct data_node *topology_uuid_owner(struct topology *t, const struct data_node *but, struct bytes uuid)
{
    char *found = find_text(&t->uuids, uuid);
    struct data_node *n = found != NULL ? CONTAINER_OF(found, struct node_uuid, text)->node : NULL;

    return n != but ? n : NULL;
}

void topology_set_uuids(struct topology *t, struct data_node *n, char *const *uuids, size_t count)
{
    size_t cap = count < DATA_NODE_UUIDS_MAX ? count : DATA_NODE_UUIDS_MAX;

    while (n->uuid_count > 0)
        tdelete(n->uuids[--n->uuid_count].text, &t->uuids, order_by_text);
    free(n->uuids);
    n->uuids = cap > 0 ? calloc(cap, sizeof *n->uuids) : NULL;
    for (size_t i = 0; n->uuids != NULL && i < count && n->uuid_count < cap; i++) {
        struct node_uuid *u = &n->uuids[n->uuid_count];
        char **kept;

        if (strlen(uuids[i]) != DATA_NODE_UUID_BYTES)
            continue;
        memcpy(u->text, uuids[i], sizeof u->text);
        u->node = n;
        kept = tsearch(u->text, &t->uuids, order_by_text);
        n->uuid_count += kept != NULL && *kept == u->text;
    }
    for (uint32_t i = 0; i < n->volume_count; i++) {
        const struct replica *r = topo_volume_replica(n->volumes[i], n);

        if (r->disk_id < n->uuid_count)
            n->uuids[r->disk_id].weight_bytes += replica_weight(r);
    }
}

void topology_set_loading(struct topology *t, struct data_node *n, bool loading)
{
    t->nodes_loading = t->nodes_loading - n->loading + loading;
    n->loading = loading;
}

void topology_node_up(struct topology *t, struct data_node *n)
{
    CHECK(!n->up && n->volume_count == 0);
    t->nodes_up++;
    t->nodes_away -= n->away;
    n->up = true;
    n->away = false;
}

static void drop_replica(struct topology *t, struct data_node *n, struct topo_volume *v);
static void note_stale(struct topo_volume *v, const struct data_node *n);

void topology_node_down(struct topology *t, struct data_node *n)
{
    t->nodes_up -= n->up;
    t->nodes_away += n->up;
    n->away |= n->up;
    n->up = false;
    while (n->volume_count > 0) {
        n->volumes[n->volume_count - 1]->layout->offline_volume_id = n->volumes[n->volume_count - 1]->id;
        note_stale(n->volumes[n->volume_count - 1], n);
        drop_replica(t, n, n->volumes[n->volume_count - 1]);
    }
    n->ec_slots = 0;
    n->adopts_shards = false;
    topology_set_uuids(t, n, NULL, 0);
    topology_set_loading(t, n, false);
    n->maintenance = false;
    n->membership = MEMBERSHIP_UNKNOWN;
    n->told_cluster = false; /* rejections stay: the right replica may be offline when n returns */
}

bool topology_first_of_data_center(const struct data_node *n)
{
    for (const struct data_node *o = n->prev; o != NULL; o = o->prev)
        if (o->up && strcmp(o->data_center, n->data_center) == 0)
            return false;
    return true;
}

bool topology_first_of_rack(const struct data_node *n)
{
    for (const struct data_node *o = n->prev; o != NULL; o = o->prev)
        if (o->up && strcmp(o->data_center, n->data_center) == 0 && strcmp(o->rack, n->rack) == 0)
            return false;
    return true;
}

void topology_sums(const struct topology *t, struct topology_sums *out)
{
    topology_sums_on(t, DISK_TYPE_ANY, out);
}

void topology_sums_on(const struct topology *t, uint8_t disk_type, struct topology_sums *out)
{
    memset(out, 0, sizeof *out);
    TOPOLOGY_FOREACH_NODE(n, t) {
        if (!n->up)
            continue;
        out->nodes_up++;
        out->max_volumes += data_node_disks(n, disk_type).max_volumes;
        out->free_slots += data_node_free_slots_on(n, disk_type);
        out->volumes += data_node_disks(n, disk_type).volume_count;
    }
}

/* ---- volumes ---- */

struct topo_volume *topology_find(struct topology *t, uint32_t volume_id)
{
    struct topo_volume *v = t->buckets[bucket_of(t, volume_id)];

    while (v != NULL && v->id != volume_id)
        v = v->next;
    return v;
}

static void grow_table(struct topology *t)
{
    uint32_t old_count = t->bucket_count;
    struct topo_volume **old = t->buckets, **grown = calloc(old_count * 2, sizeof *grown);

    if (grown == NULL)
        return; /* longer chains, nothing worse */
    t->buckets = grown;
    t->bucket_count = old_count * 2;
    for (uint32_t i = 0; i < old_count; i++) {
        while (old[i] != NULL) {
            struct topo_volume *v = old[i];
            uint32_t b = bucket_of(t, v->id);

            old[i] = v->next;
            v->next = grown[b];
            grown[b] = v;
        }
    }
    free(old);
}

static void enter_layout(struct topo_volume *v, struct volume_layout *l)
{
    v->layout = l;
    l->volume_count++;
    if (l->least_volume_id == 0 || v->id < l->least_volume_id)
        l->least_volume_id = v->id;
    if (v->id > l->greatest_volume_id)
        l->greatest_volume_id = v->id;
}

static int add_volume(struct topology *t, const struct volume_report *r, struct volume_layout *l, struct topo_volume **out)
{
    struct topo_volume *v;
    uint32_t b, replicas = replica_placement_copies(l->placement);
    uint8_t inline_count = (uint8_t)(replicas < INLINE_REPLICAS_MAX ? replicas : INLINE_REPLICAS_MAX);

    if (t->volume_count >= TOPOLOGY_VOLUMES_MAX)
        return DFS_ENOSPC;
    v = calloc(1, sizeof *v + inline_count * sizeof *v->replicas);
    if (v == NULL)
        return DFS_ENOMEM;
    if (t->volume_count >= t->bucket_count)
        grow_table(t);
    v->id = r->id;
    v->inline_count = inline_count;
    v->replicas = v->inline_replicas;
    b = bucket_of(t, v->id);
    v->next = t->buckets[b];
    t->buckets[b] = v;
    t->volume_count++;
    if (v->id > t->greatest_id)
        t->greatest_id = v->id;
    enter_layout(v, l);
    *out = v;
    return 0;
}

static void remove_volume(struct topology *t, struct topo_volume *v)
{
    struct topo_volume **at = &t->buckets[bucket_of(t, v->id)];

    CHECK(v->replica_count == 0 && t->volume_count > 0 && v->layout->volume_count > 0);
    while (*at != v) {
        CHECK(*at != NULL);
        at = &(*at)->next;
    }
    *at = v->next;
    t->volume_count--;
    volume_layout_remove(v->layout, v);
    v->layout->volume_count--;
    free_volume(v);
}

struct replica *topo_volume_replica(struct topo_volume *v, const struct data_node *n)
{
    for (uint32_t i = 0; i < v->replica_count; i++)
        if (v->replicas[i].node == n)
            return &v->replicas[i];
    return NULL;
}

uint32_t topo_volume_named(const struct topo_volume *v)
{
    uint32_t replicas = replica_placement_copies(v->layout->placement);

    if (v->by_set)
        return v->inside_count;
    return v->replica_count < replicas ? v->replica_count : replicas;
}

bool topo_volume_names(const struct topo_volume *v, const struct data_node *n)
{
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        if (v->replicas[i].node == n)
            return true;
    return false;
}

bool topo_volume_is_stale(const struct topo_volume *v)
{
    return v->stale != 0 && topo_volume_names(v, v->layout->topology->node_array[v->stale - 1]);
}

uint64_t replica_live_files(const struct replica *r)
{
    return r->file_count - min_u64(r->delete_count, r->file_count);
}

uint64_t topo_volume_size(const struct topo_volume *v)
{
    uint64_t size = 0;

    for (uint32_t i = 0; i < v->replica_count; i++)
        if (v->replicas[i].size_bytes > size)
            size = v->replicas[i].size_bytes;
    return size;
}

uint64_t replica_hole_bytes(const struct replica *r)
{
    return (uint64_t)((unsigned __int128)r->deleted_bytes * r->hole_share / UINT16_MAX);
}

uint64_t replica_disk_bytes(const struct replica *r)
{
    if (r->coded_kib != 0)
        return (uint64_t)r->coded_kib * 1024;
    return r->size_bytes - min_u64(r->size_bytes, replica_hole_bytes(r));
}

uint64_t replica_weight(const struct replica *r)
{
    if (r->coded_kib != 0)
        return replica_disk_bytes(r);
    return r->size_bytes - min_u64(r->size_bytes, r->deleted_bytes);
}

static struct topo_usage usage_of(const struct topology *t, const struct topo_volume *v)
{
    struct topo_usage u = {.volumes = 1,
                           .replicas = v->replica_count,
                           .deleted_files = v->replicas[0].delete_count,
                           .deleted_bytes = v->replicas[0].deleted_bytes};

    for (uint32_t i = 0; i < v->replica_count; i++) {
        const struct replica *r = &v->replicas[i];
        uint64_t live = r->size_bytes > r->deleted_bytes ? r->size_bytes - r->deleted_bytes : 0;

        u.bytes = live > u.bytes ? live : u.bytes;
        u.files = max_u64(u.files, replica_live_files(r));
        u.all_bytes += live;
        u.disk_bytes += replica_disk_bytes(r);
        u.limit_bytes += r->read_only ? live : t->size_limit_bytes;
    }
    return u;
}

/* sign: 1 or -1.  Sums may wrap: what was added can always be taken off again. */
static void add_usage(struct topo_usage *sums, struct topo_usage u, int64_t sign)
{
    uint64_t times = (uint64_t)sign;

    sums->bytes += times * u.bytes;
    sums->all_bytes += times * u.all_bytes;
    sums->disk_bytes += times * u.disk_bytes;
    sums->limit_bytes += times * u.limit_bytes;
    sums->files += times * u.files;
    sums->deleted_files += times * u.deleted_files;
    sums->deleted_bytes += times * u.deleted_bytes;
    sums->volumes += times * u.volumes;
    sums->replicas += times * u.replicas;
}

static void count_usage(const struct topology *t, const struct topo_volume *v, int64_t sign)
{
    struct topo_usage u = usage_of(t, v);

    add_usage(&v->layout->usage, u, sign);
    add_usage(&v->layout->totals->usage, u, sign);
}

struct topo_usage topology_usage(struct topology *t, const char *collection)
{
    return topology_usage_on(t, collection, DISK_TYPE_ANY);
}

struct topo_usage topology_usage_on(struct topology *t, const char *collection, uint8_t disk_type)
{
    struct topo_usage sums = {0};

    for (uint32_t i = 0; i < TOPOLOGY_LAYOUT_BUCKETS; i++)
        for (const struct volume_layout *l = t->layouts[i]; l != NULL; l = l->next)
            if ((collection == NULL || strcmp(l->collection, collection) == 0) &&
                (disk_type == DISK_TYPE_ANY || disk_type == l->disk_type))
                add_usage(&sums, l->usage, 1);
    return sums;
}

static void consult_set(struct topology *t, struct topo_volume *v)
{
    if (t->sets.judge != NULL)
        t->sets.judge(t->sets.arg, v);
    if (!v->by_set)
        return;
    v->stale = 0;
    v->inside_count = 0;
    for (uint32_t i = 0; i < v->replica_count; i++) {
        struct replica r = v->replicas[i];

        if (r.outside)
            continue;
        v->replicas[i] = v->replicas[v->inside_count];
        v->replicas[v->inside_count++] = r;
    }
}

static void tell_sets(struct topology *t, const struct topo_volume *v)
{
    if (t->sets.on_replicas != NULL)
        t->sets.on_replicas(t->sets.arg, v->id);
}

static void tell(struct topology *t, const struct topo_volume *v, struct replica *r, bool added)
{
    if (r->told != added && t->on_location != NULL)
        t->on_location(t->arg, r->node, v->id, added);
    r->told = added;
}

/* A volume may come back under another placement or ttl (reconfigured): it moves to that layout. */
static void move_layout(struct topology *t, struct topo_volume *v, struct volume_layout *l)
{
    volume_layout_remove(v->layout, v);
    v->layout->volume_count--;
    enter_layout(v, l);
    tell_sets(t, v);
}

/* Replicas are reconfigured one after the other; the volume follows when all agree. */
static bool all_agree(const struct topo_volume *v, struct replica_placement rp)
{
    for (uint32_t i = 0; i < (v->by_set ? v->inside_count : v->replica_count); i++)
        if (replica_placement_to_byte(v->replicas[i].placement) != replica_placement_to_byte(rp))
            return false;
    return true;
}

/* Whether the volume's replica set has several members.  *out is then the replication that the log has for it. */
static bool has_logged_replication(const struct topo_volume *v, struct replica_placement *out)
{
    const struct topology_sets *sets = &v->layout->topology->sets;

    return v->by_set && sets->replication != NULL && sets->replication(sets->arg, v, out);
}

/* Whether the volume may have the replication rp.  One replica's files may be damaged, so they do not outweigh the log.  Two
 * replicas do, and so does one whose server has changed it while we watched. */
static bool may_follow(const struct topo_volume *v, struct replica_placement rp)
{
    struct replica_placement logged;

    if (!all_agree(v, rp))
        return false;
    if (!has_logged_replication(v, &logged) || replica_placement_to_byte(logged) == replica_placement_to_byte(rp))
        return true;
    return v->inside_count > 1 || (v->inside_count == 1 && v->replicas[0].was_reconfigured);
}

/* The first report of a volume sets its layout.  Unless the members confirm that, the log decides. */
static void update_replication(struct topology *t, struct topo_volume *v)
{
    struct volume_layout *l = v->layout;
    struct replica_placement logged;

    if (!has_logged_replication(v, &logged) || replica_placement_to_byte(logged) == replica_placement_to_byte(l->placement) ||
        may_follow(v, l->placement))
        return;
    if (volume_layout_get(t, bytes_str(l->collection), logged, l->ttl, l->disk_type, &l) == 0)
        move_layout(t, v, l);
}

/* A volume has the disk type that its listed replicas share, else DISK_TYPE_ANY.  A mixed volume stays mixed while it is
 * under-replicated, so that its repair may use the types that it was placed on.  One replica in a journal directory decides the
 * type, so that such a volume gets no roots. */
static void update_disk_type(struct topology *t, struct topo_volume *v)
{
    struct volume_layout *l = v->layout;
    uint32_t listed = topo_volume_named(v);
    uint8_t type = v->replicas[0].disk_type;

    if (listed == 0 || (l->disk_type == DISK_TYPE_ANY && listed < replica_placement_copies(l->placement)))
        return;
    for (uint32_t i = 1; i < listed; i++)
        if (v->replicas[i].disk_type != type)
            type = DISK_TYPE_ANY;
    for (uint32_t i = 0; i < v->replica_count; i++)
        if (v->replicas[i].disk_type == DISK_TYPE_JOURNAL)
            type = DISK_TYPE_JOURNAL;
    if (type != l->disk_type && volume_layout_get(t, bytes_str(l->collection), l->placement, l->ttl, type, &l) == 0)
        move_layout(t, v, l);
}

/* Adds a replica to the sums of its server (sign 1), or subtracts it (-1). */
static void count_replica(const struct replica *r, int64_t sign)
{
    struct node_disks *share = data_node_share(r->node, r->disk_type);

    r->node->digest += (uint32_t)sign * r->digest;
    r->node->stored_bytes += (uint64_t)sign * replica_disk_bytes(r);
    share->stored_bytes += (uint64_t)sign * replica_disk_bytes(r);
    r->node->weight_bytes += (uint64_t)sign * replica_weight(r);
    share->weight_bytes += (uint64_t)sign * replica_weight(r);
    share->volume_count += (uint64_t)sign;
    if (r->disk_id < r->node->uuid_count)
        r->node->uuids[r->disk_id].weight_bytes += (uint64_t)sign * replica_weight(r);
}

/* Every change of a volume's replicas is bracketed by these two.  The first takes the volume out of all sums ... */
static void begin_change(struct topology *t, struct topo_volume *v)
{
    if (v->replica_count > 0)
        count_usage(t, v, -1);
    for (uint32_t i = 0; i < v->replica_count; i++)
        count_replica(&v->replicas[i], -1);
}

/* ... and the second puts it back and tells clients, or frees it when no replica is left. */
static void end_change(struct topology *t, struct topo_volume *v)
{
    if (v->replica_count == 0) {
        remove_volume(t, v);
        return;
    }
    update_replication(t, v);
    update_disk_type(t, v);
    for (uint32_t i = topo_volume_named(v); i < v->replica_count; i++)
        tell(t, v, &v->replicas[i], false);
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        tell(t, v, &v->replicas[i], true);
    count_usage(t, v, 1);
    for (uint32_t i = 0; i < v->replica_count; i++)
        count_replica(&v->replicas[i], 1);
    if (v->due != NULL) {
        LIST_REMOVE(v->due, entry);
        LIST_INSERT_HEAD(&v->replicas[0].node->dues, v->due, entry);
    }
    volume_layout_update(t, v);
}

static uint64_t most_files(const struct topo_volume *v)
{
    uint64_t files = 0;

    for (uint32_t i = 0; i < v->replica_count; i++)
        if (v->replicas[i].file_count > files)
            files = v->replicas[i].file_count;
    return files;
}

static int add_replica(struct topo_volume *v, struct data_node *n, struct replica **out)
{
    int rc;

    if (v->replica_count >= v->inline_count) {
        struct replica *grown = malloc((v->replica_count + 1) * sizeof *grown);

        if (grown == NULL)
            return DFS_ENOMEM;
        memcpy(grown, v->replicas, v->replica_count * sizeof *grown);
        if (v->replicas != v->inline_replicas)
            free(v->replicas);
        v->replicas = grown;
    }
    rc = data_node_add_volume(n, v);
    if (rc != 0)
        return rc;
    *out = &v->replicas[v->replica_count++];
    memset(*out, 0, sizeof **out);
    (*out)->node = n;
    return 0;
}

/* Replicas of one volume only grow, except that a vacuum raises their compaction revision. */
static bool is_ahead(const struct replica *a, const struct replica *b)
{
    if (b->outdated)
        return false;
    if (a->compact_revision != b->compact_revision)
        return (int16_t)(uint16_t)(a->compact_revision - b->compact_revision) > 0;
    return a->size_bytes > b->size_bytes;
}

/* n goes down, and a surplus replica takes its place.  If that one is older, writes to it would be hidden once n is back. */
static void note_stale(struct topo_volume *v, const struct data_node *n)
{
    if (v->replica_count > topo_volume_named(v) && topo_volume_names(v, n) &&
        is_ahead(topo_volume_replica(v, n), &v->replicas[v->replica_count - 1]))
        v->stale = v->replicas[v->replica_count - 1].node->number;
}

/* The replica at `one` is surplus.  It replaces a listed replica if it is ahead of that one. */
static void rank(struct topo_volume *v, uint32_t one)
{
    struct replica newer = v->replicas[one];
    uint32_t at = 0;

    for (uint32_t i = 1; i < topo_volume_named(v); i++)
        if (is_ahead(&v->replicas[at], &v->replicas[i]))
            at = i;
    if (!is_ahead(&newer, &v->replicas[at]))
        return;
    v->replicas[one] = v->replicas[at];
    v->replicas[at] = newer;
    if (v->stale == v->replicas[one].node->number)
        v->stale = 0;
}

/* After each report: the first one of a server that has just opened the volume has no numbers. */
static void name_replicas(struct topo_volume *v, const struct data_node *n, bool new)
{
    uint32_t at = (uint32_t)(topo_volume_replica(v, n) - v->replicas);

    if (at >= topo_volume_named(v))
        rank(v, at);
    if (new && v->replica_count > topo_volume_named(v))
        log_warning("volume %u has %u replicas, but its replication asks for %u: the one at %s is not used while the others are up",
                    v->id, v->replica_count, topo_volume_named(v), v->replicas[v->replica_count - 1].node->url);
}

/* Counts what arrived: what a report shows beyond what any replica had before.  Every replica reports the same ids, so the first to
 * do so counts. */
static void count_arrivals(struct topo_volume *v, uint64_t size_before, uint64_t files_before)
{
    uint64_t size = topo_volume_size(v), files = most_files(v);
    struct volume_room none = {0};

    if (size > size_before && files > files_before)
        volume_room_arrived(v->due != NULL ? &v->due->room : &none, &v->layout->sizes, files - files_before, size - size_before);
}

/* ---- whether it is a replica ---- */

static bool same_files(const struct volume_layout *a, const struct volume_layout *b)
{
    return strcmp(a->collection, b->collection) == 0 && ttl_to_u32(a->ttl) == ttl_to_u32(b->ttl);
}

static int reject_replica(struct topology *t, struct data_node *n, const struct volume_report *r)
{
    char text[REJECTED_REPLICA_TEXT_MAX];

    if (!n->was_rejected) {
        n->was_rejected = true;
        n->next_rejected = t->rejected;
        t->rejected = n;
    }
    if (rejected_replicas_add(&n->rejected, r->id, r->collection, r->placement, r->ttl, n->heartbeat_seq)) {
        rejected_replica_text(rejected_replicas_find(&n->rejected, r->id), text);
        log_error("volume server %s: %s", n->url, text);
    }
    return DFS_EEXIST;
}

/* The listed replicas and the replication setting are decided when a replica is reported.  A change of one replica may change
 * the outcome for another, whose server has nothing new to report, so that server is asked for a full list. */
static void ask_again(struct topo_volume *v)
{
    bool moves = v->replica_count > 0 && !all_agree(v, v->layout->placement) && may_follow(v, v->replicas[0].placement);

    if (moves)
        v->replicas[0].node->wants_list = true;
    for (uint32_t i = topo_volume_named(v); i < v->replica_count && !v->by_set; i++)
        for (uint32_t k = 0; k < topo_volume_named(v); k++)
            v->replicas[i].node->wants_list |= is_ahead(&v->replicas[i], &v->replicas[k]);
}

static void drop_replica(struct topology *t, struct data_node *n, struct topo_volume *v)
{
    struct replica *rep = topo_volume_replica(v, n);

    CHECK(rep != NULL);
    begin_change(t, v);
    volume_layout_unindex(rep);
    tell(t, v, rep, false);
    *rep = v->replicas[--v->replica_count];
    data_node_remove_volume(n, v);
    consult_set(t, v);
    tell_sets(t, v);
    ask_again(v);
    end_change(t, v);
}

static bool member_has_it(const struct topo_volume *v)
{
    for (uint32_t i = 0; i < v->replica_count; i++)
        if (v->replicas[i].node->membership == MEMBERSHIP_MEMBER)
            return true;
    return false;
}

/* Rejects the replicas of servers that do not belong to the cluster.  True: those were all. */
static bool reject_outsiders(struct topology *t, uint32_t id, bool non_members_only)
{
    struct topo_volume *v = topology_find(t, id);

    for (uint32_t i = v->replica_count; i-- > 0;) {
        struct data_node *n = v->replicas[i].node;
        struct volume_report r = {.id = id, .collection = bytes_str(v->layout->collection), .placement = v->replicas[i].placement,
                                  .ttl = v->layout->ttl};
        bool last = v->replica_count == 1;

        if (n->membership == MEMBERSHIP_MEMBER || (non_members_only && n->membership != MEMBERSHIP_PENDING))
            continue;
        reject_replica(t, n, &r);
        drop_replica(t, n, v);
        if (last)
            return true;
    }
    return false;
}

/* Another member of the cluster whose replica was rejected with the same collection and ttl as r; or NULL. */
static struct data_node *find_second_witness(struct topology *t, const struct data_node *n, const struct volume_report *r)
{
    for (struct data_node *o = t->rejected; o != NULL; o = o->next_rejected) {
        const struct rejected_replica *c = rejected_replicas_find(&o->rejected, r->id);

        if (o != n && o->membership == MEMBERSHIP_MEMBER && c != NULL && bytes_eq(bytes_str(c->collection), r->collection) &&
            ttl_to_u32(c->ttl) == ttl_to_u32(r->ttl))
            return o;
    }
    return NULL;
}

/* The ttl of the replica that was reported first may be damaged, so two others outvote it.  True: it was rejected. */
static bool outvote_ttl(struct topology *t, struct topo_volume *v, const struct data_node *n, const struct volume_report *r)
{
    const struct volume_layout *l = v->layout;
    struct data_node *first = v->replicas[0].node;
    struct volume_report outvoted = {.id = v->id, .collection = r->collection, .placement = l->placement, .ttl = l->ttl};

    if (!v->by_set || v->replica_count != 1 || n->membership != MEMBERSHIP_MEMBER ||
        !bytes_eq(bytes_str(l->collection), r->collection))
        return false;
    struct data_node *witness = find_second_witness(t, n, r);

    if (witness == NULL)
        return false;
    rejected_replicas_remove(&witness->rejected, r->id);
    witness->wants_list = true;
    reject_replica(t, first, &outvoted);
    drop_replica(t, first, v);
    return true;
}

/* Whether n's volume, of layout l, is a replica of what others have under its number; 0 or DFS_EEXIST. */
static int judge_replica(struct topology *t, struct data_node *n, const struct volume_report *r, const struct volume_layout *l)
{
    struct topo_volume *v = topology_find(t, r->id);
    const struct replica *own = v != NULL ? topo_volume_replica(v, n) : NULL;

    if (v == NULL) /* the other one's server may be offline */
        return rejected_replicas_find(&n->rejected, r->id) != NULL ? reject_replica(t, n, r) : 0;
    if (own != NULL && v->replica_count == 1)
        return 0; /* it alone says what the volume is */
    if ((own != NULL || (v->by_set && n->membership != MEMBERSHIP_PENDING)) && same_files(v->layout, l))
        return 0; /* at most its replication was reconfigured, and the others will follow */
    if (own == NULL && v->layout == l) {
        if (v->replica_count < replica_placement_copies(l->placement))
            return 0;
        /* A surplus replica: a volume that is being moved, or another cluster's volume with the same id. */
        if (r->late && rejected_replicas_find(&n->rejected, r->id) == NULL)
            return 0; /* it was created after its server registered */
        if (n->membership == MEMBERSHIP_MEMBER)
            reject_outsiders(t, r->id, true);
        return n->membership == MEMBERSHIP_PENDING ? reject_replica(t, n, r) : 0;
    }
    if (own != NULL)
        drop_replica(t, n, v);
    else if (outvote_ttl(t, v, n, r))
        return 0;
    /* Members of the cluster are believed before others, also when the others came first. */
    if (n->membership == MEMBERSHIP_MEMBER && !member_has_it(v) && reject_outsiders(t, r->id, false))
        return 0;
    return reject_replica(t, n, r);
}

/* A new replica has the current size of its source.  It is not ahead just because it is larger than the source's last report. */
static void outdate_numbers(struct topo_volume *v)
{
    for (uint32_t i = 0; i < topo_volume_named(v); i++)
        v->replicas[i].outdated = v->replicas[i].node->wants_list = true;
}

/* The deleted data of journals is punched out within seconds, also by servers that report no holes.  The share is rounded up, so
 * that it stays the same when it is computed from replica_hole_bytes(). */
static uint16_t hole_share_of(const struct volume_report *r, enum collection_role role)
{
    if (role == COLLECTION_JOURNAL_DATA)
        return UINT16_MAX;
    if (r->deleted_bytes == 0)
        return 0;
    unsigned __int128 scaled = (unsigned __int128)min_u64(r->hole_bytes, r->deleted_bytes) * UINT16_MAX;

    return (uint16_t)((scaled + r->deleted_bytes - 1) / r->deleted_bytes);
}

static void note_report(const struct data_node *n, struct replica *rep, const struct volume_report *r)
{
    rep->outdated = false;
    rep->size_bytes = r->size_bytes;
    rep->file_count = min_u64(r->file_count, FILE_COUNT_MAX) & FILE_COUNT_MAX;
    rep->delete_count = (uint32_t)min_u64(r->delete_count, UINT32_MAX);
    rep->coded_kib = (uint32_t)min_u64(r->coded_bytes / 1024 + (r->coded_bytes % 1024 != 0), UINT32_MAX);
    rep->deleted_bytes = r->deleted_bytes;
    rep->read_only = r->read_only;
    rep->can_delete = r->can_delete;
    rep->placement = r->placement;
    rep->compact_revision = (uint16_t)r->compact_revision;
    rep->modified_s = r->modified_s > 0 ? (uint32_t)min_u64((uint64_t)r->modified_s, UINT32_MAX) : 0;
    rep->disk_id = min_u64(r->disk_id, DISK_ID_MAX) & DISK_ID_MAX;
    rep->disk_type = r->disk_type;
    rep->located = !r->fresh;
    rep->digest = r->digest != 0 ? r->digest : DIGEST_UNTOLD;
    rep->seen_seq = r->fresh ? n->heartbeat_seq + 1 : n->heartbeat_seq;
}

/* Only a cluster with several disk types can have cold volumes.  Without this record, which is also the case if memory is short,
 * the newest modification time of the replicas stands for the last put. */
static void note_last_put(const struct topology *t, struct topo_volume *v, const struct volume_report *r)
{
    if (t->disk_types.last == DISK_TYPE_HDD)
        return;
    struct volume_work work = topo_volume_work(v);
    uint32_t time_s = (uint32_t)min_u64(r->last_put_s, r->modified_s > 0 ? (uint64_t)r->modified_s : 0);

    if (work.last_put_s == time_s)
        return;
    work.last_put_s = time_s;
    (void)topo_volume_set_work(v, work);
}

int topology_report(struct topology *t, struct data_node *n, const struct volume_report *r)
{
    struct topo_volume *v;
    char collection[COLLECTION_NAME_MAX + 1];
    struct volume_report named = *r;
    struct volume_layout *l;
    struct replica *rep;
    uint64_t size, files;
    bool new;
    int rc;

    CHECK(n->up); /* or nothing would ever take the replica away */
    if (collection_name_text(r->collection, collection) != 0 || r->id == 0)
        return DFS_EINVAL;
    named.collection = bytes_str(collection);
    r = &named;
    v = topology_find(t, r->id); /* a replica on another disk type is a replica all the same */
    rc = volume_layout_get(t, r->collection, r->placement, r->ttl, v != NULL ? v->layout->disk_type : r->disk_type, &l);
    if (rc == 0)
        rc = judge_replica(t, n, r, l);
    if (rc != 0)
        return rc;
    rejected_replicas_remove(&n->rejected, r->id);
    v = topology_find(t, r->id);
    if (v == NULL) /* judge_replica() may have rejected the volume whose disk type l has */
        rc = volume_layout_get(t, r->collection, r->placement, r->ttl, r->disk_type, &l);
    if (v == NULL && rc == 0)
        rc = add_volume(t, r, l, &v);
    if (rc != 0)
        return rc;
    rep = topo_volume_replica(v, n);
    new = rep == NULL;
    if (!new && r->fresh)
        return 0; /* its server's own report came first, and is more accurate */
    begin_change(t, v);
    if (new)
        rc = add_replica(v, n, &rep);
    if (rc == 0) {
        size = topo_volume_size(v);
        files = most_files(v);
        if (!rep->located || rep->disk_id != r->disk_id || v->replica_count > topo_volume_named(v))
            tell_sets(t, v);
        rep->came_late |= new && r->late;
        if (new && r->late && !v->by_set && v->replica_count > topo_volume_named(v))
            outdate_numbers(v);
        rep->was_reconfigured |= !new && replica_placement_to_byte(rep->placement) != replica_placement_to_byte(r->placement);
        note_report(n, rep, r);
        rep->hole_share = hole_share_of(r, topology_collection_role(t, collection));
        consult_set(t, v);
        if (!v->by_set)
            name_replicas(v, n, new);
        if (v->layout != l && may_follow(v, r->placement))
            move_layout(t, v, l);
        if (topo_volume_names(v, n))
            note_last_put(t, v, r);
        v->version = r->version;
        v->layout->used_s = max_u64(v->layout->used_s, rep->modified_s);
        count_arrivals(v, size, files);
        if (!new && most_files(v) > files)
            v->layout->unwritten_ids -= min_u64(v->layout->unwritten_ids, most_files(v) - files);
    }
    ask_again(v);
    end_change(t, v);
    return rc;
}

void topology_forget(struct topology *t, struct data_node *n, uint32_t volume_id)
{
    struct topo_volume *v = topology_find(t, volume_id);

    rejected_replicas_remove(&n->rejected, volume_id);
    if (v == NULL || topo_volume_replica(v, n) == NULL)
        return;
    if (v->stale == n->number)
        v->stale = 0;
    if (t->nodes_away == 0)
        v->layout->offline_volume_id = 0;
    drop_replica(t, n, v);
    /* It was removed, not just offline, so servers that were rejected because of it may use its id now. */
    for (struct data_node *o = t->rejected; o != NULL && topology_find(t, volume_id) == NULL; o = o->next_rejected)
        rejected_replicas_remove(&o->rejected, volume_id);
}

void topology_full_heartbeat_done(struct topology *t, struct data_node *n)
{
    for (uint32_t i = n->volume_count; i-- > 0;) {
        struct topo_volume *v = n->volumes[i];
        const struct replica *rep = topo_volume_replica(v, n);

        if (rep != NULL && rep->seen_seq < n->heartbeat_seq)
            topology_forget(t, n, v->id);
    }
    rejected_replicas_forget_before(&n->rejected, n->heartbeat_seq);
}

void topology_decay(struct data_node *n)
{
    for (struct volume_due *d = LIST_FIRST(&n->dues), *next; d != NULL; d = next) {
        next = LIST_NEXT(d, entry);
        if (!volume_room_decay(&d->room))
            drop_due(d->volume);
    }
}

bool replica_is_as_reported(const struct replica *r)
{
    return r->digest != DIGEST_UNTOLD;
}

void topology_amend(struct topology *t, struct topo_volume *v, const struct replica *to)
{
    struct replica *rep = topo_volume_replica(v, to->node);

    CHECK(rep != NULL && rep != to && rep->disk_entry == to->disk_entry);
    begin_change(t, v);
    *rep = *to;
    rep->digest = DIGEST_UNTOLD;
    end_change(t, v);
}

void topology_refresh(struct topology *t, struct topo_volume *v)
{
    volume_layout_update(t, v);
}

void topology_relist(struct topology *t, struct topo_volume *v)
{
    begin_change(t, v);
    consult_set(t, v);
    ask_again(v);
    end_change(t, v);
}

uint32_t topology_least_in_bucket(const struct topology *t, uint32_t volume_id)
{
    uint32_t least = 0;

    for (const struct topo_volume *v = t->buckets[bucket_of(t, volume_id)]; v != NULL; v = v->next)
        if (v->id >= volume_id && (least == 0 || v->id < least))
            least = v->id;
    return least;
}

bool topology_scan(struct topology *t, uint32_t *cursor, void (*fn)(struct topo_volume *v, void *arg), void *arg)
{
    if (*cursor >= t->bucket_count)
        return false;
    /* The table only doubles, so a volume only ever moves to a later bucket. */
    for (uint32_t end = *cursor + FIRST_BUCKETS; *cursor < end; ++*cursor)
        for (struct topo_volume *v = t->buckets[*cursor]; v != NULL; v = v->next)
            fn(v, arg);
    return true;
}
