/* Serves ScrubVolume, which runs the server's own scrub at once and returns a report. */
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "volume/grpc/access.h"
#include "volume/grpc/calls.h"
#include "volume/maintenance/scrub.h"

#define DETAILS_MAX 1000u

struct report {
    struct rpc *call;
    VolumeServerPb__ScrubVolumeResponse m;
    char *details[DETAILS_MAX];
};

static void add_detail(void *arg, const char *what)
{
    struct report *r = arg;
    char *text = r->m.n_details < DETAILS_MAX ? strdup(what) : NULL;
    if (text == NULL)
        return;
    for (char *p = text; *p != '\0'; p++)
        if ((unsigned char)*p > 127)
            *p = '?'; /* a path may not be valid UTF-8, and the caller would reject the whole response */
    r->details[r->m.n_details++] = text;
}

static void tell_of(struct report *r, uint32_t volume_id, const char *what)
{
    char text[96];
    snprintf(text, sizeof text, "volume %u %s", volume_id, what);
    add_detail(r, text);
}

static bool is_cancelled(void *arg)
{
    return rpc_gone(((struct report *)arg)->call);
}

static int scrub_one(struct report *r, uint32_t volume_id)
{
    struct rpc *c = r->call;
    const VolumeServerPb__ScrubVolumeRequest *q = c->request;
    struct scrub_order order = {.volume_id = volume_id, .found = add_detail, .cancelled = is_cancelled, .arg = r};
    order.index_only = q->mode == VOLUME_SERVER_PB__VOLUME_SCRUB_MODE__INDEX;
    int rc = scrub_now(deps_of(c)->scrub, &order);
    if (rc == DFS_EIO)
        tell_of(r, volume_id, "cannot be read");
    else if (rc != 0)
        return rc == DFS_ENOVOLUME && q->n_volume_ids == 0 ? 0 : rc;
    r->m.total_volumes++;
    r->m.total_files += order.rows;
    if (rc == 0 && order.corrupt == 0)
        return 0;
    r->m.broken_volume_ids[r->m.n_broken_volume_ids++] = volume_id;
    if (q->mark_broken_volumes_readonly) {
        rc = store_mark(deps_of(c)->store, volume_id, VOLUME_MARK_READONLY, true);
        tell_of(r, volume_id, rc == 0 ? "is now read-only" : "cannot be marked read-only");
    }
    return 0;
}

static int scrub_each(struct rpc *c, const struct volume_info *all, size_t count)
{
    const VolumeServerPb__ScrubVolumeRequest *q = c->request;
    struct report r = {.call = c, .m = VOLUME_SERVER_PB__SCRUB_VOLUME_RESPONSE__INIT};
    r.m.details = r.details;
    r.m.broken_volume_ids = calloc(count + 1, sizeof *r.m.broken_volume_ids);
    int rc = r.m.broken_volume_ids == NULL ? DFS_ENOMEM : 0;
    for (size_t i = 0; i < count && rc == 0; i++) {
        uint32_t id = all != NULL ? all[i].id : q->volume_ids[i];
        if (all == NULL || !c->is_keyless || all[i].role == COLLECTION_USER)
            rc = access_failed(c, id, scrub_one(&r, id));
    }
    if (rc == 0)
        rc = rpc_send(c, &r.m.base);
    for (size_t i = 0; i < r.m.n_details; i++)
        free(r.details[i]);
    free(r.m.broken_volume_ids);
    return rc;
}

static int scrub_volume(struct rpc *c)
{
    const VolumeServerPb__ScrubVolumeRequest *q = c->request;
    struct volume_info *all = NULL;
    uint32_t count = (uint32_t)q->n_volume_ids;
    if (q->mode != VOLUME_SERVER_PB__VOLUME_SCRUB_MODE__INDEX && q->mode != VOLUME_SERVER_PB__VOLUME_SCRUB_MODE__FULL &&
        q->mode != VOLUME_SERVER_PB__VOLUME_SCRUB_MODE__LOCAL && q->mode != VOLUME_SERVER_PB__VOLUME_SCRUB_MODE__READS)
        return rpc_fail(c, DFS_EINVAL, "unsupported volume scrub mode %d", (int)q->mode);
    int rc = count == 0 ? store_snapshot(deps_of(c)->store, &all, &count) : 0;
    if (rc == 0)
        rc = scrub_each(c, all, count);
    free(all);
    return rc;
}

const struct rpc_method scrub_calls[] = {
    {SERVICE "ScrubVolume", PERM_LEGACY, RPC_CHANGES, RPC_ON_THREAD, REQUEST(scrub_volume), scrub_volume, 0},
    {0},
};
