/* Serves an assign: the request with which a client gets a file id, and the volume server to upload that file to.
 *
 * A file id consists of a volume id, a key and a random cookie.  The volume comes from a *layout*, which is the list of all volumes
 * that have the same collection, replication, TTL and disk type.  Creating volumes for a layout is called *growth*.  The
 * *sequencer* hands out the keys.  The *primary* of a write is the server that the client sends it to, and which forwards it to the
 * other replicas.  A *gateway* is a daemon that stores the data of S3, file systems or virtual disks in volumes.  It may spread one
 * stream of writes over several volumes, a *stripe*, and can ask the master for a *plan* of that stripe.
 *
 *   1. assign_layout() finds the layout from the request's parameters and the collection's policy.
 *   2. attempt() checks the quota, and takes the keys from the sequencer.
 *   3. attempt() picks a volume with room: on the preferred server, else in the client's data center, else anywhere. A nearly full
 *      volume is taken only if growth cannot help.
 *   4. grow_ahead() starts a growth in the background if the layout will soon need one.
 *   5. pick_replica() names the server that the client writes to. That server becomes the primary of the write.
 *
 * Most assigns pass all steps in one call, from memory.  An assign that lacks keys, a volume or servers joins assigner.waiting, and
 * `needs` says what it waits for.  A growth or the sequencer then calls back, or assign_retry() polls, and try_again() repeats the
 * steps.  assign_sweep() fails an assign that has waited for ASSIGN_WAIT_MS.
 *
 * Everything runs on the master's loop without locks, and an assign succeeds only on the leader.  No single assign is recorded.
 * Even so, no key is repeated after a crash, because the sequencer hands out only keys below a high-water mark that the Raft log
 * has committed, and the next leader starts at that mark.  DESIGN.md explains how volumes are picked and created. */
#include "master/assign/assign.h"

#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "master/assign/cold_assign.h"
#include "master/assign/default_disk_type.h"
#include "master/assign/empty_volumes.h"
#include "master/assign/spread.h"
#include "master/lookup/collections.h"
#include "master/lookup/lookup.h"
#include "master/policy/default_replication.h"
#include "master/policy/derived.h"
#include "master/policy/policy.h"
#include "master/raft/fsm_origin.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/label.h"
#include "net/ack_watch.h"
#include "net/auth/gate.h"
#include "net/cookie.h"
#include "net/health/quota_error.h"
#include "net/http/http_util.h"
#include "net/keyring.h"
#include "net/site.h"
#include "net/sys/log.h"
#include "net/sys/rand.h"

#define ONE_PRIMARY_MS 15000u /* how long all masters name the same primary after connections were lost */
#define HEAVY_ID_BYTES 4096u /* a gateway that announces this many bytes for each id counts as a heavy writer */
#define FRESH_SURVEY_NODES_MAX 32u /* up to this many servers, awaits_more_disks() surveys the disks anew */

/* Records the HTTP status and the reason of a failed assign, and returns rc. */
static int refuse(struct assign *a, int rc, int http_status, const char *fmt, ...) __attribute__((format(printf, 4, 5)));
static int refuse(struct assign *a, int rc, int http_status, const char *fmt, ...)
{
    va_list ap;

    va_start(ap, fmt);
    vsnprintf(a->reason, sizeof a->reason, fmt, ap);
    va_end(ap);
    a->http_status = http_status;
    return rc;
}

static int refuse_to_serve(struct assign *a)
{
    if (a->assigner->self->draining)
        return refuse(a, DFS_ECANCELLED, 503, "the master is stopping");
    return refuse(a, DFS_ESTALE, 503, "this master is no longer the leader");
}

/* Returns whether the assign may create volumes only in a layout that already has a writable one.  The rule applies to uploads that
 * come without a file id or a token, so that they cannot create new layouts.  A cluster that never had a volume is exempt, so that
 * the first upload to a new cluster succeeds. */
static bool needs_writable(const struct assign *a)
{
    return a->needs_writable && sequencer_max_volume_id(a->assigner->sequencer) != 0;
}

static int refuse_without_writable(struct assign *a)
{
    return refuse(a, DFS_ENOVOLUME, 406,
                  "no writable volume matches, and an upload without an id or a token creates none: get an id from /dir/assign");
}

/* Validates the collection's name, and copies it to `text`.  A new collection needs a plain name (letters, digits, '_', '-' and
 * '.'), or a derived one of the form BASE@NAME.  An existing collection may have any name, because it may come from SeaweedFS. */
static int settle_collection(struct assign *a, char text[COLLECTION_NAME_MAX + 1])
{
    int rc = collection_name_text(a->collection, text);

    if (!name_is_safe(a->collection) && (rc != 0 || !derived_takes_assigns(a->assigner->topology, text)))
        rc = collection_find(a->assigner->lookups, a->collection, text);
    if (rc == 0 || rc == DFS_EUNAVAILABLE)
        return 0;
    if (rc == DFS_EAGAIN)
        return refuse(a, DFS_ENOTFOUND, 503, "collection '%.100s' is not known yet: " LOOKUP_STARTING, text);
    return refuse(a, DFS_EINVAL, 400, "invalid collection name '%.*s': use letters, digits, '_', '-' and '.'",
                  BYTES_SHOWN(a->collection, 100));
}

