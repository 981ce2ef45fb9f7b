/* Decides which masters get a heartbeat stream, what they are sent, and which of them is the leader. */
#include "volume/heartbeat/heartbeat.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/http/cluster_key.h"
#include "volume/base/collection_limits.h"
#include "volume/base/fence.h"
#include "volume/base/node.h"
#include "volume/engine/store_loss.h"
#include "volume/heartbeat/heartbeat_message.h"
#include "volume/heartbeat/known_masters.h"
#include "volume/heartbeat/master_link.h"
#include "volume/heartbeat/saved_allowlist.h"
#include "volume/maintenance/auto_vacuum.h"
#include "volume/sets/sets_lifecycle.h"
#include "volume/sets/sets_read.h"

/* An address of a master. */
struct master {
    struct master_link link;
    struct heartbeat *h;
    bool given, named;        /* listed in -master; named by another master */
    bool stored;              /* learned before this start; it counts as given until a leader has named the members */
    char name[ADDR_TEXT_MAX]; /* the name that it calls itself, if known */
    uint32_t backoff_ms;
    struct master_stream {
        bool needs_full;
        bool has_health_check;
        bool takes_updates;   /* it does not need the full list in every heartbeat */
        bool follows_dirs;    /* it notices when this server's directories change */
        bool taken;           /* it has accepted this server */
        bool member;          /* it belongs to a cluster, so its lookup responses are meaningful */
        bool keeps_sets;      /* it can distinguish a partial replica from a complete one */
        bool other_name;      /* it calls itself by another name than the one that was dialled */
        bool names_other;     /* it names another master as the leader */
        bool leads;           /* it claims to be the leader, with this token: */
        struct fencing_token fencing_token;
    } stream;
    struct {
        char address[ADDR_TEXT_MAX]; /* "" = not shown */
        bool connected, leader;
    } shown; /* under h->lock */
};

struct heartbeat {
    struct heartbeat_deps deps;
    pthread_mutex_t lock; /* protects `shown`, and changes to `count`, for heartbeat_status() */
    struct master *masters[HEARTBEAT_MASTERS_MAX + HEARTBEAT_NAMED_MAX]; /* those from -master first */
    uint32_t count, given_count;
    uint32_t stored_count; /* they follow the given ones */
    struct known_masters known;
    struct saved_allowlist allowlist;

    bool to_all; /* false: there is a single stream, and these fields say where it goes next: */
    uint32_t next_turn, untried, backoff_ms;
    struct master *leader;
    struct heartbeat_leadership leadership; /* as last sent to the masters */
    struct heartbeat_duplicate duplicate;
    bool sets_known;    /* the master that accepted this server last keeps replica sets */
    bool stopped;
    atomic_bool connected;

    struct loop_timer pulse_timer;
    struct heartbeat_report *last; /* the report that was last sent */
    struct log_gate uuid_gate;
    struct work keeping; /* writes the cluster id and term to the directories */
    bool keep_busy;
};

static const struct master_link_ops link_ops;

/* ---- the list of masters ---- */
static bool same_addr(const struct addr *a, const struct addr *b)
{
    return a->port == b->port && strcmp(a->host, b->host) == 0;
}

static bool is_listed(const struct master *m)
{
    return m->given || m->named || m->stored;
}

static struct master *find_master(const struct heartbeat *h, const struct addr *a)
{
    for (uint32_t i = 0; i < h->count; i++)
        if (same_addr(a, &h->masters[i]->link.addr) && a->grpc_port == h->masters[i]->link.addr.grpc_port)
            return h->masters[i];
    return NULL;
}

/* Reuses the entry of a master that is gone, if there is one. Returns NULL if there is no room. */
static struct master *add_master(struct heartbeat *h, const struct addr *a)
{
    struct master *m = NULL;
    for (uint32_t i = 0; m == NULL && i < h->count; i++)
        if (!is_listed(h->masters[i]) && h->masters[i]->link.state == LINK_IDLE)
            m = h->masters[i];
    if (m == NULL) {
        m = h->count < h->given_count + HEARTBEAT_NAMED_MAX ? calloc(1, sizeof *m) : NULL;
        if (m == NULL)
            return NULL;
        m->h = h;
        master_link_init(&m->link, h->deps.control, h->deps.resolvers, &link_ops);
        pthread_mutex_lock(&h->lock);
        h->masters[h->count++] = m;
        pthread_mutex_unlock(&h->lock);
    }
    m->link.addr = *a;
    m->backoff_ms = 0;
    return m;
}

