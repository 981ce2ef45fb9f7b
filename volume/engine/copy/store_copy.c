/* The short calls of store_copy.h. */
#include "volume/engine/store_copy.h"

#include <string.h>

#include "needle/err.h"
#include "volume/engine/copy/copy_view.h"
#include "volume/engine/copy/ledger.h"
#include "volume/engine/store_internal.h"

/* ---- any thread ---- */

int store_copy_guard(struct store *s, uint32_t volume_id, struct copy_guard guard)
{
    uint64_t packed = ledger_guard_pack(guard);
    struct volume *v;
    int rc;

    pthread_mutex_lock(&s->lock);
    rc = key_table_set(&s->guards, volume_id, packed);
    v = store_find(s, volume_id);
    if (v != NULL)
        ledger_set_guard(v->ledger, packed);
    pthread_mutex_unlock(&s->lock);
    return rc;
}

void store_copy_shut(struct store *s, uint32_t volume_id, uint64_t time_ns)
{
    struct volume *v = store_get(s, volume_id);

    if (v != NULL)
        ledger_close(v->ledger, time_ns);
    volume_unref(v);
}

int store_copy_facts(struct store *s, uint32_t volume_id, struct copy_facts *out)
{
    struct volume *v = store_get(s, volume_id);
    int rc = v == NULL ? DFS_ENOVOLUME : copy_refusal(v);

    if (rc == 0)
        ledger_facts(v->ledger, out);
    volume_unref(v);
    return rc;
}

/* ---- on the writer ---- */

struct ledger_call {
    int (*run)(struct volume *v, const struct ledger_call *c);
    uint32_t generation;
    uint64_t time_ns;
    uint64_t *out;
};

static int run_if_open(struct volume *v, void *arg)
{
    const struct ledger_call *c = arg;
    int rc = copy_refusal(v);

    return rc != 0 ? rc : c->run(v, c);
}

static int call(struct store *s, uint32_t volume_id, struct ledger_call c)
{
    struct volume *v = store_get(s, volume_id);
    int rc = v == NULL ? DFS_ENOVOLUME : volume_try_on_writer(v, run_if_open, &c);

    volume_unref(v);
    return rc;
}

static int run_close(struct volume *v, const struct ledger_call *c)
{
    ledger_close(v->ledger, c->time_ns);
    return c->out == NULL ? 0 : ledger_digest_at(v->ledger, c->time_ns, c->out);
}

int store_copy_close(struct store *s, uint32_t volume_id, uint64_t cut_ns, uint64_t *digest)
{
    return call(s, volume_id, (struct ledger_call){run_close, .time_ns = cut_ns, .out = digest});
}

static int run_buckets(struct volume *v, const struct ledger_call *c)
{
    if (!v->ledger->kept.summed)
        return DFS_ENOTFOUND;
    memcpy(c->out, v->ledger->kept.buckets, sizeof v->ledger->kept.buckets);
    return 0;
}

int store_copy_buckets(struct store *s, uint32_t volume_id, uint64_t out[COPY_BUCKETS])
{
    return call(s, volume_id, (struct ledger_call){run_buckets, .out = out});
}

static int run_agree(struct volume *v, const struct ledger_call *c)
{
    if (ledger_guard(v->ledger).generation != c->generation)
        return DFS_ESTALE;
    ledger_agree(v->ledger, c->time_ns);
    return 0;
}

int store_copy_agree(struct store *s, uint32_t volume_id, uint32_t generation, uint64_t cut_ns)
{
    return call(s, volume_id, (struct ledger_call){run_agree, .generation = generation, .time_ns = cut_ns});
}

static int run_forget(struct volume *v, const struct ledger_call *c)
{
    struct ledger *l = v->ledger;
    uint64_t before_ns = l->kept.forgot_ns;
    int rc;

    if (c->time_ns <= before_ns)
        return 0;
    l->kept.forgot_ns = c->time_ns;
    rc = volume_index_save_ledger(v, NULL);
    if (rc != 0)
        l->kept.forgot_ns = before_ns; /* or the next call would take it for saved */
    ledger_show(l);
    return rc;
}

int store_copy_forget(struct store *s, uint32_t volume_id, uint64_t time_ns)
{
    return call(s, volume_id, (struct ledger_call){run_forget, .time_ns = time_ns});
}

static int run_inherit(struct volume *v, const struct ledger_call *c)
{
    if (v->sb.version == NEEDLE_V3)
        ledger_inherit(v->ledger, c->time_ns);
    return 0;
}

int store_copy_inherit(struct store *s, uint32_t volume_id, uint64_t time_ns)
{
    return call(s, volume_id, (struct ledger_call){run_inherit, .time_ns = time_ns});
}
