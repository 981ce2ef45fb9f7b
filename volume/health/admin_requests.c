/* The HTTP requests by which an operator returns a failed disk to service, replaces it, or starts a scrub. */
#include "volume/health/admin_requests.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/err.h"
#include "volume/disks/disks.h"
#include "volume/health/sources.h"
#include "volume/maintenance/scrub.h"

void disk_clear_request(struct http_req *r, const struct health_sources *s)
{
    disks_clear_request(s->disks, r);
}

void disk_replace_request(struct http_req *r, const struct health_sources *s)
{
    disks_replace_request(s->disks, r);
}

static int order_all(const struct health_sources *s, uint32_t *ordered)
{
    struct volume_info *all;
    uint32_t count;
    int rc = store_snapshot(s->store, &all, &count);

    if (rc != 0)
        return rc;
    for (uint32_t i = 0; i < count; i++)
        *ordered += scrub_soon(s->scrub, all[i].id);
    free(all);
    return 0;
}

void scrub_request(struct http_req *r, const struct health_sources *s)
{
    struct http_params *params;
    uint64_t id = 0;
    uint32_t ordered = 0;
    char json[32];
    int rc = 0;

    if (vs_params(r, &params) != 0)
        return;
    if (params != NULL) {
        rc = http_params_u64(params, "volumeId", 0, &id);
        http_params_release(params);
    }
    if (rc != 0 || id > UINT32_MAX) {
        vs_reply_error(r, 400, "volumeId is not the number of a volume");
    } else if (id != 0 && !scrub_soon(s->scrub, (uint32_t)id)) {
        vs_reply_error(r, 404, "volume %" PRIu64 " is not on this server", id);
    } else if (id == 0 && order_all(s, &ordered) != 0) {
        vs_reply_error(r, 503, "%s", dfs_err_text(DFS_ENOMEM));
    } else {
        (void)snprintf(json, sizeof json, "{\"Volumes\":%" PRIu32 "}", id != 0 ? 1 : ordered);
        vs_reply_json(r, 202, bytes_str(json));
    }
}
