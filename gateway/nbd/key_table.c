/* Fetches the keys page by page, and then replaces the copy at once. */
#include "gateway/nbd/key_table.h"

#include <pthread.h>
#include <sodium.h>
#include <stdio.h>

#include "needle/err.h"
#include "net/keyring.h"

#define PAUSE_MS 20u /* between two rounds, so that clients without a key cannot load the masters */

static_assert(TLS_PSK_BYTES == DISK_KEY_SECRET_BYTES, "a key's secret is the pre-shared key");

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* the first loop needs it only to change the copy */
static struct disk_keys copy;
static bool has_response; /* with a configured cluster key, only a response tells this process to encrypt */

static void replace_copy(struct disk_keys *next)
{
    pthread_mutex_lock(&lock);
    disk_keys_release(&copy);
    copy = *next;
    pthread_mutex_unlock(&lock);
    *next = (struct disk_keys){0};
}

static void on_page(struct register_call *call, int rc)
{
    struct key_table *t = call->arg;
    bool has_changed = rc == 0 && call->keys_version != copy.version;

    if (has_changed && (rc = register_call_take_keys(call, &t->next)) == DFS_EAGAIN) {
        loop_timer_set(&t->timer, 0);
        return;
    }
    if (has_changed && rc == 0)
        replace_copy(&t->next);
    disk_keys_release(&t->next);
    t->is_loaded |= rc == 0 || rc == DFS_EUNSUPPORTED;
    t->is_running = false;
    t->rounds++;
    loop_timer_set(&t->timer, PAUSE_MS);
    t->refreshed(t, has_changed && rc == 0);
}

static void on_empty_page(struct register_call *call, int rc)
{
    struct key_table *t = call->arg;

    has_response = rc == 0;
    if (has_response)
        loop_timer_set(&t->timer, 0);
    else
        on_page(call, rc);
}

static void fetch_page(void *arg)
{
    struct key_table *t = arg;
    const struct object_client *objects = t->client->objects;

    if (!t->is_running && !t->is_wanted)
        return;
    t->is_wanted &= t->is_running;
    t->is_running = true;
    register_call_list_keys(&t->call, &t->next, &t->page);
    t->call.keys_version = copy.version;
    t->call.is_poll = true;
    t->call.arg = t;
    t->call.done = on_page;
    if (!has_response && keyring_count() != 0 && !keyring_is_generated()) {
        t->call.key.id = UINT64_MAX; /* no key comes after it */
        t->call.done = on_empty_page;
    }
    int rc = objects->masters != NULL ? register_call_start(objects, &t->call) : DFS_EUNAVAILABLE;
    if (rc != 0)
        on_page(&t->call, rc);
}

void key_table_start(struct key_table *t)
{
    loop_timer_init(&t->timer, t->client->objects->loop, fetch_page, t);
}

uint64_t key_table_refresh(struct key_table *t)
{
    t->is_wanted = true;
    if (!t->is_running && !loop_timer_pending(&t->timer))
        loop_timer_set(&t->timer, 0);
    return t->rounds + 1 + t->is_running;
}

void key_table_note_version(struct key_table *t, uint64_t version)
{
    if (version == copy.version)
        t->is_loaded = true;
    else
        key_table_refresh(t);
}

void key_table_stop(struct key_table *t)
{
    register_call_cancel(&t->call);
    loop_timer_release(&t->timer);
    disk_keys_release(&t->next);
}

void key_table_release(struct key_table *t)
{
    key_table_stop(t);
    replace_copy(&t->next);
}

static bool find(uint64_t id, struct disk_key *out)
{
    pthread_mutex_lock(&lock);
    const struct disk_key *key = disk_keys_find(&copy, id);
    if (key != NULL)
        *out = *key;
    pthread_mutex_unlock(&lock);
    return key != NULL;
}

bool key_table_find(struct bytes identity, struct disk_key *out)
{
    uint64_t id;

    return key_id_parse(identity, &id) && find(id, out);
}

bool key_table_find_psk(struct bytes identity, struct tls_psk *out)
{
    struct disk_key key;

    if (!key_table_find(identity, &key))
        return false;
    snprintf(out->identity, sizeof out->identity, DISK_KEY_ID_FORMAT, key.id);
    return sodium_hex2bin(out->secret, sizeof out->secret, key.secret, strlen(key.secret), NULL, NULL, NULL) == 0;
}

bool key_table_has(uint64_t id)
{
    return find(id, &(struct disk_key){0});
}