static int add_given(struct bytes entry, void *arg)
{
    struct heartbeat *h = arg;
    struct addr a;
    if (addr_parse(entry, &a) != 0 || a.grpc_port == 0) {
        log_error("-master: '%.*s' is not host:port or host:port.grpcPort", (int)entry.n, entry.p);
        return DFS_EINVAL;
    }
    if (h->count == HEARTBEAT_MASTERS_MAX) {
        log_error("-master: more than %u masters", HEARTBEAT_MASTERS_MAX);
        return DFS_EINVAL;
    }
    if (find_master(h, &a) != NULL)
        return 0;
    struct master *m = add_master(h, &a);
    if (m == NULL)
        return DFS_ENOMEM;
    m->given = true;
    h->given_count++;
    return 0;
}

/* Returns NULL if the name is not an address, or if there is no room. */
static struct master *add_named(struct heartbeat *h, const char *name)
{
    struct addr a;
    if (addr_parse(bytes_str(name), &a) != 0 || a.grpc_port == 0)
        return NULL;
    struct master *m = find_master(h, &a);
    if (m == NULL && (m = add_master(h, &a)) == NULL)
        return NULL;
    m->named = true;
    snprintf(m->name, sizeof m->name, "%s", name);
    return m;
}

static void add_stored(struct heartbeat *h)
{
    const struct master_map *map = &h->known.map;

    for (const struct master_map_route *r = map->routes; r < map->routes + map->route_count; r++) {
        struct master *m = r->is_given ? NULL : add_named(h, r->address);

        if (m == NULL || m->given || m->stored)
            continue;
        m->stored = true;
        m->name[0] = '\0';
        h->stored_count++;
    }
}

static void forget_stored(struct heartbeat *h)
{
    for (uint32_t i = 0; i < h->count; i++)
        h->masters[i]->stored = false;
    h->stored_count = 0;
    h->next_turn %= h->given_count;
}

static void forget_named(struct heartbeat *h)
{
    for (uint32_t i = 0; i < h->count; i++)
        h->masters[i]->named = false;
}

/* Finds a stream to the same master under another address. A master ends a server's first stream when a second one arrives. */
static struct master *alias_of(const struct master *m)
{
    const struct addr *at = &m->link.resolved;
    for (uint32_t i = 0; i < m->h->count; i++) {
        struct master *o = m->h->masters[i];
        if (o == m || o->link.call == NULL)
            continue;
        bool same_name = (m->name[0] != '\0' && strcmp(m->name, o->name) == 0) || same_addr(&m->link.addr, &o->link.addr);
        if ((same_name && o->link.state == LINK_UP) ||
            (at->grpc_port == o->link.resolved.grpc_port && addr_same_host(at->host, o->link.resolved.host)))
            return o;
    }
    return NULL;
}

/* Tells the map which member each address leads to. */
static void note_routes(struct heartbeat *h)
{
    for (uint32_t i = 0; i < h->count; i++) {
        const struct master *m = h->masters[i];
        const struct master *reached = m->stream.taken || !m->given ? m : alias_of(m);
        char address[ADDR_TEXT_MAX];

        if (reached == NULL || !reached->stream.member)
            continue;
        addr_format(&m->link.addr, address);
        master_map_note(&h->known.map, address, reached->name);
    }
}

/* ---- heartbeats ---- */
/* Sends only the changes. Returns false if the full list is needed. */
static bool send_less(struct master *m, const struct heartbeat_report *now, bool pulse)
{
    if (m->stream.takes_updates && heartbeat_send_update(m->link.call, m->h->last, now, pulse))
        return true;
    return !pulse && heartbeat_send_changes(m->link.call, m->h->last, now);
}