/* ---- the disk type ---- */

static int refuse_disk_type(struct assign *a, struct bytes disk)
{
    char name[DISK_TYPE_NAME_MAX + 1];

    disk_type_name(disk, name);
    if (disk_type_is_journal(name))
        return refuse(a, DFS_EINVAL, 406, "disk type '%s' is reserved for the records of journals", name);
    if (lookup_starting(a->assigner->lookups))
        return refuse(a, DFS_ENOTFOUND, 503, "disk type '%s' is not known yet: " LOOKUP_STARTING, name);
    return refuse(a, DFS_EINVAL, 406, "no volume server has a disk of type '%s'", name);
}

int assign_layout(struct assign *a, struct volume_layout **out)
{
    char collection[COLLECTION_NAME_MAX + 1];
    struct assigner *assigner = a->assigner;
    struct replica_placement rp = assigner->self->default_placement;
    struct ttl ttl;
    uint8_t disk_type;
    int rc;

    rc = settle_collection(a, collection);
    if (rc != 0)
        return rc;
    if (a->replication.n != 0 && replica_placement_parse(a->replication, &rp) != 0)
        return refuse(a, DFS_EINVAL, 406, "unexpected replication type: %.*s", BYTES_SHOWN(a->replication, 40));
    if (replica_placement_copies(rp) > GROWTH_REPLICAS_MAX)
        return refuse(a, DFS_EINVAL, 406, "replication asks for %u replicas: the maximum is %d", replica_placement_copies(rp),
                      GROWTH_REPLICAS_MAX);
    if (ttl_parse(a->ttl, &ttl) != 0)
        return refuse(a, DFS_EINVAL, 406, "invalid ttl '%.*s': use 1..255 with a unit m, h, d, w, M or y", BYTES_SHOWN(a->ttl, 40));
    enum collection_role role = topology_collection_role(assigner->topology, collection);
    if (role != COLLECTION_USER && a->is_keyless)
        return refuse(a, DFS_EINVAL, 401, "collection '%.100s': " GATE_GATEWAYS_NEED_KEY, collection);
    if (role != COLLECTION_USER && a->is_upload && keyring_enforced())
        return refuse(a, DFS_EINVAL, 406, "collection '%.100s' " COLLECTION_OF_GATEWAYS " and takes no uploads", collection);
    a->filter.role = role;
    if (role != COLLECTION_USER && !ttl_is_none(ttl))
        return refuse(a, DFS_EINVAL, 406, "collection '%.100s' " COLLECTION_OF_GATEWAYS " and cannot have a TTL", collection);
    const struct collection_policy *policy = policy_find(assigner->policies, collection);
    struct bytes disk = policy_sets(policy, POLICY_DISK) ? bytes_str(disk_type_shown(policy->disk)) : a->disk;
    if (policy_sets(policy, POLICY_REPLICATION))
        rp = policy->replication;
    if (policy_shortens(assigner->topology, policy, ttl))
        ttl = policy->ttl;
    if (policy_sets(policy, POLICY_DISK) && cluster_is_restored(raft_cluster_fsm(assigner->raft)) &&
        !disk_types_find(&assigner->topology->disk_types, disk, &disk_type))
        disk = BYTES_NONE; /* use the default: this cluster was restored from a backup, and lacks the policy's disk type */
    if (disk.n == 0)
        disk_type = default_disk_type(a, collection, rp, ttl);
    else if (role == COLLECTION_JOURNAL_LOG && bytes_eq(disk, BYTES_LIT(DISK_TYPE_JOURNAL_NAME)))
        disk_type = DISK_TYPE_JOURNAL;
    else if (!disk_types_find(&assigner->topology->disk_types, disk, &disk_type))
        return refuse_disk_type(a, disk);
    if (needs_writable(a) && volume_layout_find(assigner->topology, bytes_str(collection), rp, ttl, disk_type) == NULL)
        return refuse_without_writable(a);
    rc = volume_layout_get(assigner->topology, bytes_str(collection), rp, ttl, disk_type, out);
    if (rc == 0 && disk.n != 0 && !a->grows && policy_sets(policy, POLICY_COLD_DISK)) {
        disk_type = cold_assign_type(assigner, policy, *out, &a->filter);
        rc = volume_layout_get(assigner->topology, bytes_str(collection), rp, ttl, disk_type, out);
    }
    /* Note that a client has named this disk type, so that repair keeps the layout's volumes on disks of that type. */
    if (rc == 0 && disk.n != 0 && disk_type != DISK_TYPE_JOURNAL)
        (*out)->type_requested = true;
    if (rc == 0 && !policy_sets(policy, POLICY_REPLICATION) &&
        replica_placement_to_byte(rp) != replica_placement_to_byte(assigner->self->default_placement))
        (*out)->replication_requested = true;
    if (rc == DFS_ENOSPC)
        return refuse(a, rc, 503, "more than %u collections have been requested", TOPOLOGY_LAYOUTS_MAX);
    return rc == 0 ? 0 : refuse(a, rc, 500, "%s", dfs_err_text(rc));
}

