/* Chooses among the replicas of a volume that are in the trash, and has their servers mount them again. */
#include "cli/undo/dropped.h"

#include <stdio.h>

#include "net/sys/clock.h"

#define SET_PAUSE_MS    100u
#define VERSION_OF_SETS 2 /* the masters' feature version from which each dfs volume has a replica set */

/* A server that was offline has dropped its replica later than the volume was dropped. */
static bool is_better(const struct holding *h, const struct holding *than)
{
    return h->newest_ns != than->newest_ns ? h->newest_ns > than->newest_ns : h->dropped_ns < than->dropped_ns;
}

const struct holding *dropped_best(struct holdings volume)
{
    const struct holding *best = NULL;

    HOLDINGS_EACH (h, volume)
        if (h->dropped_ns != 0 && (best == NULL || is_better(h, best)))
            best = h;
    return best;
}

/* The masters accept the volume again only when every replica has been dropped or its server retired. */
static bool await_drop(struct trash_client *client, uint32_t volume_id)
{
    char waited_for[ADDR_TEXT_MAX];

    for (int poll = 0; poll < (client->status == 0 ? DROPPED_SET_POLLS : 1); poll++) {
        json_t *set = trash_replica_set(client, volume_id), *left = json_object_get(set, "Leftover");

        waited_for[0] = '\0';
        for (size_t i = 0; i < json_array_size(left); i++) {
            const char *url = json_string_value(json_array_get(left, i));

            if (url != NULL && !trash_server_is_retired(client, set, url))
                (void)snprintf(waited_for, sizeof waited_for, "%s", url);
        }
        json_decref(set);
        if (waited_for[0] == '\0')
            return true;
        clock_sleep_ms(SET_PAUSE_MS);
    }
    TRASH_FAIL(client, "volume %u waits for %s, which may have its newest replica", volume_id, waited_for);
    return false;
}

bool dropped_lacks_set(struct trash_client *client, uint32_t volume_id)
{
    json_t *set = trash_replica_set(client, volume_id);
    bool lacks =
        json_integer_value(json_object_get(set, "Level")) >= VERSION_OF_SETS && json_array_size(json_object_get(set, "Sets")) == 0;

    json_decref(set);
    return lacks;
}

void dropped_await_set(struct trash_client *client, uint32_t volume_id, int polls)
{
    for (int poll = 0; poll < polls; poll++) {
        if (!dropped_lacks_set(client, volume_id))
            return;
        clock_sleep_ms(SET_PAUSE_MS);
    }
    TRASH_FAIL(client, "the masters do not list volume %u yet: see `dfs cluster status`", volume_id);
}

/* Replicas that were stale stay in the trash; repair creates new ones. */
static uint32_t restore_equal_replicas(struct trash_client *client, struct holdings volume, const struct holding *best)
{
    const struct trash_server *last = NULL;
    uint32_t replicas = 0;

    HOLDINGS_EACH (h, volume) {
        if (h->dropped_ns == 0 || h->digest != best->digest || h->files != best->files || h->server == last)
            continue;
        DfsPb__TrashRequest q = {.time_ns = h->dropped_ns};
        last = h->server;
        h->member = !client->o->dry_run && trash_call(client, h, TRASH_SERVICE "Return", q, NULL, NULL, NULL) == 0;
        if (h->member || client->o->dry_run)
            replicas++;
        else
            TRASH_FAIL(client, "cannot restore a replica of volume %u: %s", h->volume_id, client->why);
    }
    return replicas;
}

uint32_t dropped_restore(struct trash_client *client, struct holdings volume, const struct holding *best)
{
    return await_drop(client, best->volume_id) ? restore_equal_replicas(client, volume, best) : 0;
}

void dropped_restore_if_empty(struct trash_client *client, struct holdings volume)
{
    const struct holding *best = dropped_best(volume);

    HOLDINGS_EACH (h, volume)
        if (h->served || h->member)
            return;
    if (best == NULL || !holding_was_dropped_empty(best) || best->is_s3 || client->o->dry_run)
        return;
    if (dropped_restore(client, volume, best) > 0)
        dropped_await_set(client, best->volume_id, DROPPED_SET_POLLS);
}