/* Partial replicas are reported only after a master has said that it keeps sets, and while none is connected that does not. */
static bool may_name_partial_replicas(const struct heartbeat *h)
{
    for (uint32_t i = 0; i < h->count; i++)
        if (h->masters[i]->stream.taken && !h->masters[i]->stream.keeps_sets)
            return false;
    return h->sets_known;
}

static void send_heartbeats(struct heartbeat *h, bool pulse)
{
    struct heartbeat_report *now = NULL;
    for (uint32_t i = 0; i < h->count; i++) {
        struct master *m = h->masters[i];
        if (m->link.state != LINK_UP)
            continue;
        if (now == NULL && heartbeat_report_new(&h->deps, may_name_partial_replicas(h), &now) != 0)
            return; /* retried at the next interval */
        now->leadership = &h->leadership;
        now->duplicate = &h->duplicate;
        if (m->stream.needs_full || !send_less(m, now, pulse))
            heartbeat_send_full(m->link.call, now);
        m->stream.needs_full = false;
    }
    heartbeat_report_free(h->last);
    h->last = now;
}

static void heartbeat_in_full(struct master *m)
{
    m->stream.needs_full = true;
    send_heartbeats(m->h, false);
}

static void on_store_change(void *arg)
{
    send_heartbeats(arg, false);
}

/* ---- following the leader ---- */
static void save_fence(struct heartbeat *h)
{
    if (h->keep_busy || h->stopped || atomic_load(&h->deps.node->stopping) || !fence_is_dirty(h->deps.fence))
        return;
    h->keep_busy = true;
    work_submit(h->deps.fence_writer, &h->keeping);
}

static void run_keep(struct work *w)
{
    fence_keep(CONTAINER_OF(w, struct heartbeat, keeping)->deps.fence);
}

static void done_keep(struct work *w)
{
    struct heartbeat *h = CONTAINER_OF(w, struct heartbeat, keeping);
    h->keep_busy = false;
    save_fence(h);
}

/* An empty url means that this server is not a duplicate. */
static void set_duplicate(struct heartbeat *h, const char *url, const char *uuid)
{
    snprintf(h->duplicate.url, sizeof h->duplicate.url, "%s", url);
    snprintf(h->duplicate.uuid, sizeof h->duplicate.uuid, "%s", uuid);
    sets_mark_duplicate(h->deps.sets, url[0] != '\0');
}

static bool may_lead(const struct master *m)
{
    return m->stream.taken && (!m->h->to_all || (m->stream.leads && fence_hear(m->h->deps.fence, &m->stream.fencing_token)));
}

/* The current leader is kept while its fencing token is valid. */
static void choose_leader(struct heartbeat *h)
{
    if (h->leader != NULL && may_lead(h->leader))
        return;
    h->leader = NULL;
    for (uint32_t i = 0; h->leader == NULL && i < h->count; i++)
        if (may_lead(h->masters[i]))
            h->leader = h->masters[i];
    if (h->leader == NULL)
        return;
    set_duplicate(h, "", "");
    volume_lookup_master_is_new(h->deps.asker);
    auto_vacuum_follow(h->deps.auto_vacuum, NULL);
    if (h->to_all && h->count > 1)
        log_info("the leader is %s, in term %" PRIu64, h->leader->name, h->leader->stream.fencing_token.term);
}

static void send_leadership(struct heartbeat *h)
{
    struct heartbeat_leadership *a = &h->leadership;
    struct fencing_token known = fence_known(h->deps.fence);
    const char *leader = h->to_all && h->leader != NULL ? h->leader->name : "";
    if (known.term == a->known.term && strcmp(known.cluster_id, a->known.cluster_id) == 0 && strcmp(leader, a->leader) == 0)
        return;
    a->known = known;
    snprintf(a->leader, sizeof a->leader, "%s", leader);
    for (uint32_t i = 0; h->to_all && i < h->count; i++)
        if (h->masters[i]->link.state == LINK_UP)
            heartbeat_send_leadership(h->masters[i]->link.call, a);
}