/* Whether a server that is up has this name in the text field at offset `field` of its struct data_node.  If not, `known` lists the
 * names that exist, for the error message. */
static bool location_known(const struct topology *t, struct bytes name, size_t field, char known[SITE_LIST_MAX])
{
    known[0] = '\0';
    for (const struct data_node *d = t->nodes; d != NULL; d = d->next) {
        const char *have = (const char *)d + field;

        if (!d->up)
            continue;
        if (bytes_eq(bytes_str(have), name) || (field == offsetof(struct data_node, url) && bytes_eq(bytes_str(d->id), name)))
            return true;
        site_list_add(known, have);
    }
    return false;
}

/* Rejects an assign whose filter names a data center, rack or server that is not known. */
static int check_locations(struct assign *a)
{
    static const struct {
        const char *what;
        size_t in_filter, in_node;
    } places[] = {
        {"data center", offsetof(struct placement_filter, data_center), offsetof(struct data_node, data_center)},
        {"rack", offsetof(struct placement_filter, rack), offsetof(struct data_node, rack)},
        {"volume server", offsetof(struct placement_filter, data_node), offsetof(struct data_node, url)},
    };
    char known[SITE_LIST_MAX];

    for (size_t i = 0; i < ARRAY_LEN(places); i++) {
        const struct bytes *name = (const struct bytes *)((const char *)&a->filter + places[i].in_filter);

        if (name->n != 0 && !location_known(a->assigner->topology, *name, places[i].in_node, known))
            return refuse(a, DFS_ENOTFOUND, 400, "%s '%.*s' is not known; known: %s", places[i].what,
                          BYTES_SHOWN(*name, 60), known[0] != '\0' ? known : "none (no server is up)");
    }
    return 0;
}

/* ---- waiting ---- */

static void link_waiting(struct assign *a)
{
    struct assigner *assigner = a->assigner;

    LIST_INSERT_HEAD(&assigner->waiting, a, link);
    assigner->waiting_count++;
    a->layout->users++;
}

static void unlink_waiting(struct assign *a)
{
    struct assigner *assigner = a->assigner;

    LIST_REMOVE(a, link);
    CHECK(assigner->waiting_count > 0 && a->layout->users > 0);
    assigner->waiting_count--;
    a->layout->users--;
}

static int attempt(struct assign *a);

/* Finds the layout of a waiting assign again.  The policy may have changed meanwhile, or servers may have joined or left so that
 * another disk type is the default. */
static void update_layout(struct assign *a)
{
    struct volume_layout *l = a->layout;

    if (assign_layout(a, &l) != 0 || l == a->layout)
        return;
    a->layout->users--;
    l->users++;
    a->layout = l;
    a->rounds = 0;
}

/* Repeats a waiting assign, and calls its done() unless it must wait longer.  The assign takes new keys if a volume server has
 * meanwhile reported a key at least as high as its first one, because its keys may then be in use. */
static void try_again(struct assign *a)
{
    int rc;

    update_layout(a);
    if (a->keyed && sequencer_key_overtaken(a->assigner->sequencer, a->fid.key))
        a->keyed = false;
    rc = attempt(a);
    if (rc == DFS_EAGAIN)
        return;
    unlink_waiting(a);
    a->done(a, rc);
}

static void on_grown(struct job_waiter *w, int, const char *)
{
    struct assign *a = CONTAINER_OF(w, struct assign, growth_wait);

    try_again(a);
}

static void on_keys(struct sequencer_waiter *w, int rc)
{
    struct assign *a = CONTAINER_OF(w, struct assign, key_wait);

    if (rc == 0) {
        try_again(a);
        return;
    }
    unlink_waiting(a);
    refuse(a, rc, 503, "no file ids: %s", rc == DFS_ECANCELLED ? "the master is stopping"
                                                                : sequencer_trouble(a->assigner->sequencer));
    a->done(a, rc);
}

/* ---- one attempt ---- */

/* Returns whether growth should wait because the layout may have volumes that no server has reported yet.  A volume created now
 * would be surplus.  Growth waits for a server that is still opening volumes which may be of this collection, but only for
 * MASTER_LOADING_MS after that server came up.  It also waits while the master has just started, and while the default replication
 * is about to change. */
static bool volumes_may_come(const struct assigner *assigner, const struct volume_layout *l)
{
    uint64_t now_ms = loop_now_ms(assigner->loop);

    for (const struct data_node *n = assigner->topology->nodes; n != NULL && assigner->topology->nodes_loading > 0; n = n->next)
        if (n->up && now_ms < n->up_ms + MASTER_LOADING_MS && data_node_may_name(n, l->collection))
            return true;
    return lookup_starting(assigner->lookups) || default_replication_is_imminent(assigner->policies);
}

/* Whether a server has just joined whose host name is still being resolved.  That server may have the room that others lack. */
static bool room_may_come(const struct assigner *assigner)
{
    uint64_t now_ms = loop_now_ms(assigner->loop);

    for (const struct data_node *n = assigner->topology->nodes; n != NULL; n = n->next)
        if (n->up && !n->reachable && n->looking_up && now_ms < n->up_ms + MASTER_WARM_UP_MS)
            return true;
    return false;
}

