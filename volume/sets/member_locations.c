/* Keeps the lists of member locations and their servers, and converts replica sets from and to messages. */
#include "volume/sets/member_locations.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/ip_quota.h"
#include "net/name_cache.h"

/* ---- locations ---- */
/* For a server that is offline, a master may know only the url. */
static bool is_told_as(const struct peer *s, const DfsPb__Location *m)
{
    bool same_details = s->at.addr.grpc_port == m->grpc_port && strcmp(s->at.public_url, m->public_url) == 0 &&
                        s->is_legacy == (m->is_legacy != 0) && strcmp(s->at.data_center, m->data_center) == 0;
    return strcmp(s->at.url, m->url) == 0 && (m->grpc_port == 0 || same_details);
}

/* A server that reports no directories is a single location, identified by its url. */
static bool is_location(struct member_location *p, const DfsPb__Location *m)
{
    return strcmp(p->uuid, m->uuid) == 0 && (p->uuid[0] != '\0' || strcmp(atomic_load(&p->contact)->peer.at.url, m->url) == 0);
}

/* A name that does not resolve leaves the host empty, so the server is treated as down. */
static struct peer resolve(const DfsPb__Location *m)
{
    struct peer s = {.is_legacy = m->is_legacy != 0};
    snprintf(s.at.url, sizeof s.at.url, "%s", m->url);
    snprintf(s.at.public_url, sizeof s.at.public_url, "%s", m->public_url);
    snprintf(s.at.data_center, sizeof s.at.data_center, "%s", m->data_center);
    if (addr_parse(bytes_str(m->url), &s.at.addr) != 0 || addr_look_up_briefly(&s.at.addr) != 0)
        s.at.addr.host[0] = '\0';
    if (m->grpc_port != 0)
        s.at.addr.grpc_port = (uint16_t)m->grpc_port;
    return s;
}

static struct contact *contact_for(struct member_locations *all, const DfsPb__Location *m)
{
    struct peer s = resolve(m);
    struct contact *c;
    for (c = all->contacts; c != NULL; c = c->next)
        if (is_told_as(&c->peer, m) && (s.at.addr.host[0] == '\0' || addr_same_host(c->peer.at.addr.host, s.at.addr.host)))
            return c;
    c = all->count < MEMBER_LOCATIONS_MAX ? calloc(1, sizeof *c) : NULL;
    if (c == NULL)
        return NULL;
    c->peer = s;
    c->next = all->contacts;
    all->contacts = c;
    all->count++;
    return c;
}

void member_location_exempt(const struct member_location *p)
{
    struct addr_sockets all;

    if (p->dir_index != NOT_OURS || addr_sockets(&atomic_load(&p->contact)->peer.at.addr, false, &all) != 0)
        return;
    for (uint32_t i = 0; i < all.count; i++) {
        struct sockaddr_storage peer_ip = {0};

        memcpy(&peer_ip, &all.v[i], addr_socket_len(&all.v[i]));
        ip_quota_exempt(&peer_ip);
    }
}

static int move_location(struct member_locations *all, struct member_location *p, const DfsPb__Location *m)
{
    struct contact *c = contact_for(all, m);
    if (c == NULL)
        return DFS_ENOMEM;
    all->moved |= atomic_exchange(&p->contact, c) != c;
    return 0;
}

static int add_location(struct member_locations *all, const DfsPb__Location *m, struct member_location **out)
{
    struct contact *c = contact_for(all, m);
    struct member_location *p = c != NULL && all->count < MEMBER_LOCATIONS_MAX ? calloc(1, sizeof *p) : NULL;
    if (p == NULL)
        return DFS_ENOMEM;
    snprintf(p->uuid, sizeof p->uuid, "%s", m->uuid);
    p->dir_index = NOT_OURS;
    p->contact = c;
    p->next = all->first;
    all->first = p;
    all->count++;
    *out = p;
    return 0;
}

int member_locations_learn(struct member_locations *all, const DfsPb__Location *m, bool current, struct member_location **out)
{
    struct member_location *p = all->first;
    if (strlen(m->uuid) >= LOCATION_UUID_MAX || strlen(m->url) >= ADDR_TEXT_MAX || strlen(m->public_url) >= ADDR_TEXT_MAX ||
        strlen(m->data_center) > LABEL_MAX || m->grpc_port > UINT16_MAX)
        return DFS_EPROTO;
    while (p != NULL && !is_location(p, m))
        p = p->next;
    if (p == NULL)
        return add_location(all, m, out);
    const struct peer *had = &atomic_load(&p->contact)->peer;
    *out = p;
    if (p->dir_index != NOT_OURS || m->url[0] == '\0' || is_told_as(had, m) || (!current && had->at.url[0] != '\0'))
        return 0;
    return move_location(all, p, m);
}