/* A server becomes ready with the leader, if there is one, and stays so with any master of the cluster. */
static void show(struct heartbeat *h)
{
    bool was_connected = atomic_load(&h->connected), connected = false;
    pthread_mutex_lock(&h->lock);
    for (uint32_t i = 0; i < h->count; i++) {
        struct master *m = h->masters[i];
        connected |= m->stream.taken && m->stream.member && (was_connected || !m->stream.names_other);
        m->shown.connected = m->stream.taken;
        m->shown.leader = m == h->leader;
        m->shown.address[0] = '\0';
        if (m->stream.taken || (is_listed(m) && alias_of(m) == NULL))
            addr_format(&m->link.addr, m->shown.address);
    }
    pthread_mutex_unlock(&h->lock);
    atomic_store(&h->connected, connected);
}

/* While there is no leader, a member that keeps no sets proves that the Raft log has none. */
static void tell_sets(struct heartbeat *h)
{
    const struct master *m = h->leader;
    for (uint32_t i = 0; m == NULL && i < h->count && !sets_in_force(h->deps.sets); i++)
        if (h->masters[i]->stream.member && !h->masters[i]->stream.keeps_sets)
            m = h->masters[i];
    sets_follow(h->deps.sets, m != NULL ? m->link.channel : NULL, m != NULL && m->stream.keeps_sets);
}

/* Runs after any event that may have changed the leader or this server's state. */
static void take_stock(struct heartbeat *h)
{
    choose_leader(h);
    send_leadership(h);
    save_fence(h);
    show(h);
    tell_sets(h);
}

/* A stale DNS record can lead the stream for one Raft member to another.  That stream works, so nothing else ends it. */
static void check_addresses(struct heartbeat *h)
{
    for (uint32_t i = 0; i < h->count; i++)
        if (h->masters[i]->named && h->masters[i]->stream.other_name)
            master_link_check_address(&h->masters[i]->link);
}

static void store_allowlist(struct heartbeat *h)
{
    if (!atomic_load(&h->deps.node->stopping))
        saved_allowlist_store(&h->allowlist, fence_known(h->deps.fence).cluster_id);
}

static void on_pulse(void *arg)
{
    struct heartbeat *h = arg;
    check_addresses(h);
    take_stock(h); /* a call may have brought a new term */
    send_heartbeats(h, true);
    store_allowlist(h);
    if (h->to_all && h->leader != NULL) {
        note_routes(h);
        known_masters_update(&h->known, !atomic_load(&h->deps.node->stopping));
    }
    if (h->leader != NULL && h->leader->link.state == LINK_UP)
        auto_vacuum_report(h->deps.auto_vacuum, h->leader->link.call);
    loop_timer_set(&h->pulse_timer, 1000ull * h->deps.node->o.pulse_s);
}

/* ---- dialling ---- */
static uint32_t back_off(uint32_t *ms, uint32_t max_ms)
{
    *ms = *ms == 0 ? HEARTBEAT_BACKOFF_MIN_MS : 2 * *ms;
    if (*ms > max_ms)
        *ms = max_ms;
    return *ms;
}

static void hang_up(struct master *m)
{
    master_link_hang_up(&m->link);
    m->stream = (struct master_stream){.taken = false};
}

static void dial_next_in_turn(struct heartbeat *h)
{
    struct master *m = h->masters[h->next_turn];
    h->next_turn = (h->next_turn + 1) % (h->given_count + h->stored_count);
    forget_named(h);
    if (h->untried == 0)
        master_link_dial(&m->link, back_off(&h->backoff_ms, HEARTBEAT_BACKOFF_MAX_MS), HEARTBEAT_RESPONSE_MS);
    else
        master_link_dial(&m->link, 0, --h->untried > 0 ? HEARTBEAT_FIRST_RESPONSE_MS : HEARTBEAT_RESPONSE_MS);
}