/* Records what the assign waits for, and returns DFS_EAGAIN for attempt() to pass on. */
static int wait_for(struct assign *a, enum assign_need needs)
{
    CHECK((a->growth_wait.in != NULL) == (needs == ASSIGN_NEEDS_VOLUMES || needs == ASSIGN_NEEDS_ROOM));
    a->needs = needs;
    return DFS_EAGAIN;
}

/* Handles an assign that found no writable volume: starts or joins a growth, or waits for what blocks one.  The assign fails if
 * growth is impossible, or if three growths left it without a volume. */
static int wait_for_growth(struct assign *a)
{
    struct growth_request r = {.layout = a->layout, .filter = a->filter, .count = a->growth_count,
                               .preallocate_bytes = a->preallocate_bytes};
    char reason[ASSIGN_REASON_MAX - 64];
    const char *trouble = volume_growth_trouble(a->layout);
    int rc;

    a->assigner->self->counts[COUNT_PICK_FAILED]++;
    default_replication_update(a->assigner->policies);
    if (volumes_may_come(a->assigner, a->layout))
        return wait_for(a, ASSIGN_NEEDS_SERVERS);
    if (a->rounds > 0 && volume_growth_made(a->layout) == 0 && trouble[0] != '\0')
        return refuse(a, DFS_ENOSPC, 503, "no writable volumes: %s", trouble);
    if (needs_writable(a) && !volume_growth_active(a->layout))
        return refuse_without_writable(a);
    if (++a->rounds > 3)
        return refuse(
            a, DFS_ENOSPC, 503,
            "no writable volumes, although some were just created: they became full or read-only at once; see /vol/status");
    a->growth_wait.fn = on_grown;
    rc = volume_growth_start(a->assigner->grower, &r, &a->growth_wait, reason, sizeof reason);
    if (rc == DFS_EBUSY || (rc == DFS_ENOSPC && room_may_come(a->assigner))) {
        a->rounds--;
        return wait_for(a, rc == DFS_EBUSY ? ASSIGN_NEEDS_DELETION : ASSIGN_NEEDS_SERVERS);
    }
    if (rc == DFS_ENOSPC && empty_volumes_request_slot(a->assigner->empty_volumes)) {
        a->rounds--;
        return wait_for(a, ASSIGN_NEEDS_SLOT);
    }
    if (rc != 0)
        return refuse(a, rc, rc == DFS_ENOSPC ? 406 : 500, "%s", reason);
    return wait_for(a, ASSIGN_NEEDS_VOLUMES);
}

static int wait_for_keys(struct assign *a)
{
    a->key_wait.fn = on_keys;
    sequencer_wait(a->assigner->sequencer, &a->key_wait);
    return wait_for(a, ASSIGN_NEEDS_KEYS);
}

/* Surveys the disks again, which weighs them by their room for the layout's writes (spread.h).  With is_in_demand, this also
 * updates the number of writable volumes that the layout should have. */
static void survey(struct assign *a, bool is_in_demand, uint64_t now_ms)
{
    struct volume_layout *l = a->layout;

    spread_survey(l, now_ms);
    if (is_in_demand)
        l->spread = volume_growth_spread(a->assigner->grower, l);
    l->spread_until_ms = now_ms + ASSIGN_AHEAD_MS + a->assigner->topology->node_count; /* larger clusters survey less often */
}

/* Returns whether the assign stands for a heavy load of writes.  A request for a stripe's plan always does.  In a user's
 * collection, the load is heavy if the layout is busy.  A gateway takes hundreds of ids at once however little it writes, so its
 * layout always seems busy.  For a gateway, the bytes that it announces for each id decide instead. */
static bool is_heavy(const struct assign *a, uint64_t now_ms)
{
    if (a->wants_plan)
        return true;
    if (a->filter.role == COLLECTION_USER)
        return volume_layout_busy(a->layout, now_ms);
    return a->expected_bytes >= HEAVY_ID_BYTES;
}

/* Whether to create a volume so that more disks share the writes.  May narrow *where to the place that needs one. */
static bool wants_more_disks(struct assign *a, uint64_t now_ms, struct placement_filter *where)
{
    struct volume_layout *l = a->layout;
    bool is_busy = a->wants_plan || volume_layout_busy(l, now_ms);
    bool has_slow_server = a->assigner->topology->nodes_slow > 0;
    bool has_choice = l->open.count > replica_placement_copies(l->placement) || spread_may_strand_room(l);
    bool is_due = now_ms >= l->spread_until_ms && (is_busy || has_slow_server || has_choice);

    if (is_due)
        survey(a, is_busy || has_slow_server, now_ms);
    if (!placement_filter_empty(&a->filter))
        return false;
    bool has_too_few = is_busy && l->writable_count < l->spread;
    bool has_only_slow_volumes = has_slow_server && l->survey.servers == 0;
    enum spread_load load = SPREAD_IDLE;

    if (!has_too_few && (has_only_slow_volumes || (is_busy && l->spread != 0)))
        load = is_heavy(a, now_ms) ? SPREAD_HEAVY : SPREAD_LIGHT;
    return (is_due && spread_wants_volume(a->assigner->grower, l, load, where)) || has_too_few;
}

