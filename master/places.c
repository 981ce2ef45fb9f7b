/* An index of the agreed places that runs ahead of the log: see places.h. */
#include "master/places.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/crc.h"

#define BUCKETS (AGREED_PLACES_MAX / 8)

struct known_place {
    struct known_place *next;
    uint32_t number;
    const struct data_node *proposed_at; /* NULL: it is where the log says */
    char key[];
};

static const char *key_of(const struct agreed_place *place)
{
    return place->uuid[0] != '\0' ? place->uuid : place->server;
}

/* Where it is, or would be. */
static struct known_place **slot_of(struct places *p, const char *key)
{
    struct known_place **at = &p->buckets[crc32c(0, key, strlen(key)) % BUCKETS];

    while (*at != NULL && strcmp((*at)->key, key) != 0)
        at = &(*at)->next;
    return at;
}

/* Finds it, or makes it with number 0; NULL without room. */
static struct known_place *get(struct places *p, const char *key)
{
    size_t bytes = strlen(key) + 1;
    struct known_place **at = slot_of(p, key);

    if (*at == NULL && p->count < AGREED_PLACES_MAX && (*at = calloc(1, sizeof **at + bytes)) != NULL)
        memcpy((*at)->key, key, bytes);
    return *at;
}

void places_clear(struct places *p)
{
    for (uint32_t i = 0; p->buckets != NULL && i < BUCKETS; i++) {
        for (struct known_place *k = p->buckets[i], *next; k != NULL; k = next) {
            next = k->next;
            free(k);
        }
    }
    free(p->buckets);
    p->buckets = NULL;
    p->count = 0;
}

static bool load(struct places *p)
{
    const struct agreed *a = group_agreed(p->group);

    if (p->buckets != NULL)
        return true;
    p->buckets = calloc(BUCKETS, sizeof *p->buckets);
    if (p->buckets == NULL)
        return false;
    for (uint32_t i = 0; i < a->place_count; i++) {
        struct known_place *k = get(p, key_of(&a->places[i]));

        if (k == NULL) {
            places_clear(p);
            return false;
        }
        k->number = i + 1;
    }
    for (struct data_node *n = p->topology->nodes; n != NULL; n = n->next)
        n->place = 0;
    p->count = a->place_count;
    return true;
}

static void on_entered(void *arg, int rc, const char *why)
{
    struct places *p = arg;

    (void)why;
    p->proposed--;
    if (rc != 0) /* the numbers behind it would leave a gap */
        places_clear(p);
}

/* n NULL: its server is not up. */
static uint32_t enter_folder(struct places *p, const struct data_node *n, const char *uuid, const char *server)
{
    const struct agreed *a = group_agreed(p->group);
    struct entry e = {.op = ENTRY_PLACE, .place = {.use = PLACE_IN_USE}};
    struct known_place *k;
    const struct agreed_place *agreed;

    snprintf(e.place.uuid, sizeof e.place.uuid, "%s", uuid);
    snprintf(e.place.server, sizeof e.place.server, "%s", server);
    k = get(p, key_of(&e.place));
    if (k == NULL)
        return 0;
    if (n == NULL && k->number != 0)
        return k->number;
    agreed = k->number != 0 && k->number <= a->place_count ? &a->places[k->number - 1] : NULL;
    if (agreed != NULL && agreed->use == PLACE_REPLACED) /* it is back after all, and is entered anew */
        agreed = NULL;
    if (k->proposed_at != NULL ? k->proposed_at == n : agreed != NULL && strcmp(agreed->server, server) == 0)
        return k->number;
    e.place.number = k->number != 0 ? k->number : p->count + 1;
    if (agreed != NULL)
        e.place.use = agreed->use;
    if (group_propose(p->group, &e, on_entered, p) != 0)
        return 0;
    p->proposed++;
    p->count += k->number == 0;
    k->number = e.place.number;
    k->proposed_at = n;
    return k->number;
}

uint32_t places_enter(struct places *p, struct data_node *n)
{
    if (!load(p))
        return 0;
    if (n->place != 0)
        return n->place;
    n->place = enter_folder(p, n, n->uuid_count > 0 ? n->uuids[0].text : "", n->url);
    for (uint32_t i = 1; i < n->uuid_count; i++)
        enter_folder(p, n, n->uuids[i].text, n->url);
    return n->place;
}

void places_enter_absent(struct places *p, const char *uuid, const char *server)
{
    if (load(p) && p->proposed < PLACES_PROPOSED_MAX)
        enter_folder(p, NULL, uuid, server);
}

uint32_t places_find(struct places *p, const char *uuid, const char *server)
{
    const struct agreed *a = group_agreed(p->group);
    const struct known_place *k = load(p) ? *slot_of(p, uuid[0] != '\0' ? uuid : server) : NULL;

    if (k == NULL || k->number == 0 || k->number > a->place_count)
        return 0;
    return strcmp(key_of(&a->places[k->number - 1]), k->key) == 0 ? k->number : 0;
}

void places_sweep(struct places *p)
{
    if (group_view(p->group)->trouble[0] != '\0')
        return;
    for (struct data_node *n = p->topology->nodes; n != NULL && p->proposed < PLACES_PROPOSED_MAX; n = n->next)
        if (n->up)
            places_enter(p, n);
}

struct data_node *places_server(const struct places *p, uint32_t number)
{
    const struct agreed *a = group_agreed(p->group);
    struct data_node *n;

    if (number == 0 || number > a->place_count)
        return NULL;
    n = topology_uuid_owner(p->topology, NULL, bytes_str(a->places[number - 1].uuid));
    if (n == NULL)
        n = topology_find_node(p->topology, bytes_str(a->places[number - 1].server));
    return n != NULL && n->up ? n : NULL;
}

bool places_is_lost(const struct places *p, const struct agreed_place *place)
{
    const struct data_node *n = topology_node_at(p->topology, bytes_str(place->server));

    return place->use != PLACE_REPLACED && place->uuid[0] != '\0' && n != NULL && n->up && n->uuid_count > 0 &&
           topology_uuid_owner(p->topology, NULL, bytes_str(place->uuid)) == NULL;
}

uint32_t places_give_up_lost(struct places *p)
{
    const struct agreed *a = group_agreed(p->group);
    uint32_t count = 0;

    for (uint32_t i = 0; i < a->place_count && p->proposed < PLACES_PROPOSED_MAX && load(p); i++) {
        struct entry e = {.op = ENTRY_PLACE, .place = a->places[i]};
        struct known_place *k = places_is_lost(p, &e.place) ? get(p, key_of(&e.place)) : NULL;

        e.place.use = PLACE_REPLACED;
        if (k == NULL || group_propose(p->group, &e, on_entered, p) != 0)
            continue;
        k->proposed_at = NULL;
        p->proposed++;
        count++;
    }
    return count;
}