/* Only the leader removes masters from the list. The others may be stale, so they only add, and only while there is no leader. */
static void dial_group(struct master *from, const MasterPb__RaftCluster *group)
{
    struct heartbeat *h = from->h;
    if (from == h->leader) {
        forget_named(h);
        forget_stored(h);
        master_map_set_members(&h->known.map, from->stream.fencing_token.cluster_id, (const char *const *)group->masters,
                               group->n_masters);
    }
    note_routes(h);
    known_masters_update(&h->known, false);
    for (size_t i = 0; (from == h->leader || h->leader == NULL) && i < group->n_masters && i < HEARTBEAT_NAMED_MAX; i++)
        add_named(h, group->masters[i]);
    for (uint32_t i = 0; i < h->count; i++) {
        struct master *m = h->masters[i];
        if (!is_listed(m) && m != from)
            hang_up(m);
        else if (m->link.state == LINK_IDLE)
            master_link_dial(&m->link, 0, HEARTBEAT_RESPONSE_MS);
    }
}

static void follow(struct master *from, const char *leader)
{
    struct addr a;
    if (addr_parse(bytes_str(leader), &a) != 0 || same_addr(&a, &from->link.addr))
        return;
    forget_named(from->h);
    struct master *m = add_named(from->h, leader);
    if (m == NULL)
        return;
    log_info("the leader is %s", leader);
    hang_up(from);
    master_link_dial(&m->link, 0, HEARTBEAT_RESPONSE_MS);
}

/* Switches to a single stream after a master without Raft has responded. Returns false, and hangs up, if there is a leader. */
static bool keep_one_stream(struct master *m)
{
    struct heartbeat *h = m->h;
    if (h->leader != NULL) {
        hang_up(m);
        master_link_dial(&m->link, HEARTBEAT_RESPONSE_MS, HEARTBEAT_RESPONSE_MS);
        return false;
    }
    h->to_all = false;
    for (uint32_t i = 0; i < h->count; i++)
        if (h->masters[i] != m)
            hang_up(h->masters[i]);
    return true;
}

/* ---- responses ---- */
static void told_duplicate(struct heartbeat *h, const MasterPb__HeartbeatResponse *m)
{
    uint64_t more;
    for (size_t i = 0; i < m->n_duplicated_uuids; i++) {
        const char *dir = "?";
        for (uint32_t l = 0; l < store_location_count(h->deps.store); l++) {
            struct location_info loc;
            store_location_info(h->deps.store, l, &loc);
            if (strcmp(loc.uuid, m->duplicated_uuids[i]) == 0)
                dir = loc.dir;
        }
        if (log_every(&h->uuid_gate, 10000, &more))
            log_error("another running server has registered directory '%s' (vol_dir.uuid %s): servers cannot share a directory",
                      dir, m->duplicated_uuids[i]);
    }
}

static void take_role(struct master *m, const MasterPb__HeartbeatResponse *r)
{
    const MasterPb__RaftCluster *g = r->raft_cluster;
    struct master_stream *st = &m->stream;
    struct addr self;
    if (!st->taken)
        log_info("connected to master %s:%u, volume size limit %" PRIu64 " MB", m->link.addr.host, m->link.addr.port,
                 r->volume_size_limit >> 20);
    st->taken = true;
    st->follows_dirs = r->follows_directories;
    st->keeps_sets = m->h->sets_known = r->keeps_sets;
    st->member = g == NULL || g->member;
    m->backoff_ms = 0;
    if (g == NULL)
        return;
    m->h->to_all = true;
    snprintf(m->name, sizeof m->name, "%s", g->self);
    st->other_name = addr_parse(bytes_str(g->self), &self) == 0 && !same_addr(&self, &m->link.addr);
    st->leads = fencing_token_parse(bytes_str(g->fencing_token), &st->fencing_token) == 0 &&
                fence_hear(m->h->deps.fence, &st->fencing_token);
    st->names_other = r->leader[0] != '\0' && strcmp(r->leader, g->self) != 0;
}

static void take_settings(struct heartbeat *h, const MasterPb__HeartbeatResponse *r)
{
    bool other_limit = store_size_limit(h->deps.store) != r->volume_size_limit;
    store_set_size_limit(h->deps.store, r->volume_size_limit);
    store_set_preallocates(h->deps.store, r->preallocate);
    cluster_key_set(h->deps.cluster_key, r->cluster_key);
    if (other_limit) /* the reported slots were computed with the old limit */
        send_heartbeats(h, true);
}

