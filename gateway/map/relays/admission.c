/* The holder's side of a PEER_ADMIT, from another gateway or from this one. */
#include "gateway/map/partitions/state.h"
#include "gateway/map/relays/relays.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/sys/clock.h"

#define CLOCK_MARGIN_MS 100u /* the clock of a relay may be slower */

struct admission_request admission_request_of(uint64_t key, uint32_t bytes, bool is_refund)
{
    struct admission_request request = {.is_refund = is_refund};

    be64_put(request.key, key);
    be32_put(request.bytes, bytes);
    return request;
}

/* A payload of another length gives the key 0. */
static struct admission_request decode(struct bytes payload)
{
    struct admission_request request = {0};

    if (payload.n == sizeof request)
        memcpy(&request, payload.p, sizeof request);
    return request;
}

bool admission_has_effect(struct bytes payload)
{
    struct admission_request request = decode(payload);

    return be32_get(request.bytes) != 0;
}

bool admission_is_refund(struct bytes payload)
{
    return decode(payload).is_refund != 0;
}

void admission_note_permit(struct partition *part)
{
    part->permits_end_ms = clock_mono_ms() + PERMIT_MS + CLOCK_MARGIN_MS;
}

int admission_run(struct partition *part, struct map_txn *t, struct bytes payload)
{
    const struct partition_service *service = part->set->options.service;
    struct admission_request request = decode(payload);

    if (service->admit_key == NULL)
        return DFS_EUNSUPPORTED;
    if (be64_get(request.key) == 0)
        return DFS_EPROTO;
    int rc = service->admit_key(part->state, t, be64_get(request.key));

    if (rc == 0)
        admission_note_permit(part);
    return rc;
}

int admission_finish(struct partition *part, struct bytes payload, struct bytes permit)
{
    struct admission_request request = decode(payload);
    uint32_t bytes = be32_get(request.bytes);

    if (part->tenure != TENURE_HELD)
        return DFS_ESTALE;
    if (bytes == 0)
        return 0;
    return part->set->options.service->charge_key(part->state, permit, bytes, request.is_refund != 0);
}

uint64_t admission_delay_ms(const struct partition *part, struct bytes request)
{
    const struct partition_service *service = part->set->options.service;
    uint64_t now_ms = partition_now_ms(part);

    if (service->removes_keys == NULL || now_ms >= part->permits_end_ms || !service->removes_keys(request))
        return 0;
    return part->permits_end_ms - now_ms;
}
