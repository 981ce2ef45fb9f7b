/* Lets the holder of partition 0 take the next step of a rotation, once all running gateways have taken the last one. */
#include <inttypes.h>
#include <stdio.h>

#include "gateway/map/partitions/state.h"
#include "gateway/map/relabel.h"
#include "needle/err.h"
#include "net/clock/possible_times.h"
#include "net/sys/clock.h"

#define IN_USE_MS 20000u /* an idle mount calls more often */
#define IN_USE    "the old secret may still be in use at the gateway %s, whose log names such clients; -force drops it anyway"

void rotation_note_old_secret(struct partitions *p, const char *client, uint64_t key)
{
    struct peer_keyring *k = &p->keyring;
    uint64_t suppressed;

    k->old_used_ms = loop_now_ms(p->loop);
    if (clock_wall_s() < k->secrets.changed_s + IN_USE_MS / 1000 || !log_every(&k->old_gate, IN_USE_MS / 4, &suppressed))
        return;
    if (key != 0)
        log_info("a mount on %s has the old secret of the key %016" PRIx64 "; see `dfs fs key renew`", client, key);
    else
        log_info("a client on %s has the old secret of the peer port", client);
}

bool rotation_needs_old_secret(const struct partitions *p)
{
    return secrets_phase(&p->keyring.secrets) == SECRET_SWITCHED && loop_now_ms(p->loop) < p->keyring.old_used_ms + IN_USE_MS;
}

/* Leaves `why` as it is if nothing is to be awaited. */
static void find_obstacle(const struct partitions *p, bool spares_clients, char why[TROUBLE_MAX])
{
    const struct placement *s = &p->placement;

    if (spares_clients && rotation_needs_old_secret(p))
        snprintf(why, TROUBLE_MAX, IN_USE, p->options.client->address);
    for (uint32_t i = 0; i < s->member_count; i++) {
        const struct known_member *k = &s->members[i];

        if (k->report.release == MEMBER_UNHEARD || k->report.release == MEMBER_TOO_OLD || k->report.step != p->keyring.secrets.step)
            snprintf(why, TROUBLE_MAX, "the gateway %s has not read the current secrets; see its log", k->member.address);
        else if (spares_clients && k->report.needs_old_secret)
            snprintf(why, TROUBLE_MAX, IN_USE, k->member.address);
    }
    if (loop_now_ms(p->loop) < s->complete_ms)
        snprintf(why, TROUBLE_MAX, "not all gateways are known yet");
}

int rotation_serve(struct partition *part, struct bytes payload, char why[TROUBLE_MAX])
{
    struct partitions *p = part->set;
    struct rotation_request request;
    uint8_t label[LABEL_BYTES_MAX];

    why[0] = '\0';
    if (part->index != 0 || payload.n != sizeof request)
        return DFS_EPROTO;
    memcpy(&request, payload.p, sizeof request);
    peer_keyring_step(p);
    struct peer_secrets secrets = p->keyring.secrets;
    uint32_t wanted = be32_get(request.step);
    if (wanted > secrets.step + 1)
        return DFS_EINVAL;
    find_obstacle(p, wanted > secrets.step && request.is_forced == 0, why);
    if (why[0] != '\0' || wanted <= secrets.step)
        return 0;
    if (map_committed_label(part->map).p != NULL) {
        secrets_advance(&secrets, clock_latest_s());
        map_set_label(part->map, secrets_to_label(&secrets, p->count, label));
    }
    snprintf(why, TROUBLE_MAX, "the change is not stored yet; see `dfs status`");
    return 0;
}
