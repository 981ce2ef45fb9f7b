/* The route by which an operator ends the hold-down time of a failed disk. */
#include "volume/health/disk_clear.h"

#include <inttypes.h>

#include "net/sys/disk_monitor.h"
#include "volume/engine/store_health.h"
#include "volume/http/handlers.h"

void disk_clear_request(struct http_req *r)
{
    struct store *store = vs_of(r)->store;
    char cause[DISK_STATUS_TEXT_MAX];
    struct location_info info;
    struct http_params *params;
    uint64_t id = UINT64_MAX;
    int rc = 0;

    if (vs_params(r, &params) != 0)
        return;
    if (params != NULL) {
        rc = http_params_u64(params, "diskId", UINT64_MAX, &id);
        http_params_release(params);
    }
    if (rc != 0 || id >= store_location_count(store)) {
        vs_reply_error(r, 400, "diskId must be the position of a directory in -dir, from 0 to %" PRIu32,
                       store_location_count(store) - 1);
        return;
    }
    store_clear_disk(store, (uint32_t)id);
    store_location_info(store, (uint32_t)id, &info);
    if (info.disk.state != DISK_HEALTHY)
        vs_reply_error(r, 409, "the disk still hangs: %s", disk_status_text(&info.disk, cause));
    else
        vs_reply_json(r, 200, BYTES_LIT("{\"health\":\"healthy\"}"));
}