/* Returns whether the assign should avoid volumes on slow servers.  It should if it takes several ids, because the client will then
 * write to that volume for a long time. */
static bool must_avoid_slow_server(const struct assign *a)
{
    return a->count > 1 && a->assigner->topology->nodes_slow > 0;
}

/* Starts a growth if a new volume would widen a stream's stripe (net/stripe.h), or be on faster servers.  Returns whether the
 * assign now waits for that growth. */
static bool awaits_more_disks(struct assign *a)
{
    struct growth_request r = {.layout = a->layout, .filter = a->filter, .can_wait = true};
    uint64_t now_ms = loop_now_ms(a->assigner->loop);
    char reason[ASSIGN_REASON_MAX];

    if (a->assigner->topology->node_count <= FRESH_SURVEY_NODES_MAX)
        a->layout->spread_until_ms = 0;
    if (!wants_more_disks(a, now_ms, &r.filter) || now_ms >= a->begin_ms + ASSIGN_PLAN_MS)
        return false;
    if (!volume_growth_hopeful(a->layout, &r.filter, now_ms) || volumes_may_come(a->assigner, a->layout))
        return false;
    a->growth_wait.fn = on_grown;
    return volume_growth_start(a->assigner->grower, &r, &a->growth_wait, reason, sizeof reason) == 0;
}

/* Starts a growth before the last volume is full, or so that more disks share the writes.  This assign does not wait for it. */
static void grow_ahead(struct assign *a)
{
    struct growth_request r = {.layout = a->layout, .filter = a->filter};
    enum layout_need need = LAYOUT_NEEDS_PERHAPS;
    uint64_t now_ms = loop_now_ms(a->assigner->loop);
    char reason[ASSIGN_REASON_MAX];

    if (volume_growth_active(a->layout) || !volume_growth_hopeful(a->layout, &a->filter, now_ms) ||
        (a->layout->growth_tried_ms != 0 && now_ms < a->layout->growth_tried_ms + ASSIGN_AHEAD_MS))
        return;
    /* Call volume_layout_need() only if all writable volumes will soon be full, because it may examine many volumes. */
    if (volume_layout_crowded(a->layout, &a->filter))
        need = volume_layout_need(a->layout, &a->filter);
    else if (!wants_more_disks(a, now_ms, &r.filter) || !volume_growth_hopeful(a->layout, &r.filter, now_ms))
        return;
    a->layout->growth_tried_ms = now_ms;
    r.can_wait = need == LAYOUT_NEEDS_PERHAPS;
    if (need != LAYOUT_NEEDS_NONE && !volumes_may_come(a->assigner, a->layout))
        volume_growth_start(a->assigner->grower, &r, NULL, reason, sizeof reason);
}

/* Starts or joins a growth when no volume that matches f has room, if that is likely to help.  Returns whether the assign now
 * waits.  Otherwise the caller may fall back on a nearly full volume. */
static bool hold_back(struct assign *a, const struct placement_filter *f, enum layout_need need)
{
    struct growth_request r = {.layout = a->layout, .filter = *f, .count = a->growth_count,
                               .preallocate_bytes = a->preallocate_bytes};
    char reason[ASSIGN_REASON_MAX];

    if (a->held_rounds >= ASSIGN_HELD_ROUNDS || !volume_growth_hopeful(a->layout, f, loop_now_ms(a->assigner->loop)))
        return false;
    if (need == LAYOUT_NEEDS_NONE || volumes_may_come(a->assigner, a->layout))
        return false;
    r.can_wait = need == LAYOUT_NEEDS_PERHAPS;
    a->growth_wait.fn = on_grown;
    if (volume_growth_start(a->assigner->grower, &r, &a->growth_wait, reason, sizeof reason) != 0)
        return false;
    a->held_rounds++;
    return true;
}

/* Returns a volume that matches f and has room for all the ids, or NULL. */
static struct topo_volume *pick_roomy(struct assign *a, const struct placement_filter *f, uint64_t count)
{
    uint64_t now_ms = loop_now_ms(a->assigner->loop);

    if (a->stripe.count > 0)
        return volume_layout_pick_for_stripe(a->layout, f, &a->stripe, count, a->expected_bytes, now_ms);
    return volume_layout_pick_roomy(a->layout, f, count, a->expected_bytes, now_ms);
}

static bool has_name(const struct data_node *n, struct bytes name)
{
    return bytes_eq(name, bytes_str(n->url)) || bytes_eq(name, bytes_str(n->addr.host));
}

/* Returns the server with that address, or a random one on that host, or NULL. */
static struct data_node *find_node(struct topology *t, struct bytes name)
{
    uint32_t seen = 0;

    if (name.n == 0)
        return NULL;
    struct data_node *found = topology_node_at(t, name);
    if (found != NULL)
        return found;
    TOPOLOGY_FOREACH_NODE (n, t)
        if (n->up && has_name(n, name) && rand_below(++seen) == 0)
            found = n;
    return found;
}

/* Returns a volume with room on the server that the client prefers, or NULL to let attempt() choose among all servers.  Unlike a
 * filter, a preference does not influence growth: where volumes are created stays the master's decision. */
