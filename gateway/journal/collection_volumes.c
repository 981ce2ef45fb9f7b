/* Sends one lookup at a time.  A lookup that names a collection finds only the volumes of that collection. */
#include "gateway/journal/collection_volumes.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/array.h"
#include "net/cluster/id_table.h"
#include "net/cluster/journal_register.h"

struct tested_volume {
    uint32_t id;
    enum membership membership;
    bool is_queued;
};

struct collection_volumes {
    const struct object_client *client;
    char collection[JOURNAL_NAME_MAX];
    struct id_table volumes; /* of struct tested_volume */
    uint32_t *queue;         /* of ids; the last one is next */
    uint32_t queue_count, queue_cap;

    uint32_t asked_id; /* 0 while no call is running */
    struct master_call call;
    char form[sizeof "volumeId=4294967295&collection=" + JOURNAL_NAME_MAX];
    char response[MASTER_LOOKUP_MAX];
};

static void ask_next(struct collection_volumes *c);

static void note_response(struct collection_volumes *c, enum membership membership)
{
    struct tested_volume *v = id_table_find(&c->volumes, c->asked_id);

    v->membership = membership;
    v->is_queued = false;
    c->asked_id = 0;
}

static void on_response(struct master_call *call, int rc, int status, struct bytes body)
{
    struct collection_volumes *c = CONTAINER_OF(call, struct collection_volumes, call);
    enum membership membership = MEMBERSHIP_UNKNOWN;

    if (rc == 0 && status == 200)
        membership = MEMBERSHIP_INSIDE;
    if (rc == 0 && status == 404 && master_wrong_port_text(status, body) == NULL)
        membership = MEMBERSHIP_OUTSIDE;
    note_response(c, membership);
    ask_next(c);
}

static void ask_next(struct collection_volumes *c)
{
    while (c->asked_id == 0 && c->queue_count > 0) {
        c->asked_id = c->queue[--c->queue_count];
        snprintf(c->form, sizeof c->form, "volumeId=%" PRIu32, c->asked_id);
        object_query_add(c->form, sizeof c->form, "collection", c->collection);
        c->call = (struct master_call){.path = "/dir/lookup",
                                       .form = bytes_str(c->form),
                                       .response = c->response,
                                       .response_cap = sizeof c->response,
                                       .is_urgent = true,
                                       .is_query = true,
                                       .done = on_response};
        if (master_call_start(c->client->masters, &c->call) != 0)
            note_response(c, MEMBERSHIP_UNKNOWN);
    }
}

struct collection_volumes *collection_volumes_new(const struct object_client *client, const char *collection)
{
    struct collection_volumes *c = calloc(1, sizeof *c);

    if (c == NULL)
        return NULL;
    c->client = client;
    snprintf(c->collection, sizeof c->collection, "%s", collection);
    return c;
}

enum membership collection_volumes_test(struct collection_volumes *c, uint32_t volume_id)
{
    if (volume_id == 0)
        return MEMBERSHIP_OUTSIDE;
    struct tested_volume *v = id_table_get(&c->volumes, volume_id, sizeof *v);

    if (v == NULL)
        return MEMBERSHIP_UNKNOWN;
    if (v->membership != MEMBERSHIP_UNKNOWN || v->is_queued || !ARRAY_RESERVE(c->queue, c->queue_cap, c->queue_count + 1ull))
        return v->membership;
    v->is_queued = true;
    c->queue[c->queue_count++] = volume_id;
    ask_next(c);
    return MEMBERSHIP_UNKNOWN;
}

bool collection_volumes_is_asking(const struct collection_volumes *c)
{
    return c->asked_id != 0;
}

void collection_volumes_free(struct collection_volumes *c)
{
    if (c == NULL)
        return;
    if (c->asked_id != 0)
        master_call_cancel(&c->call);
    id_table_release(&c->volumes);
    free(c->queue);
    free(c);
}
