/* An index of the locations that are committed or proposed, by uuid or address. */
#include "master/base/locations.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/crc.h"

#define BUCKETS (FSM_LOCATIONS_MAX / 8)

struct known_location {
    struct known_location *next;
    uint32_t number;
    const struct data_node *proposed_at; /* NULL: its server is the one in the log */
    char key[];
};

static const char *key_of(const struct fsm_location *location)
{
    return location->uuid[0] != '\0' ? location->uuid : location->server;
}

/* The hash chain link at which the key is, or would be added. */
static struct known_location **slot_of(struct locations *p, const char *key)
{
    struct known_location **at = &p->buckets[crc32c(0, key, strlen(key)) % BUCKETS];

    while (*at != NULL && strcmp((*at)->key, key) != 0)
        at = &(*at)->next;
    return at;
}

/* Finds it, or makes it with number 0; NULL without room. */
static struct known_location *get(struct locations *p, const char *key)
{
    size_t bytes = strlen(key) + 1;
    struct known_location **at = slot_of(p, key);

    if (*at == NULL && p->count < FSM_LOCATIONS_MAX && (*at = calloc(1, sizeof **at + bytes)) != NULL)
        memcpy((*at)->key, key, bytes);
    return *at;
}

void locations_clear(struct locations *p)
{
    for (uint32_t i = 0; p->buckets != NULL && i < BUCKETS; i++) {
        for (struct known_location *k = p->buckets[i], *next; k != NULL; k = next) {
            next = k->next;
            free(k);
        }
    }
    free(p->buckets);
    p->buckets = NULL;
    p->count = 0;
}

static bool load(struct locations *p)
{
    const struct fsm *fsm = raft_cluster_fsm(p->raft);

    if (p->buckets != NULL)
        return true;
    p->buckets = calloc(BUCKETS, sizeof *p->buckets);
    if (p->buckets == NULL)
        return false;
    for (uint32_t i = 0; i < fsm->location_count; i++) {
        struct known_location *k = get(p, key_of(&fsm->locations[i]));

        if (k == NULL) {
            locations_clear(p);
            return false;
        }
        k->number = i + 1;
    }
    for (struct data_node *n = p->topology->nodes; n != NULL; n = n->next)
        n->location = 0;
    p->count = fsm->location_count;
    return true;
}

static void on_entered(void *arg, int rc, const char *)
{
    struct locations *p = arg;

    p->proposed--;
    if (rc != 0) /* later numbers would leave a gap */
        locations_clear(p);
}

/* n NULL: its server is not up. */
static uint32_t enter_dir(struct locations *p, const struct data_node *n, const char *uuid, const char *server,
                          enum location_use use)
{
    const struct fsm *fsm = raft_cluster_fsm(p->raft);
    struct entry e = {.op = ENTRY_LOCATION, .location = {.use = use}};
    struct known_location *k;
    const struct fsm_location *committed;

    snprintf(e.location.uuid, sizeof e.location.uuid, "%s", uuid);
    snprintf(e.location.server, sizeof e.location.server, "%s", server);
    k = get(p, key_of(&e.location));
    if (k == NULL)
        return 0;
    if (n == NULL && k->number != 0)
        return k->number;
    committed = k->number != 0 && k->number <= fsm->location_count ? &fsm->locations[k->number - 1] : NULL;
    if (committed != NULL && committed->use == LOCATION_REPLACED) /* it is back after all, and is registered again */
        committed = NULL;
    if (k->proposed_at != NULL ? k->proposed_at == n : committed != NULL && strcmp(committed->server, server) == 0)
        return k->number;
    e.location.number = k->number != 0 ? k->number : p->count + 1;
    if (committed != NULL)
        e.location.use = committed->use;
    if (raft_cluster_propose(p->raft, &e, on_entered, p) != 0)
        return 0;
    p->proposed++;
    p->count += k->number == 0;
    k->number = e.location.number;
    k->proposed_at = n;
    return k->number;
}

uint32_t locations_enter(struct locations *p, struct data_node *n)
{
    if (!load(p))
        return 0;
    if (n->location != 0)
        return n->location;
    uint32_t first = 0;

    while (first + 1 < n->uuid_count && n->uuids[first].placeholder)
        first++;
    n->location = enter_dir(p, n, n->uuid_count > 0 ? n->uuids[first].text : "", n->url, LOCATION_IN_USE);
    for (uint32_t i = first + 1; i < n->uuid_count; i++)
        if (!n->uuids[i].placeholder) /* on a single server it would later be reported as lost */
            enter_dir(p, n, n->uuids[i].text, n->url, LOCATION_IN_USE);
    return n->location;
}

void locations_enter_absent(struct locations *p, const char *uuid, const char *server, enum location_use use)
{
    if (load(p) && p->proposed < LOCATIONS_PROPOSED_MAX)
        enter_dir(p, NULL, uuid, server, use);
}

uint32_t locations_find(struct locations *p, const char *uuid, const char *server)
{
    const struct fsm *fsm = raft_cluster_fsm(p->raft);
    const struct known_location *k = load(p) ? *slot_of(p, uuid[0] != '\0' ? uuid : server) : NULL;

    if (k == NULL || k->number == 0 || k->number > fsm->location_count)
        return 0;
    return strcmp(key_of(&fsm->locations[k->number - 1]), k->key) == 0 ? k->number : 0;
}

void locations_sweep(struct locations *p)
{
    if (raft_view(p->raft)->trouble[0] != '\0')
        return;
    for (struct data_node *n = p->topology->nodes; n != NULL && p->proposed < LOCATIONS_PROPOSED_MAX; n = n->next)
        if (n->up)
            locations_enter(p, n);
}

struct data_node *locations_server(const struct locations *p, uint32_t number)
{
    const struct fsm *fsm = raft_cluster_fsm(p->raft);
    struct data_node *n;

    if (number == 0 || number > fsm->location_count)
        return NULL;
    n = topology_uuid_owner(p->topology, NULL, bytes_str(fsm->locations[number - 1].uuid));
    if (n == NULL)
        n = topology_find_node(p->topology, bytes_str(fsm->locations[number - 1].server));
    return n != NULL && n->up ? n : NULL;
}

bool locations_is_lost(const struct locations *p, const struct fsm_location *location)
{
    const struct data_node *n = topology_node_at(p->topology, bytes_str(location->server));

    return location->use != LOCATION_REPLACED && location->uuid[0] != '\0' && n != NULL && n->up && n->uuid_count > 0 &&
           topology_uuid_owner(p->topology, NULL, bytes_str(location->uuid)) == NULL;
}

/* Returns whether the location is lost, and an entry was proposed for it. */
static bool give_up(struct locations *p, const struct fsm_location *location)
{
    struct entry e = {.op = ENTRY_LOCATION, .location = *location};
    struct known_location *k = locations_is_lost(p, location) ? get(p, key_of(location)) : NULL;

    e.location.use = LOCATION_REPLACED;
    if (k == NULL || p->proposed >= LOCATIONS_PROPOSED_MAX || raft_cluster_propose(p->raft, &e, on_entered, p) != 0)
        return false;
    k->proposed_at = NULL;
    p->proposed++;
    return true;
}

bool locations_give_up(struct locations *p, const char *uuid, const char *server)
{
    uint32_t number = uuid[0] != '\0' ? locations_find(p, uuid, server) : 0;
    const struct fsm_location *location = number != 0 ? &raft_cluster_fsm(p->raft)->locations[number - 1] : NULL;

    return location != NULL && strcmp(location->server, server) == 0 && give_up(p, location);
}