static struct topo_volume *pick_preferred(struct assign *a, uint64_t count)
{
    const struct data_node *n = find_node(a->assigner->topology, a->preferred_node);
    struct placement_filter f = a->filter;

    if (n == NULL || f.data_node.n != 0)
        return NULL;
    if (!a->is_upload && spread_is_small(a->layout, n))
        return NULL;
    f.data_node = bytes_str(n->url);

    struct topo_volume *v = pick_roomy(a, &f, count);
    bool has_quicker = v != NULL && volume_layout_is_slow(v) && a->layout->survey.servers > 0;

    return has_quicker ? NULL : v;
}

static void plan_stripe(struct assign *a)
{
    bool stays = a->preferred_node.n != 0;
    struct data_node *own = find_node(a->assigner->topology, stays ? a->preferred_node : a->stream_node);

    a->plan = spread_plan_stripe(a->layout, own, stays, loop_now_ms(a->assigner->loop));
}

/* Whether the assign should prefer its client's data center, which requires servers both there and elsewhere. */
static bool has_near_servers(const struct assign *a)
{
    bool has_near = false, has_far = false;

    if (a->near_data_center.n == 0 || !placement_filter_empty(&a->filter))
        return false;
    for (const struct data_node *n = a->assigner->topology->nodes; n != NULL && !(has_near && has_far); n = n->next) {
        bool is_near = bytes_eq(a->near_data_center, bytes_str(n->data_center));

        has_near |= n->up && is_near;
        has_far |= n->up && !is_near;
    }
    return has_near && has_far;
}

/* Starts a growth in the client's data center, where no volume has room.  Returns whether the assign now waits.  An assign waits
 * for this only once, and then takes any volume. */
static bool awaits_near_volume(struct assign *a, const struct placement_filter *near)
{
    struct volume_layout *l = a->layout;

    if (a->held_rounds > 0 || a->rounds > 0 || a->needs_writable ||
        !volume_growth_can_place(a->assigner->grower, l->placement, l->disk_type, near))
        return false;
    return hold_back(a, near, volume_layout_reaches(l, near) ? volume_layout_need(l, near) : LAYOUT_NEEDS_SOON);
}

/* Returns whether the assign should get a volume on a full disk.  Such a disk keeps some free space, its *reserve*, which a gateway
 * may ask to use for a journal or a file system.  A new volume on a disk with space is better, so the result is true only if growth
 * was tried or is impossible. */
static bool needs_reserve(struct assign *a)
{
    struct volume_layout *l = a->layout;

    return a->uses_reserve && (volume_layout_holds_journals(l) || volume_layout_role(l) == COLLECTION_FS) &&
           (a->rounds > 0 || !volume_growth_can_place(a->assigner->grower, l->placement, l->disk_type, &a->filter));
}

/* Narrows `targets`, the indexes of the replicas that could be the primary, to those whose servers match the filter.  Keeps all if
 * none matches.  Returns the new number of targets. */
static uint32_t keep_matching(const struct assign *a, const struct placement_filter *f, uint32_t *targets, uint32_t count)
{
    uint32_t matching = 0;

    for (uint32_t i = 0; i < count; i++)
        if (placement_filter_match(f, a->volume->replicas[targets[i]].node))
            targets[matching++] = targets[i];
    return matching > 0 ? matching : count;
}

/* Narrows `targets` to the replicas whose servers are not slow.  Keeps all if every server is slow.  Returns the new number. */
static uint32_t keep_quick(const struct assign *a, uint32_t *targets, uint32_t count)
{
    uint32_t quick = 0;

    for (uint32_t i = 0; i < count; i++)
        if (!a->volume->replicas[targets[i]].node->is_slow)
            targets[quick++] = targets[i];
    return quick > 0 ? quick : count;
}

uint32_t assign_primaries(const struct assign *a, uint32_t out[LAYOUT_TARGETS_MAX])
{
    const struct placement_filter near = {.data_center = a->near_data_center};
    uint32_t count = volume_layout_write_targets(a->volume, out);

    count = keep_matching(a, &a->filter, out, count);
    for (uint32_t i = 0; a->preferred_node.n != 0 && i < count; i++) {
        if (has_name(a->volume->replicas[out[i]].node, a->preferred_node)) {
            out[0] = out[i];
            return 1;
        }
    }
    if (placement_filter_empty(&a->filter))
        count = keep_matching(a, &near, out, count);
    return keep_quick(a, out, count);
}

/* Narrows `targets` to the replicas whose servers have not yet been the primary in the current round, in which each server is the
 * primary once.  If all have been, a new round begins and all are kept.  Returns the new number of targets. */
static uint32_t keep_due(const struct assign *a, uint32_t *targets, uint32_t count)
{
    uint32_t due = 0;

    for (uint32_t i = 0; i < count; i++)
        if (!a->volume->replicas[targets[i]].node->was_primary)
            targets[due++] = targets[i];
    if (due > 0)
        return due;
    for (uint32_t i = 0; i < count; i++)
        a->volume->replicas[targets[i]].node->was_primary = false;
    return count;
}

/* Returns whether all masters should name the same replica of a volume as the primary.  They do for a short time after the network
 * has dropped all connections, as a restarted firewall does.  A client then waits for one timeout at each server to which it has a
 * dead connection.  If it is always sent to the same server, its retry already uses a new connection.  ONE_PRIMARY_MS covers a few
 * such timeouts. */
