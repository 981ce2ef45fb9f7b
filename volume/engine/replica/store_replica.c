/* The calls of store_replica.h that only read or update the digest state. */
#include "volume/engine/store_replica.h"

#include <string.h>

#include "needle/err.h"
#include "volume/engine/core/store_internal.h"
#include "volume/engine/digest/digest_state.h"
#include "volume/engine/replica/replica_view.h"

/* ---- any thread ---- */

int store_replica_guard(struct store *s, uint32_t volume_id, struct replica_guard guard)
{
    uint64_t packed = digest_state_guard_pack(guard);
    struct volume *v;
    int rc;

    pthread_mutex_lock(&s->lock);
    rc = key_table_set(&s->guards, volume_id, packed);
    v = store_find(s, volume_id);
    if (v != NULL)
        digest_state_set_guard(v->digest_state, packed);
    pthread_mutex_unlock(&s->lock);
    return rc;
}

void store_replica_close_async(struct store *s, uint32_t volume_id, uint64_t time_ns)
{
    pthread_mutex_lock(&s->lock); /* store_table_replace() passes the watermark on under this lock */
    struct volume *v = store_find(s, volume_id);

    if (v != NULL)
        digest_state_close(v->digest_state, time_ns);
    pthread_mutex_unlock(&s->lock);
}

int store_replica_facts(struct store *s, uint32_t volume_id, struct replica_facts *out)
{
    struct volume *v = store_get(s, volume_id);
    int rc = v == NULL ? DFS_ENOVOLUME : replica_access_error(v);

    if (rc == 0)
        digest_state_facts(v->digest_state, out);
    volume_unref(v);
    return rc;
}

/* ---- on the writer ---- */

struct digest_call {
    int (*run)(struct volume *v, const struct digest_call *c);
    uint32_t generation;
    uint64_t time_ns;
    uint64_t *out;
};

static int run_if_open(struct volume *v, void *arg)
{
    const struct digest_call *c = arg;
    int rc = replica_access_error(v);

    return rc != 0 ? rc : c->run(v, c);
}

static int call(struct store *s, uint32_t volume_id, struct digest_call c)
{
    struct volume *v = store_get(s, volume_id);
    int rc = v == NULL ? DFS_ENOVOLUME : volume_try_on_writer(v, run_if_open, &c);

    volume_unref(v);
    return rc;
}

static int run_close(struct volume *v, const struct digest_call *c)
{
    digest_state_close(v->digest_state, c->time_ns);
    return c->out == NULL ? 0 : digest_state_at(v->digest_state, c->time_ns, c->out);
}

int store_replica_close(struct store *s, uint32_t volume_id, uint64_t watermark_ns, uint64_t *digest)
{
    return call(s, volume_id, (struct digest_call){.run = run_close, .time_ns = watermark_ns, .out = digest});
}

static int run_buckets(struct volume *v, const struct digest_call *c)
{
    if (!v->digest_state->kept.summed)
        return DFS_ENOTFOUND;
    memcpy(c->out, v->digest_state->kept.buckets, sizeof v->digest_state->kept.buckets);
    return 0;
}

int store_replica_buckets(struct store *s, uint32_t volume_id, uint64_t out[DIGEST_BUCKETS])
{
    return call(s, volume_id, (struct digest_call){.run = run_buckets, .out = out});
}

static int run_agree(struct volume *v, const struct digest_call *c)
{
    if (digest_state_guard(v->digest_state).generation != c->generation)
        return DFS_ESTALE;
    digest_state_agree(v->digest_state, c->time_ns);
    return 0;
}

int store_replica_agree(struct store *s, uint32_t volume_id, uint32_t generation, uint64_t watermark_ns)
{
    return call(s, volume_id, (struct digest_call){.run = run_agree, .generation = generation, .time_ns = watermark_ns});
}

static int run_forget(struct volume *v, const struct digest_call *c)
{
    struct digest_state *state = v->digest_state;
    uint64_t before_ns = state->kept.forgot_ns;
    int rc;

    if (c->time_ns <= before_ns)
        return 0;
    state->kept.forgot_ns = c->time_ns;
    rc = volume_index_save_digest(v, NULL);
    if (rc != 0)
        state->kept.forgot_ns = before_ns; /* otherwise the next call would assume that it is saved */
    digest_state_publish(state);
    return rc;
}

int store_replica_forget(struct store *s, uint32_t volume_id, uint64_t time_ns)
{
    return call(s, volume_id, (struct digest_call){.run = run_forget, .time_ns = time_ns});
}

static int run_inherit(struct volume *v, const struct digest_call *c)
{
    if (v->sb.version == NEEDLE_V3)
        digest_state_inherit(v->digest_state, c->time_ns);
    return 0;
}

int store_replica_inherit(struct store *s, uint32_t volume_id, uint64_t time_ns)
{
    return call(s, volume_id, (struct digest_call){.run = run_inherit, .time_ns = time_ns});
}
