/* Builds the announcement from the registered volume servers. */
#include "master/heartbeat/announcement.h"

#include <stdio.h>

#include "master/heartbeat/heartbeat.h"
#include "master/raft/raft_cluster.h"
#include "master/topology/topology.h"
#include "net/auth/proof.h"
#include "net/keyring.h"
#include "net/text/ascii.h"
#include "net/tls/encryption.h"

#define HEADER_BYTES_MAX (48u << 10) /* about 3,000 servers */

/* With a configured key that is optional, some masters may lack it. */
static bool masters_can_encrypt(const struct heartbeats *heartbeats)
{
    return keyring_is_generated() || (keyring_enforced() && raft_view(heartbeats->raft)->member_count != 0);
}

void announcement_update(struct heartbeats *heartbeats)
{
    struct announcement *a = &heartbeats->announcement;
    uint64_t now_ms = loop_now_ms(heartbeats->loop);
    uint64_t since_ms = a->leads_since_ms != 0 ? a->leads_since_ms : now_ms;
    bool leads = master_leads(heartbeats->self);

    announcement_release(a);
    a->leads_since_ms = leads ? since_ms : 0;
    if (!masters_can_encrypt(heartbeats))
        return;
    text_printf(&a->text, "%s,", leads && now_ms - since_ms >= MASTER_WARM_UP_MS ? ENCRYPTION_COMPLETE : ENCRYPTION_PARTIAL);
    TOPOLOGY_FOREACH_NODE (n, heartbeats->topology)
        if (n->up_ms != 0 && !n->can_encrypt)
            text_printf(&a->text, "%s,", n->url);
    if (a->text.failed || (a->text.len > HEADER_BYTES_MAX && !keyring_is_generated())) {
        text_release(&a->text);
        return;
    }
    text_printf(&a->header_line, ENCRYPTION_HEADER ": %.*s\r\n", (int)min_u64(a->text.len, HEADER_BYTES_MAX), a->text.data);
    if (leads)
        encryption_learn(bytes_of(a->text.data, a->text.len));
}

void announcement_release(struct announcement *a)
{
    text_release(&a->text);
    text_release(&a->header_line);
    *a = (struct announcement){0};
}

/* The gate has rejected a wrong proof, unless the key is optional. */
bool announcement_finds_able(const struct grpc_call *call, const struct node_version *version)
{
    return grpc_call_proof(call).n != 0 && version->release[0] != '\0';
}

/* A server that reaches this master through a tunnel on its own loopback would never use TLS. */
static bool has_dialled_loopback(const struct grpc_call *call)
{
    struct proof_request q = {.method = PROOF_GRPC, .path = bytes_str(grpc_call_path(call))};
    struct proof_destination to = {0};
    struct bytes first = BYTES_NONE;
    char host[ADDR_HOST_MAX + 1];

    if (proof_check(grpc_call_proof(call), &q, &to) == PROOF_WRONG || !bytes_split(&to.hosts, ',', &first))
        return true;
    snprintf(host, sizeof host, "%.*s", BYTES_SHOWN(first, ADDR_HOST_MAX));
    return addr_text_is_loopback(host);
}

bool announcement_rejects_plain(const struct heartbeats *heartbeats, struct grpc_call *call)
{
    if (!masters_can_encrypt(heartbeats) || encryption_protects(grpc_call_sock(call)) || has_dialled_loopback(call))
        return false;
    grpc_call_finish(call, GRPC_UNAVAILABLE, ENCRYPTION_WANTED);
    return true;
}