/* Handles the response in which the master accepts this server and describes itself. */
static void take_greeting(struct master *m, const MasterPb__HeartbeatResponse *r)
{
    struct heartbeat *h = m->h;
    bool named_partial = may_name_partial_replicas(h);
    take_role(m, r);
    if (may_name_partial_replicas(h) != named_partial && h->last != NULL && h->last->partial > 0)
        send_heartbeats(h, true);
    choose_leader(h);
    if (may_lead(m))
        fence_join(h->deps.fence, r->cluster_id, r->known_volume_id, r->known_directories);
    choose_leader(h);   /* of two clusters, the server joins the one that responds first */
    send_leadership(h); /* also to masters that are about to leave the list */
    if (m == h->leader || !atomic_load(&h->connected))
        take_settings(h, r);
    if (m == h->leader)
        store_set_gateway_collections(
            h->deps.store, (struct gateway_collections){r->log_collection, r->data_collection, r->s3_collection, r->fs_collection});
    if (m == h->leader)
        collection_limits_set(h->deps.limits, r->collection_limits, r->n_collection_limits);
    saved_allowlist_take(&h->allowlist, r, m == h->leader);
    store_allowlist(h);
    if (r->raft_cluster != NULL)
        dial_group(m, r->raft_cluster);
}

static void on_response(struct master_link *l, const MasterPb__HeartbeatResponse *r)
{
    struct master *m = CONTAINER_OF(l, struct master, link);
    struct heartbeat *h = m->h;
    bool greets = r->volume_size_limit != 0;
    if (greets || !r->takes_updates) /* otherwise it has only queued us, and may still reject us */
        h->untried = h->backoff_ms = 0;
    if (h->to_all && !m->stream.taken && r->raft_cluster == NULL && (greets || r->leader[0] != '\0') && !keep_one_stream(m))
        return;
    m->stream.takes_updates |= r->takes_updates != 0;
    if (greets)
        take_greeting(m, r);
    if (r->vacuum != NULL && m == h->leader)
        auto_vacuum_follow(h->deps.auto_vacuum, r->vacuum);
    if (r->peer_list != 0 && m == h->leader)
        h->deps.on_peers(h->deps.arg, r->peer_list, r->peers, r->n_peers);
    told_duplicate(h, r);
    if (r->duplicate_of != NULL && (h->leader == NULL || h->leader == m))
        set_duplicate(h, r->duplicate_of->url, r->duplicate_of->uuid);
    if (r->requested_volume_id != 0)
        store_request_load(h->deps.store, r->requested_volume_id);
    if (r->shrunken_volume_id != 0)
        store_loss_declare(h->deps.store, r->shrunken_volume_id);
    if (r->resend_full_volume_list)
        heartbeat_in_full(m);
    if (!h->to_all)
        follow(m, r->leader);
    take_stock(h);
}

static bool may_dial(struct master_link *l)
{
    return alias_of(CONTAINER_OF(l, struct master, link)) == NULL;
}

static void on_up(struct master_link *l)
{
    struct master *m = CONTAINER_OF(l, struct master, link);
    m->stream.has_health_check = false;
    heartbeat_in_full(m);
}

static void on_down(struct master_link *l, bool rejected)
{
    struct master *m = CONTAINER_OF(l, struct master, link);
    struct heartbeat *h = m->h;
    uint32_t max_ms = rejected || alias_of(m) != NULL ? HEARTBEAT_BACKOFF_MAX_MS : HEARTBEAT_BACKOFF_GROUP_MS;
    if (m->stream.taken)
        metric_add(h->deps.disconnections, 1);
    hang_up(m);
    if (!h->to_all)
        dial_next_in_turn(h);
    else if (is_listed(m))
        master_link_dial(l, back_off(&m->backoff_ms, max_ms), HEARTBEAT_RESPONSE_MS);
    take_stock(h);
}

