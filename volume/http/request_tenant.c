/* Attributes a request to a tenant, which is the unit that gets a fair share of each disk and has its load counted.
 *
 * The tenant of a blob is its collection.  A gateway serves many tenants from the same volumes, so it names the tenant in each
 * request.  That name is kept in the request's notes (phases.h), from where the disk queues and the calls to peer replicas take
 * it. */
#include "volume/http/request_tenant.h"

#include "net/auth/gate.h"
#include "net/ip_quota.h"
#include "net/keyring.h"
#include "net/local_peer.h"
#include "volume/engine/store_tenants.h"
#include "volume/http/client_results.h"
#include "volume/http/handlers.h"
#include "volume/http/phases.h"

/* Exempts a gateway's address from the limit on connections per client.  Its connections carry all its tenants, so a busy tenant
 * must not lower the priority of the others.  Without a cluster key anybody can name a tenant, so then only this node's own gateway
 * is believed. */
static void exempt_gateway(const struct http_req *r)
{
    const struct sockaddr_storage *peer = http_req_peer_addr(r);

    if (!ip_quota_is_exempt(peer) && (keyring_count() != 0 || peer_is_local(http_req_fd(r), peer)))
        ip_quota_exempt(peer);
}

void request_tenant_accept(struct http_req *r, struct bytes name)
{
    if (!tenant_is_of_gateway(name) || gate_lacks_key(r))
        return;
    struct request_notes *notes = request_notes_of(r);

    if (notes != NULL)
        notes->tenant = vs_keep(r, name).p;
    exempt_gateway(r);
}

const char *request_tenant(const struct http_req *r)
{
    if (r == NULL || r->notes == NULL)
        return NULL;
    const struct request_notes *notes = r->notes;

    return notes->tenant;
}

uint64_t request_tenant_id(const struct http_req *r)
{
    const char *name = request_tenant(r);

    return name != NULL ? tenant_id(name) : 0;
}

void request_tenant_count(const struct http_req *r, uint32_t volume_id)
{
    static const struct request_notes none;
    const struct request_notes *notes = r->notes != NULL ? r->notes : &none;
    struct tenant_counts counts = {.disk_cost = notes->read_cost};
    bool is_read = r->head.method == HTTP_GET || r->head.method == HTTP_HEAD;

    if (notes->is_counted)
        return;
    if (notes->slot != 0 && !is_read)
        counts.disk_cost += r->body_bytes;
    if (request_is_of_client(r)) {
        counts.reads = is_read;
        counts.writes = !is_read;
        counts.read_bytes = is_read ? r->sent_bytes : 0;
        counts.written_bytes = is_read ? 0 : r->body_bytes;
        counts.wait_us = (notes->ns[PHASE_LIMIT] + notes->ns[PHASE_PACING] + notes->ns[PHASE_QUEUE]) / 1000;
    }
    store_count_load(vs_of(r)->store, volume_id, notes->tenant, &counts, loop_now_ms(r->loop));
}

void request_tenant_skip_count(struct http_req *r)
{
    struct request_notes *notes = request_notes_of(r);

    if (notes != NULL)
        notes->is_counted = true;
}