static DfsPb__Location location_message(struct member_location *p)
{
    struct peer *s = &atomic_load(&p->contact)->peer;
    DfsPb__Location m = DFS_PB__LOCATION__INIT;
    m.uuid = p->uuid;
    m.url = s->at.url;
    m.public_url = s->at.public_url;
    m.data_center = s->at.data_center;
    m.grpc_port = s->at.addr.grpc_port;
    m.is_legacy = s->is_legacy;
    return m;
}

void member_locations_resolve(struct member_locations *all)
{
    for (struct member_location *p = all->first; p != NULL; p = p->next) {
        const struct addr *a = &atomic_load(&p->contact)->peer.at.addr;
        DfsPb__Location m = location_message(p);
        if (p->dir_index == NOT_OURS && (a->name[0] != '\0' || a->host[0] == '\0'))
            (void)move_location(all, p, &m); /* on failure it keeps its address */
        member_location_exempt(p);
    }
}

void member_locations_release(struct member_locations *all)
{
    for (struct member_location *p = all->first, *next; p != NULL; p = next) {
        next = p->next;
        free(p);
    }
    for (struct contact *c = all->contacts, *next; c != NULL; c = next) {
        next = c->next;
        free(c);
    }
}

/* ---- members ---- */
static bool add_member(struct members *m, struct member_location *p)
{
    for (uint32_t i = 0; i < m->count; i++)
        if (m->v[i] == p)
            return false;
    m->v[m->count++] = p;
    return true;
}

static bool take_shard_sets(struct members *set, const DfsPb__ReplicaSet *m)
{
    if (m->n_shard_sets > ARRAY_LEN(set->shard_sets) || m->replicas > SET_MEMBERS_MAX)
        return false;
    set->replicas = m->replicas;
    for (size_t i = 0; i < m->n_shard_sets; i++)
        set->shard_sets[i] = (struct listed_shard_set){m->shard_sets[i]->id, m->shard_sets[i]->state};
    return true;
}

int members_from_message(const DfsPb__ReplicaSet *m, struct member_location *const *known, size_t count, struct members **out)
{
    size_t n = m->n_in_sync + m->n_backfilling;
    if (m->volume_id == 0 || m->generation == 0 || m->generation == UINT32_MAX || n > SET_MEMBERS_MAX)
        return DFS_EPROTO;
    struct members *set = malloc(sizeof *set + n * sizeof set->v[0]);
    if (set == NULL)
        return DFS_ENOMEM;
    *set = (struct members){.generation = m->generation,
                            .unmanaged = m->unmanaged,
                            .awaits = m->awaits,
                            .may_degrade = m->may_degrade,
                            .full = (uint32_t)m->n_in_sync};
    bool valid = take_shard_sets(set, m);
    for (size_t i = 0; valid && i < n; i++) {
        uint32_t index = i < m->n_in_sync ? m->in_sync[i] : m->backfilling[i - m->n_in_sync];
        valid = index < count && add_member(set, known[index]);
    }
    if (!valid) {
        free(set);
        return DFS_EPROTO;
    }
    *out = set;
    return 0;
}

bool members_equal(const struct members *a, const struct members *b)
{
    for (uint32_t i = 0; i < ARRAY_LEN(a->shard_sets); i++)
        if (a->shard_sets[i].id != b->shard_sets[i].id || a->shard_sets[i].state != b->shard_sets[i].state)
            return false;
    return a->generation == b->generation && a->replicas == b->replicas && a->unmanaged == b->unmanaged &&
           a->may_degrade == b->may_degrade && a->full == b->full && a->count == b->count &&
           memcmp(a->v, b->v, a->count * sizeof a->v[0]) == 0;
}

uint32_t members_ours(const struct members *m)
{
    for (uint32_t i = 0; m != NULL && i < m->count; i++)
        if (m->v[i]->dir_index != NOT_OURS)
            return i;
    return NOT_OURS;
}

DfsPb__ShardSetState members_shard_set_state(const struct members *m, uint64_t id)
{
    for (uint32_t i = 0; m != NULL && i < ARRAY_LEN(m->shard_sets); i++)
        if (m->shard_sets[i].id == id)
            return m->shard_sets[i].state;
    return DFS_PB__SHARD_SET_STATE__SHARD_SET_STATE_NONE;
}

uint64_t members_current_shard_set(const struct members *m)
{
    for (uint32_t i = 0; m != NULL && i < ARRAY_LEN(m->shard_sets); i++)
        if (m->shard_sets[i].state == DFS_PB__SHARD_SET_STATE__SHARD_SET_STATE_CURRENT)
            return m->shard_sets[i].id;
    return 0;
}