static const struct master_link_ops link_ops = {
    .may_dial = may_dial, .on_up = on_up, .on_response = on_response, .on_down = on_down};

/* ---- functions for other parts ---- */
bool heartbeat_connected(const struct heartbeat *h)
{
    return h != NULL && atomic_load(&h->connected);
}

void heartbeat_directories_changed(struct heartbeat *h)
{
    directory_file_rewrite(&h->known.file);
    directory_file_rewrite(&h->allowlist.file);
    for (uint32_t i = 0; !h->stopped && i < h->count; i++) {
        struct master *m = h->masters[i];
        m->stream.needs_full = true;
        if (m->link.state == LINK_UP && !m->stream.follows_dirs)
            on_down(&m->link, false);
    }
    send_heartbeats(h, false);
}

bool heartbeat_has_leader(const struct heartbeat *h)
{
    return h->leader != NULL;
}

const struct known_masters *heartbeat_known_masters(const struct heartbeat *h)
{
    return &h->known;
}

const struct saved_allowlist *heartbeat_allowlist(const struct heartbeat *h)
{
    return &h->allowlist;
}

void heartbeat_send_findings(struct heartbeat *h, struct bytes json, uint32_t peer_list, bool again)
{
    MasterPb__Heartbeat hb = MASTER_PB__HEARTBEAT__INIT;
    hb.health_check = (ProtobufCBinaryData){json.n, (uint8_t *)(uintptr_t)json.p};
    hb.peer_list = peer_list;
    for (uint32_t i = 0; i < h->count; i++) {
        struct master *m = h->masters[i];
        if (m->link.state != LINK_UP || !m->stream.keeps_sets || (m->stream.has_health_check && !again))
            continue;
        m->stream.has_health_check = true;
        grpc_call_send(m->link.call, &hb.base);
    }
}

void heartbeat_status(struct heartbeat *h, struct jsonw *w)
{
    struct fencing_token known = fence_known(h->deps.fence);
    jsonw_put_str(w, "ClusterId", known.cluster_id);
    jsonw_put_u64(w, "Term", known.term);
    jsonw_put_array(w, "Masters");
    pthread_mutex_lock(&h->lock);
    for (uint32_t i = 0; i < h->count; i++) {
        const struct master *m = h->masters[i];
        if (m->shown.address[0] == '\0')
            continue;
        jsonw_object(w);
        jsonw_put_str(w, "Address", m->shown.address);
        jsonw_put_bool(w, "Connected", m->shown.connected);
        jsonw_put_bool(w, "Leader", m->shown.leader);
        jsonw_object_end(w);
    }
    pthread_mutex_unlock(&h->lock);
    jsonw_array_end(w);
}

/* Returns the master's priority for queries, or 0 to skip it. One that has not accepted us may belong to another cluster. */
static unsigned rank(const struct master *m)
{
    if (m->link.channel == NULL)
        return 0;
    if (m == m->h->leader)
        return 2;
    return m->stream.member || (!m->h->to_all && m->link.call != NULL);
}

struct grpc_channel *heartbeat_channel(struct heartbeat *h, uint64_t *tried)
{
    uint32_t best = 0;
    unsigned best_rank = 0;
    for (uint32_t i = 0; i < h->count; i++) {
        if ((*tried >> i % 64 & 1) == 0 && rank(h->masters[i]) > best_rank) {
            best = i;
            best_rank = rank(h->masters[i]);
        }
    }
    if (best_rank == 0)
        return NULL;
    *tried |= 1ull << best % 64;
    return h->masters[best]->link.channel;
}

struct ping {
    void (*done)(void *arg, int rc, int64_t remote_ns);
    void *arg;
};

static void on_pinged(void *arg, enum grpc_status status, struct bytes, const ProtobufCMessage *response)
{
    const MasterPb__PingResponse *r = (const MasterPb__PingResponse *)response;
    struct ping p = *(struct ping *)arg;
    free(arg);
    p.done(p.arg, grpc_err_from_status(status), r != NULL ? r->start_time_ns : 0);
}