static bool names_one_primary(const struct assign *a)
{
    uint64_t lost_ms = ack_watch_wide_loss_ms();

    return lost_ms != 0 && loop_now_ms(a->assigner->loop) < lost_ms + ONE_PRIMARY_MS;
}

static uint32_t first_by_url(const struct assign *a, const uint32_t *targets, uint32_t count)
{
    uint32_t first = targets[0];

    for (uint32_t i = 1; i < count; i++)
        if (strcmp(a->volume->replicas[targets[i]].node->url, a->volume->replicas[first].node->url) < 0)
            first = targets[i];
    return first;
}

/* Picks the next primary among the targets.  The role rotates among the servers, because a primary has the extra work of sending
 * each byte to all other replicas.  Each round has a random order, or periodic clients would always get the same server. */
static uint32_t next_primary(const struct assign *a, uint32_t *targets, uint32_t count)
{
    uint32_t picked = targets[rand_below(keep_due(a, targets, count))];

    a->volume->replicas[picked].node->was_primary = true;
    return picked;
}

/* Picks the primary for a small write.  A busy layout divides time into short *turns*, and a volume keeps one primary for a whole
 * turn, so that its small writes share messages and flushes (write_turn.h).  Returns the target that is the primary in the current
 * turn, and chooses one if there is none yet. */
static uint32_t primary_of_turn(const struct assign *a, uint32_t *targets, uint32_t count)
{
    const struct replica *replicas = a->volume->replicas;
    uint64_t turn = a->layout->turn.number;

    for (uint32_t i = 0; i < count; i++)
        if (replicas[targets[i]].disk_entry->write_turn.primary_in == turn)
            return targets[i];
    uint32_t picked = next_primary(a, targets, count);

    replicas[picked].disk_entry->write_turn.primary_in = turn;
    return picked;
}

/* Returns the index of the replica whose server the client should write to. */
static uint32_t pick_replica(const struct assign *a)
{
    uint32_t targets[LAYOUT_TARGETS_MAX], count = assign_primaries(a, targets);

    if (count == 0)
        return 0;
    if (count == 1)
        return targets[0];
    if (names_one_primary(a))
        return first_by_url(a, targets, count);
    return a->volume == a->layout->together ? primary_of_turn(a, targets, count) : next_primary(a, targets, count);
}

static int check_quota(struct assign *a)
{
    const struct collection_policy *policy = policy_find(a->assigner->policies, a->layout->collection);

    static_assert(sizeof a->reason >= QUOTA_ERROR_MAX, "the reason holds the error's text");
    if (!quota_is_reached(a->assigner->policies, policy))
        return 0;
    quota_error_text(policy->collection, quota_usage(a->assigner->policies, policy), policy->quota_bytes, a->reason);
    a->http_status = QUOTA_ERROR_STATUS;
    return DFS_EDENIED;
}

/* Tries to complete the assign.  Returns 0 with the results filled in, DFS_EAGAIN if the assign must wait, or an error. */
static int attempt(struct assign *a)
{
    struct assigner *assigner = a->assigner;
    uint64_t count = a->count != 0 ? a->count : 1;
    const struct placement_filter near = {.data_center = a->near_data_center};
    bool prefers_near = has_near_servers(a);
    int rc;

    if (assigner->self->draining || !master_leads(assigner->self))
        return refuse_to_serve(a);
    if (loop_now_ms(assigner->loop) < a->begin_ms)
        return wait_for(a, ASSIGN_NEEDS_SERVERS);
    rc = check_quota(a);
    if (rc != 0)
        return rc;
    /* The keys are taken once, however often a waiting assign tries again. */
    rc = a->keyed ? 0 : sequencer_keys(assigner->sequencer, count, &a->fid.key);
    if (rc == DFS_EAGAIN)
        return wait_for_keys(a);
    if (rc == DFS_EUNAVAILABLE)
        return refuse(a, rc, 503, "no file ids: %s", sequencer_trouble(assigner->sequencer));
    if (rc != 0)
        return refuse(a, rc, 406, "count %llu: %s", (unsigned long long)count, dfs_err_text(rc));
    a->keyed = true;
    if ((a->wants_plan || must_avoid_slow_server(a)) && awaits_more_disks(a))
        return wait_for(a, ASSIGN_NEEDS_ROOM);
    do {
        a->volume = pick_preferred(a, count);
        if (a->volume == NULL && prefers_near)
            a->volume = pick_roomy(a, &near, count);
        if (a->volume == NULL && prefers_near && awaits_near_volume(a, &near))
            return wait_for(a, ASSIGN_NEEDS_ROOM);
        if (a->volume == NULL)
            a->volume = pick_roomy(a, &a->filter, count);
        if (a->volume == NULL && hold_back(a, &a->filter, volume_layout_need(a->layout, &a->filter)))
            return wait_for(a, ASSIGN_NEEDS_ROOM);
        if (a->volume == NULL)
            a->volume = volume_layout_pick(a->layout, &a->filter, count, a->expected_bytes, loop_now_ms(assigner->loop));
        if (a->volume == NULL && needs_reserve(a))
            a->volume = volume_layout_pick_reserve(a->layout, &a->filter);
        if (a->volume == NULL)
            return wait_for_growth(a);
        rc = plans_admit_id(&assigner->grower->plans, a->volume);
    } while (rc == DFS_EBUSY); /* the creation of that volume is being undone, so it is no longer writable: pick another */
    if (rc != 0)
        return refuse(a, rc, 503, "%s", dfs_err_text(rc));
    grow_ahead(a);
    if (a->wants_plan)
        plan_stripe(a);
    a->at = pick_replica(a);
    a->fid.volume_id = a->volume->id;
    a->fid.cookie = fresh_cookie();
    return 0;
}