/* ---- for a message ---- */
/* Makes room for one more pointer in the array, which doubles whenever its count is a power of two. */
static void *with_room(struct set_list *l, void *array, size_t count)
{
    void *grown = (count & (count - 1)) == 0 ? realloc(array, (2 * count + 1) * sizeof(void *)) : array;
    l->failed |= grown == NULL;
    return grown != NULL ? grown : array;
}

uint32_t set_list_index(struct set_list *l, struct member_location *p)
{
    for (size_t i = 0; i < l->location_count; i++)
        if (l->member_locations[i]->uuid == p->uuid)
            return (uint32_t)i;
    l->member_locations = with_room(l, l->member_locations, l->location_count);
    DfsPb__Location *m = l->failed ? NULL : malloc(sizeof *m);
    l->failed = m == NULL;
    if (m == NULL)
        return 0;
    *m = location_message(p);
    l->member_locations[l->location_count] = m;
    return (uint32_t)l->location_count++;
}

struct listed_set {
    DfsPb__ReplicaSet set; /* first, so that the list can free it */
    DfsPb__ListedShardSet shard_sets[2], *pointers[2];
    uint32_t members[];
};

static void list_shard_sets(struct listed_set *out, const struct members *m)
{
    out->set.replicas = m->replicas;
    out->set.shard_sets = out->pointers;
    for (uint32_t i = 0; i < ARRAY_LEN(m->shard_sets) && m->shard_sets[i].id != 0; i++) {
        dfs_pb__listed_shard_set__init(&out->shard_sets[i]);
        out->shard_sets[i].id = m->shard_sets[i].id;
        out->shard_sets[i].state = m->shard_sets[i].state;
        out->pointers[out->set.n_shard_sets++] = &out->shard_sets[i];
    }
}

void set_list_add(struct set_list *l, uint32_t volume_id, const struct members *m)
{
    l->sets = with_room(l, l->sets, l->set_count);
    struct listed_set *listed = l->failed ? NULL : malloc(sizeof *listed + m->count * sizeof *listed->members);
    l->failed = listed == NULL;
    if (listed == NULL)
        return;
    DfsPb__ReplicaSet *set = &listed->set;
    dfs_pb__replica_set__init(set);
    list_shard_sets(listed, m);
    set->volume_id = volume_id;
    set->generation = m->generation;
    set->unmanaged = m->unmanaged;
    set->awaits = m->awaits;
    set->may_degrade = m->may_degrade;
    set->in_sync = listed->members;
    set->n_in_sync = m->full;
    set->backfilling = set->in_sync + m->full;
    set->n_backfilling = m->count - m->full;
    for (uint32_t i = 0; i < m->count; i++)
        set->in_sync[i] = set_list_index(l, m->v[i]);
    l->sets[l->set_count++] = set;
}

DfsPb__ShardSet *set_list_add_shard_set(struct set_list *l, uint32_t holders)
{
    l->shard_sets = with_room(l, l->shard_sets, l->shard_set_count);
    DfsPb__ShardSet *set = l->failed ? NULL : malloc(sizeof *set + holders * (sizeof *set->holders + sizeof **set->holders));
    l->failed = set == NULL;
    if (set == NULL)
        return NULL;
    dfs_pb__shard_set__init(set);
    set->holders = (DfsPb__Holder **)(set + 1);
    set->n_holders = holders;
    for (uint32_t i = 0; i < holders; i++) {
        set->holders[i] = (DfsPb__Holder *)(set->holders + holders) + i;
        dfs_pb__holder__init(set->holders[i]);
    }
    l->shard_sets[l->shard_set_count++] = set;
    return set;
}

DfsPb__SetUpdate set_list_news(const struct set_list *l)
{
    DfsPb__SetUpdate m = DFS_PB__SET_UPDATE__INIT;
    m.locations = l->member_locations;
    m.n_locations = l->location_count;
    m.sets = l->sets;
    m.n_sets = l->set_count;
    m.shard_sets = l->shard_sets;
    m.n_shard_sets = l->shard_set_count;
    return m;
}

void set_list_release(struct set_list *l)
{
    for (size_t i = 0; i < l->location_count; i++)
        free(l->member_locations[i]);
    for (size_t i = 0; i < l->set_count; i++)
        free(l->sets[i]);
    for (size_t i = 0; i < l->shard_set_count; i++)
        free(l->shard_sets[i]);
    free(l->shard_sets);
    free(l->member_locations);
    free(l->sets);
}
