/* Checks and ends the attachment of a disk, for the commands that must not run under a guest. */
#include "gateway/tools/journal/journal_admin.h"

#include <stdio.h>
#include <string.h>

#include "needle/err.h"
#include "net/cluster/attachment.h"
#include "net/sys/clock.h"

#define POLL_MS 200u
#define DETACH_MS                                                                                                                  \
    2500u /* for the gateway of a guest that has just ended to report that, and for a renewal to count the clients                 \
           */

static int refuse(struct journal_admin *a, const struct register_call *now)
{
    const struct attachment *attachment = &now->reg.attachment;

    if (attachment_has_client(attachment))
        return journal_admin_fail(a, DFS_EBUSY, "it is attached to the host %s; detach it there, or use -force",
                                  attachment->gateway.text);
    if (now->report.clients != 0 && now->lease_left_ms + DETACH_MS > now->reg.lease_ms) /* the report is recent */
        return journal_admin_fail(a, DFS_EBUSY, "it is in use: the gateway %s has %u %s to it", now->reg.address,
                                  now->report.clients, now->report.clients == 1 ? "connection" : "connections");
    if (attachment->has_arrived)
        return journal_admin_fail(a, DFS_EBUSY, "it is being migrated from %s to %s; `dfs nbd release -force` takes it from both",
                                  attachment->gateway.text, attachment->target.text);
    return journal_admin_fail(a, DFS_EBUSY,
                              "it is attached to the gateway %s, whose guest may reconnect; if that guest has ended, "
                              "use -force",
                              attachment->gateway.text);
}

int journal_admin_take_register(struct journal_admin *a, const struct register_call *now, enum attachment_event event,
                                struct journal_register *out)
{
    struct register_call call = {.op = REGISTER_TAKE, .reg = now->reg, .force = now->lease_left_ms != 0, .attachment = event};

    call.reg.holder = a->client.holder;
    call.reg.lease_ms = a->client.lease_ms;
    memcpy(call.reg.address, a->client.address, sizeof call.reg.address);
    int rc = journal_admin_call(a, &call);
    *out = call.reg;
    return rc;
}

/* Only a TAKE stops a gateway that is cut off from resuming its lease.  The disk itself is not read, because it may be damaged. */
static int revoke(struct journal_admin *a, uint64_t id)
{
    for (;; sync_wait_for(a->sync, &(struct sync_wait){0}, POLL_MS)) {
        struct register_call now, release = {.op = REGISTER_COMMIT, .release = true};
        int rc = journal_admin_await_free(a, id, true, &now);

        if (rc != 0)
            return rc;
        if (attachment_is_shared(&now.reg.attachment)) /* the gateway without the lease may be alive, and have the guest */
            return refuse(a, &now);
        rc = journal_admin_take_register(a, &now, ATTACHMENT_REVOKE, &release.reg);
        if (rc == 0)
            rc = journal_admin_call(a, &release);
        if (rc != DFS_EBUSY && rc != DFS_ESTALE)
            return rc;
    }
}

int journal_admin_await_detached(struct journal_admin *a, uint64_t id, struct register_call *now)
{
    const uint64_t began_ms = clock_mono_ms();
    int rc;

    while ((rc = journal_admin_get(a, id, NULL, now)) == 0 && attachment_is_active(&now->reg.attachment)) {
        if (clock_mono_ms() - began_ms >= DETACH_MS)
            return refuse(a, now);
        sync_wait_for(a->sync, &(struct sync_wait){0}, POLL_MS);
    }
    return rc;
}

int journal_admin_require_detached(struct journal_admin *a, uint64_t id, bool force)
{
    struct register_call now;
    int rc = journal_admin_await_detached(a, id, &now);

    return (rc == DFS_EBUSY && force) || (rc == 0 && now.reg.attachment.is_released) ? revoke(a, id) : rc;
}

int journal_admin_change_attachment(struct journal_admin *a, uint64_t id, enum attachment_event event, const char *gateway,
                                    struct journal_register *out)
{
    struct register_call call;
    int rc;

    do {
        rc = journal_admin_get(a, id, NULL, &call);
        if (rc != 0)
            return rc;
        call =
            (struct register_call){.op = REGISTER_ATTACH, .reg = call.reg, .force = a->overrides_attachment, .attachment = event};
        snprintf(call.gateway.text, sizeof call.gateway.text, "%s", gateway);
        rc = journal_admin_call(a, &call);
    } while (rc == DFS_ESTALE);
    *out = call.reg;
    return rc;
}
