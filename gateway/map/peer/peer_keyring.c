/* Keeps the secrets of this process current.  They come from the label or from the file of a key, and never over the peer port,
 * where whoever has an old secret could read or forge them. */
#include <sodium.h>
#include <stdlib.h>

#include "gateway/map/partitions/state.h"
#include "gateway/map/relabel.h"
#include "needle/check.h"
#include "net/sys/work.h"

#define PAUSE_MS            500u /* between two reads, because anybody can cause one */
/* A gateway also reads the label without a reason, because whoever has an old secret can fake the responses to heartbeats. */
#define ROUTINE_MS          60000u
#define ROTATING_ROUTINE_MS 5000u
#define UNCONFIRMED_MS      120000u /* then it stops relaying, because permits can be faked too */

/* Reads the file of a key, which may block. */
struct key_reader {
    struct work work;
    struct partitions *set;
    struct partition_key key;
    bool is_valid;
};

/* ---- using the secrets ---- */

struct peer_secrets peer_keyring_get(struct partitions *p)
{
    struct peer_keyring *k = &owner_of(p)->keyring;

    pthread_mutex_lock(&k->lock);
    struct peer_secrets secrets = k->secrets;
    pthread_mutex_unlock(&k->lock);
    return secrets;
}

bool peer_keyring_check_step(struct partitions *p, uint64_t step)
{
    const struct peer_keyring *k = &p->keyring;
    bool is_current = step <= k->secrets.step && loop_now_ms(p->loop) < k->confirmed_ms + UNCONFIRMED_MS;

    if (!is_current)
        peer_keyring_refresh(p);
    return is_current;
}

uint32_t partitions_keys_version(struct partitions *p)
{
    return owner_of(p)->keyring.version;
}

bool partitions_keys_for(struct partitions *p, const char *purpose, struct partitions_keys *out)
{
    struct peer_keyring *k = &owner_of(p)->keyring;
    const uint8_t *text = (const uint8_t *)purpose;

    if (p->count == 0)
        return false;
    pthread_mutex_lock(&k->lock);
    crypto_generichash(out->current, sizeof out->current, text, strlen(purpose), k->secrets.current, PEER_SECRET_BYTES);
    crypto_generichash(out->other, sizeof out->other, text, strlen(purpose), k->secrets.other, PEER_SECRET_BYTES);
    out->version = k->version;
    pthread_mutex_unlock(&k->lock);
    return true;
}

void partitions_derive_key(const struct partitions *p, struct partition_key *key)
{
    peer_key_derive(p->keyring.secrets.current, key->index, key->id, key->secret);
}

/* ---- changing them ---- */

void peer_keyring_set(struct partitions *p, const struct peer_secrets *s)
{
    static const char *const news[SECRET_PHASES] = {
        [SECRET_SINGLE] = "has only its new secret",
        [SECRET_STAGED] = "also accepts a new secret",
        [SECRET_SWITCHED] = "uses its new secret, and still accepts the old one",
    };
    struct peer_keyring *k = &p->keyring;

    k->read_ms = loop_now_ms(p->loop);
    k->confirmed_ms = k->read_ms;
    if (k->version != 0 && s->step == k->secrets.step && secrets_accept(&k->secrets, s->current) &&
        secrets_accept(&k->secrets, s->other))
        return;
    if (k->version != 0 && (is_gateway(p) || p->options.waits_out_outages))
        log_info("%s '%s' now %s", is_gateway(p) ? "the peer port of" : "this client of", p->name, news[secrets_phase(s)]);
    pthread_mutex_lock(&k->lock);
    k->secrets = *s;
    k->version++;
    pthread_mutex_unlock(&k->lock);
    k->old_used_ms = k->read_ms; /* nothing is known about the time before */
}

static bool holds_label(const struct partitions *p)
{
    return p->all[0]->tenure == TENURE_HELD;
}

static void on_label(struct root_read *r, int rc)
{
    struct partitions *p = r->arg;
    struct peer_secrets secrets;
    uint32_t count;

    if (rc == 0 && partitions_read_label(r->manifest, &count, &secrets) == 0 && count == p->count)
        peer_keyring_set(p, &secrets);
    root_read_release(r);
}

static void read_label(struct partitions *p)
{
    struct root_read *r = &p->keyring.read;

    if (r->state != NULL || holds_label(p))
        return;
    *r = (struct root_read){.name = p->all[0]->name, .wants_manifest = true, .arg = p, .done = on_label};
    (void)root_read_start(p->objects, r); /* the reason for this read will come again */
}

