/* See late_write.h. */
#include "volume/replica/late_write.h"

#include <stddef.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "volume/base/stamps.h"
#include "volume/engine/store_tenants.h"
#include "volume/replica/run_write.h"

static void on_written(struct needle_write *w, int rc);

static bool is_moving(struct disk_wait *wait, uint64_t since_ms)
{
    struct late_write *l = CONTAINER_OF(wait, struct late_write, wait);
    return store_writes_are_moving(l->w.store, l->w.fid.volume_id, wait->began_ms, since_ms);
}

/* It is never dropped from here on, because other replicas may have it already. */
static int start_write(struct late_write *l)
{
    static const struct disk_wait_ops wait_ops = {.is_moving = is_moving};
    int rc = l->further_keys != 0 ? run_write_start(&l->w, &l->further_keys) : needle_write_start(&l->w);
    if (rc == 0)
        disk_wait_start(&l->wait, l->request, &wait_ops);
    return rc;
}

static void again(struct late_write *l)
{
    struct needle_write w = {
        .store = l->w.store,
        .loop = l->w.loop,
        .fid = l->w.fid,
        .is_delete = l->w.is_delete,
        .meta = l->w.meta,
        .stage = l->w.stage,
        .durability = l->w.durability,
        .explicit_ts = l->w.explicit_ts,
        .skip_cookie = l->w.skip_cookie,
        .privileged = l->w.privileged,
        .want_replaced = l->w.want_replaced,
        .undo = l->w.undo,
        .append_at_ns = l->given_ns,
        .late = true,
        .done = on_written,
    };
    l->reordered = true;
    l->w = w;
    int rc = start_write(l);
    if (rc != 0)
        l->done(l, rc);
}

static void looked(struct late_write *l, int rc)
{
    uint64_t here_ns = l->look.needle.append_at_ns;
    bool older = rc == DFS_ENOTFOUND || (rc == 0 && (here_ns < l->given_ns || !stamp_is_credible(here_ns)));
    needle_read_release(&l->look);
    if (older)
        again(l);
    else
        l->done(l, DFS_ESTALE);
}

static void on_looked(struct needle_read *look, int rc)
{
    looked(CONTAINER_OF(look, struct late_write, look), rc);
}

static void on_written(struct needle_write *w, int rc)
{
    struct late_write *l = CONTAINER_OF(w, struct late_write, w);
    disk_wait_stop(&l->wait);
    if (rc != DFS_ESTALE || l->reordered) {
        l->done(l, rc);
        return;
    }
    memset(&l->look, 0, sizeof l->look);
    l->look.store = w->store;
    l->look.loop = w->loop;
    l->look.fid = w->fid;
    l->look.meta_only = true;
    l->look.skip_cookie = true;
    l->look.done = on_looked;
    rc = needle_read_start(&l->look);
    if (rc != DFS_EAGAIN)
        looked(l, rc);
}

int late_write_start(struct late_write *l)
{
    l->given_ns = l->w.append_at_ns;
    l->reordered = l->given_ns == 0 || l->w.generation != 0; /* nothing can be late; or the writer goes by the needle itself */
    CHECK(l->reordered || l->further_keys == 0);
    l->w.done = on_written;
    return start_write(l);
}