int assign_start(struct assign *a)
{
    struct assigner *assigner = a->assigner;
    int rc;

    CHECK(loop_is_current(assigner->loop) || assigner->self->draining); /* the last assigns are refused after the loop ends */
    rc = assign_layout(a, &a->layout);
    assigner->self->counts[COUNT_ASSIGN]++;
    if (rc == 0)
        a->layout->used_s = loop_wall_s(assigner->loop);
    a->keyed = false;
    a->rounds = a->held_rounds = 0;
    a->begin_ms = loop_now_ms(assigner->loop) + a->rest_ms;
    /* Check the places that the filter names.  The error lists racks and servers, so the check is skipped for an upload without an
     * id or a token, whose sender must not learn those names. */
    if (rc == 0 && !needs_writable(a) && !placement_filter_empty(&a->filter) && !volume_layout_reaches(a->layout, &a->filter))
        rc = check_locations(a);
    if (rc == 0 && assigner->waiting_count >= ASSIGN_WAITING_MAX)
        rc = refuse(a, DFS_EBUSY, 503, "%u assigns are already waiting", assigner->waiting_count);
    if (rc == 0)
        rc = attempt(a);
    if (rc == DFS_EAGAIN) {
        a->until_ms = a->begin_ms + ASSIGN_WAIT_MS;
        link_waiting(a);
    } else if (rc != 0 && !bytes_eq(a->disk, bytes_str(DISK_TYPE_JOURNAL_NAME))) { /* a journal has a fallback: data directories */
        assigner->self->counts[COUNT_ASSIGN_REFUSED]++;
    }
    return rc;
}

/* Removes the assign from the list of waiting ones, and from the growth or the sequencer that would call it back. */
static void stop_waiting(struct assign *a)
{
    unlink_waiting(a);
    job_unwait(&a->growth_wait);
    if (a->needs == ASSIGN_NEEDS_KEYS)
        sequencer_unwait(a->assigner->sequencer, &a->key_wait);
}

void assign_cancel(struct assign *a)
{
    stop_waiting(a);
}

void assign_retry(struct assigner *assigner)
{
    for (struct assign *a = LIST_FIRST(&assigner->waiting), *next; a != NULL; a = next) {
        next = LIST_NEXT(a, link);
        if (a->needs == ASSIGN_NEEDS_SERVERS || a->needs == ASSIGN_NEEDS_DELETION ||
            (a->needs == ASSIGN_NEEDS_SLOT && !empty_volumes_is_in_pass(assigner->empty_volumes)))
            try_again(a);
    }
}

void assign_refuse_all(struct assigner *assigner)
{
    for (struct assign *a = LIST_FIRST(&assigner->waiting), *next; a != NULL; a = next) {
        next = LIST_NEXT(a, link);
        stop_waiting(a);
        a->done(a, refuse_to_serve(a));
    }
}

void assign_sweep(struct assigner *assigner)
{
    static const char *const missing[] = {
        [ASSIGN_NEEDS_SERVERS] = "no writable volumes, waiting for volume servers",
        [ASSIGN_NEEDS_DELETION] = "no writable volumes, the collection is being deleted",
        [ASSIGN_NEEDS_SLOT] = "no writable volumes, waiting for the slot of an empty volume",
        [ASSIGN_NEEDS_KEYS] = "no file ids: the state is being written",
        [ASSIGN_NEEDS_VOLUMES] = "no writable volumes, volume growth in progress",
        [ASSIGN_NEEDS_ROOM] = "no writable volumes, volume growth in progress",
    };
    uint64_t now_ms = loop_now_ms(assigner->loop);

    for (struct assign *a = LIST_FIRST(&assigner->waiting), *next; a != NULL; a = next) {
        const char *trouble;

        next = LIST_NEXT(a, link);
        if (a->needs == ASSIGN_NEEDS_ROOM && !volume_growth_hopeful(a->layout, &a->filter, now_ms)) {
            job_unwait(&a->growth_wait);
            try_again(a); /* growth is unlikely to help, so a nearly full volume will do */
            continue;
        }
        if (a->until_ms > now_ms)
            continue;
        trouble = a->growth_wait.in != NULL ? volume_growth_trouble(a->layout) : "";
        refuse(a, DFS_ETIMEOUT, 503, "%s for %u s%s%s", missing[a->needs], ASSIGN_WAIT_MS / 1000, trouble[0] != '\0' ? ": " : "",
               trouble);
        stop_waiting(a);
        a->done(a, DFS_ETIMEOUT);
    }
}
