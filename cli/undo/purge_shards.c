/* Has the leader replace the shard sets of a volume, and follows its progress. */
#include "cli/undo/purge_shards.h"

#include <stdio.h>

#include "cli/admin/admin_call.h"
#include "needle/erasure/manifest.h"
#include "net/sys/clock.h"

/* The feature version of the Raft log from which there may be shard sets. */
#define VERSION_OF_SHARDS 6
#define POLL_MS           250u
#define REMIND_MS         15000u
/* A rejected request is repeated, because the leader may not have heard yet of the space that the previous volume has freed. */
#define RETRY_MS    1000u
#define REJECTED_MS 10000u
/* The wait ends if the leader reports the same for this long. */
#define UNCHANGED_MS      (10u * 60 * 1000)

/* What the leader says about one volume. */
struct coding {
    json_t *response; /* NULL if there is no such volume */
    struct shard_set_ids sets;
    uint64_t current; /* 0 = none */
    bool is_at_rest;  /* it is coded, and nothing is being encoded or converted */
};

static bool has_text(const json_t *object, const char *key, const char *text)
{
    const char *value = json_string_value(json_object_get(object, key));

    return value != NULL && strcmp(value, text) == 0;
}

/* Returns false if the leader did not say; admin->error has the reason. */
static bool ask_leader(struct admin *admin, uint32_t volume_id, struct coding *out)
{
    struct admin_target target = admin_target("/ec/status");
    size_t i;
    json_t *set;

    admin_target_number(&target, "volume", volume_id);
    struct coding c = {.response = admin_get(admin, &target)};
    const json_t *volume = json_object_get(c.response, "Volume");
    c.is_at_rest = has_text(volume, "Stage", "coded");
    json_array_foreach(json_object_get(volume, "ShardSets"), i, set)
    {
        const json_t *text = json_object_get(set, "Id");
        uint64_t id;

        if (c.sets.count == SHARD_SET_IDS_MAX ||
            shard_set_id_parse(bytes_of(json_string_value(text), json_string_length(text)), &id) != 0)
            continue;
        c.sets.v[c.sets.count++] = id;
        if (has_text(set, "State", "current"))
            c.current = id;
    }
    *out = c;
    return c.response != NULL || (admin->http_status == 404 && !admin->is_too_old);
}

static bool contains(const struct shard_set_ids *ids, uint64_t id)
{
    for (size_t i = 0; i < ids->count; i++)
        if (ids->v[i] == id)
            return true;
    return false;
}

static bool has_none_of(const struct coding *c, const struct shard_set_ids *ids)
{
    for (size_t i = 0; i < ids->count; i++)
        if (contains(&c->sets, ids->v[i]))
            return false;
    return true;
}

static bool request_encoding(struct admin *admin, uint32_t volume_id)
{
    struct admin_target target = admin_target("/ec/encode");

    admin_target_number(&target, "volume", volume_id);
    json_t *response = admin_post(admin, &target);
    bool accepted = response != NULL;

    json_decref(response);
    return accepted;
}

/* An encode or a decode is due, and will replace the shard set without a request. */
static bool is_waiting(const struct coding *c)
{
    return json_integer_value(json_object_get(json_object_get(c->response, "Coding"), "Waiting")) > 0;
}

/* The indented lines list the shards. */
static void print_story(const struct coding *c)
{
    size_t i;
    json_t *line;

    json_array_foreach(json_object_get(c->response, "Story"), i, line)
    {
        if (json_is_string(line) && json_string_value(line)[0] != ' ')
            puts(json_string_value(line));
    }
    (void)fflush(stdout);
}

/* The request is repeated, because a new leader does not know of it, and an encoding that was under way does not satisfy it. */
static bool await_retirement(struct trash_client *client, struct admin *admin, uint32_t volume_id, struct coding *c)
{
    const struct shard_set_ids former = c->sets;
    uint64_t changed_ms = clock_mono_ms(), printed_ms = changed_ms, next_request_ms = 0;
    uint64_t give_up_ms = 0; /* 0 unless the last request has failed, and no encoding has begun since */

    while (!has_none_of(c, &former)) {
        uint64_t now_ms = clock_mono_ms();
        struct coding next;

        if (!c->is_at_rest || !contains(&former, c->current)) {
            give_up_ms = 0;
        } else if (now_ms >= next_request_ms) {
            bool failed = !request_encoding(admin, volume_id) && !is_waiting(c);

            give_up_ms = !failed ? 0 : give_up_ms != 0 ? give_up_ms : now_ms + REJECTED_MS;
            next_request_ms = now_ms + (failed ? RETRY_MS : REMIND_MS);
            if (failed && clock_mono_ms() >= give_up_ms) {
                TRASH_FAIL(client, "volume %u is not purged, because it cannot be encoded again: %s", volume_id, admin->error);
                return false;
            }
        }
        if (now_ms - printed_ms >= REMIND_MS) {
            printed_ms = now_ms;
            print_story(c);
        }
        if (now_ms - changed_ms > UNCHANGED_MS) {
            TRASH_FAIL(client, "volume %u is not purged, because its former shards are still needed: see `dfs ec status`",
                       volume_id);
            return false;
        }
        clock_sleep_ms(POLL_MS);
        if (!ask_leader(admin, volume_id, &next))
            continue;
        if (!json_equal(next.response, c->response))
            changed_ms = now_ms;
        json_decref(c->response);
        *c = next;
    }
    return true;
}

static bool renew(struct trash_client *client, struct admin *admin, uint32_t volume_id, struct shard_set_ids *fresh)
{
    struct coding c;
    bool done = ask_leader(admin, volume_id, &c);

    if (!done) {
        TRASH_FAIL(client, "volume %u is not purged, because the leader does not say whether it has shards: %s", volume_id,
                   admin->error);
    } else if (c.sets.count > 0 && client->o->dry_run) {
        printf("Volume %u has shards, and would be encoded again.\n", volume_id);
    } else if (c.sets.count > 0 && client->misses_servers) { /* the next run would have to encode it once more */
        TRASH_FAIL(client, "volume %u has shards, and is left unchanged until all servers and directories are back", volume_id);
        done = false;
    } else if (c.sets.count > 0) {
        printf("Volume %u has shards, and is being encoded again.\n", volume_id);
        (void)fflush(stdout);
        done = await_retirement(client, admin, volume_id, &c);
        *fresh = c.sets;
    }
    json_decref(c.response);
    return done;
}

bool purge_may_find_shards(const struct trash_client *client)
{
    return json_integer_value(json_object_get(json_object_get(client->master.status, "Group"), "Level")) >= VERSION_OF_SHARDS;
}

bool purge_renew_shards(struct trash_client *client, uint32_t volume_id, struct shard_set_ids *fresh)
{
    struct admin admin;

    if (admin_open(&admin, client->tool, client->o) != 0) {
        client->status = 1;
        return false;
    }
    admin.is_quiet = true;
    bool done = renew(client, &admin, volume_id, fresh);
    admin_close(&admin);
    return done;
}