static int ping_target(const struct heartbeat *h, const char *address, struct grpc_channel **out)
{
    struct addr a;
    int rc = DFS_ENOTFOUND;
    if (addr_parse(bytes_str(address), &a) != 0)
        return rc;
    for (uint32_t i = 0; i < h->count; i++) {
        const struct master *m = h->masters[i];
        if (!is_listed(m) || !same_addr(&a, &m->link.addr))
            continue;
        if (!m->stream.taken)
            m = h->to_all ? alias_of(m) : h->leader;
        if (m != NULL && m->link.state == LINK_UP) {
            *out = m->link.channel;
            return 0;
        }
        rc = DFS_EUNAVAILABLE;
    }
    return rc;
}

int heartbeat_ping(struct heartbeat *h, const char *address, void (*done)(void *arg, int rc, int64_t remote_ns), void *arg)
{
    MasterPb__PingRequest req = MASTER_PB__PING_REQUEST__INIT;
    struct grpc_channel *ch;
    int rc = ping_target(h, address, &ch);
    if (rc != 0)
        return rc;
    struct ping *p = malloc(sizeof *p);
    if (p == NULL)
        return DFS_ENOMEM;
    *p = (struct ping){done, arg};
    rc = grpc_unary(ch, "/master_pb.Seaweed/Ping", &req.base, &master_pb__ping_response__descriptor, HEARTBEAT_RESPONSE_MS,
                    on_pinged, p);
    if (rc != 0)
        free(p);
    return rc;
}

/* ---- lifecycle ---- */
int heartbeat_new(const struct heartbeat_deps *deps, struct heartbeat **out)
{
    struct heartbeat *h = calloc(1, sizeof *h);
    if (h == NULL)
        return DFS_ENOMEM;
    h->deps = *deps;
    h->keeping = (struct work){.loop = deps->control, .run = run_keep, .done = done_keep};
    pthread_mutex_init(&h->lock, NULL);
    loop_timer_init(&h->pulse_timer, deps->control, on_pulse, h);
    int rc = addr_list_each(bytes_str(deps->node->o.masters), add_given, h);
    if (rc == 0 && h->count == 0) {
        log_error("-master: no master given");
        rc = DFS_EINVAL;
    }
    if (rc != 0) {
        heartbeat_free(h);
        return rc;
    }
    struct fencing_token own = fence_known(deps->fence);
    known_masters_init(&h->known, deps->node->o.masters, own.cluster_id, deps->store, deps->fence_writer, deps->control);
    directory_file_init(&h->allowlist.file, SAVED_ALLOWLIST_NAME, deps->store, deps->fence_writer, deps->control);
    saved_allowlist_load(&h->allowlist, own.cluster_id);
    add_stored(h);
    h->untried = h->count;
    *out = h;
    return 0;
}

void heartbeat_start(struct heartbeat *h)
{
    if (h->stopped)
        return;
    store_on_change(h->deps.store, h->deps.control, on_store_change, h);
    on_pulse(h);
    dial_next_in_turn(h);
}

/* The rest of the masters' state is kept, because requests in progress still look up volumes. */
void heartbeat_stop(struct heartbeat *h)
{
    h->stopped = true;
    sets_follow(h->deps.sets, NULL, false);
    loop_timer_cancel(&h->pulse_timer);
    for (uint32_t i = 0; i < h->count; i++) {
        master_link_hang_up(&h->masters[i]->link);
        h->masters[i]->stream.taken = false;
    }
    show(h);
}

void heartbeat_free(struct heartbeat *h)
{
    if (h == NULL)
        return;
    uint32_t count = h->count;
    h->count = 0; /* a lookup that is cancelled asks for the next channel */
    for (uint32_t i = 0; i < count; i++) {
        master_link_release(&h->masters[i]->link);
        free(h->masters[i]);
    }
    loop_timer_release(&h->pulse_timer);
    heartbeat_report_free(h->last);
    directory_file_release(&h->known.file);
    directory_file_release(&h->allowlist.file);
    pthread_mutex_destroy(&h->lock);
    free(h);
}