static void read_file(struct work *w)
{
    struct key_reader *r = CONTAINER_OF(w, struct key_reader, work);
    const struct partition_key *old = r->set->options.key;

    r->is_valid = old->read_again(old->file, &r->key) && r->key.id == old->id && r->key.index == old->index;
}

static void on_file_read(struct work *w)
{
    struct key_reader *r = CONTAINER_OF(w, struct key_reader, work);
    struct partitions *p = r->set;
    struct peer_secrets secrets;

    if (r->is_valid && !p->is_freeing) {
        secrets_init(&secrets, r->key.secret);
        peer_keyring_set(p, &secrets);
    }
    sodium_memzero(r, sizeof *r);
    free(r);
    p->keyring.reader = NULL;
}

/* After a failure, the reason for this read will come again. */
static void start_reader(struct partitions *p)
{
    struct peer_keyring *k = &p->keyring;

    if (k->pool == NULL && work_pool_new("dfs-key-file", 1, &k->pool) != 0)
        return;
    k->reader = calloc(1, sizeof *k->reader);
    if (k->reader == NULL)
        return;
    k->reader->set = p;
    k->reader->work = (struct work){.loop = p->loop, .run = read_file, .done = on_file_read};
    work_submit(k->pool, &k->reader->work);
}

static void on_timer(void *arg)
{
    struct partitions *p = arg;
    struct peer_keyring *k = &p->keyring;

    k->read_ms = loop_now_ms(p->loop);
    if (p->options.key == NULL)
        read_label(p);
    else if (k->reader == NULL && p->options.key->read_again != NULL)
        start_reader(p);
}

static void plan_read(void *arg)
{
    struct partitions *p = arg;
    struct peer_keyring *k = &p->keyring;
    uint64_t passed_ms = loop_now_ms(p->loop) - k->read_ms;

    if (!p->is_freeing && !loop_timer_pending(&k->timer))
        loop_timer_set(&k->timer, PAUSE_MS - min_u64(passed_ms, PAUSE_MS));
}

void peer_keyring_refresh(struct partitions *p)
{
    if (p->owner != NULL)
        loop_signal_raise(&p->owner->keyring.doubted);
    else
        plan_read(p);
}

/* A read that has begun before this gateway took the partition may return an earlier label. */
static void adopt_own_label(struct partitions *p)
{
    struct bytes label = map_committed_label(p->all[0]->map);
    struct peer_secrets secrets;
    uint32_t count;

    root_read_cancel(&p->keyring.read);
    root_read_release(&p->keyring.read);
    if (label.p != NULL && secrets_from_label(label, &secrets, &count) == 0)
        peer_keyring_set(p, &secrets);
}

/* A lost partition 0 is created again with the label of another, which must not bring back an old secret. */
static void copy_label(struct partitions *p)
{
    uint8_t buffer[LABEL_BYTES_MAX];
    struct bytes label = secrets_to_label(&p->keyring.secrets, p->count, buffer);

    for (uint32_t i = 1; i < p->count; i++)
        if (p->all[i] != NULL && p->all[i]->tenure == TENURE_HELD)
            map_set_label(p->all[i]->map, label);
}

void peer_keyring_step(struct partitions *p)
{
    struct peer_keyring *k = &p->keyring;
    uint64_t routine_ms = secrets_phase(&k->secrets) == SECRET_SINGLE ? ROUTINE_MS : ROTATING_ROUTINE_MS;

    if (holds_label(p))
        adopt_own_label(p);
    else if (loop_now_ms(p->loop) >= k->read_ms + routine_ms)
        peer_keyring_refresh(p);
    if (k->secrets.step != 0)
        copy_label(p);
}

void peer_keyring_init(struct partitions *p)
{
    pthread_mutex_init(&p->keyring.lock, NULL);
    loop_timer_init(&p->keyring.timer, p->loop, on_timer, p);
    loop_signal_init(&p->keyring.doubted, p->loop, plan_read, p);
}

void peer_keyring_release(struct partitions *p)
{
    struct peer_keyring *k = &p->keyring;

    loop_signal_release(&k->doubted);
    work_pool_free(k->pool);
    if (k->reader != NULL)
        loop_run_posted(p->loop);
    root_read_cancel(&k->read);
    root_read_release(&k->read);
    loop_timer_release(&k->timer);
    pthread_mutex_destroy(&k->lock);
    sodium_memzero(&k->secrets, sizeof k->secrets);
}
