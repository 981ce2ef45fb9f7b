/* Applies the events of calls to attachments, and keeps the reservations. */
#include "master/journals/attachments.h"

#include <inttypes.h>
#include <stdio.h>

#include "master/base/registers.h"
#include "master/journals/journals.h"
#include "needle/err.h"
#include "net/cluster/attachment.h"
#include "net/sys/clock.h"

#define RESTART_MS   10000u /* for a gateway that has stopped to start again */
#define RECONNECT_MS 20000u /* for the guests of a gateway that has started; QEMU pauses for up to 16 s between attempts */
#define SOURCE_MS    1000u  /* for which a call of a migration's source shows its guest; the command repeats a CANCEL */
#define RETURN_MS    5000u  /* for a client to find a gateway that has returned; less than the time that makes one count as gone */

static bool is_gateway(const char *holder_address)
{
    return strncmp(holder_address, TOOL_ADDRESS_PREFIX, strlen(TOOL_ADDRESS_PREFIX)) != 0;
}

/* A gateway that has sent no name of its own is known by its address. */
static struct gateway_name name_of_address(const char *address)
{
    struct gateway_name g = {0};

    snprintf(g.text, sizeof g.text, "%.*s", (int)sizeof g.text - 1, address);
    return g;
}

bool attachments_request_is_valid(const struct journal_message *request)
{
    uint32_t event = request->attachment;
    bool needs_client = event == ATTACHMENT_CONNECT || event == ATTACHMENT_RECONNECT;
    bool needs_id = event == ATTACHMENT_OPEN || event == ATTACHMENT_RESUME || event == ATTACHMENT_CLAIM ||
                    event == ATTACHMENT_DETACH || event == ATTACHMENT_RETURN || needs_client;

    if ((needs_id && request->gateway.id == 0) || ((needs_id || event == ATTACHMENT_ADMIT) && request->gateway.text[0] == '\0'))
        return false;
    if (name_is_client(&request->gateway) != needs_client && event != ATTACHMENT_CLAIM && event != ATTACHMENT_DETACH)
        return false;
    return request->op == REGISTER_TAKE ? event < ATTACHMENT_CLAIM || needs_client
                                        : event >= ATTACHMENT_CLAIM && event <= ATTACHMENT_RETURN;
}

/* ---- rejections ---- */

static int reject_fenced(struct journal_call *call, const struct journal_register *reg, const struct gateway_name *g)
{
    const struct attachment *a = &reg->attachment;

    snprintf(call->response.error, sizeof call->response.error,
             "%s taken the disk from this %s%s%s; stop its old guest here, and run `dfs nbd migrate %.100s -to '%s'`",
             attachment_is_active(a) ? "another holder has" : "another holder or a command has",
             name_is_client(g) ? "host" : "gateway", attachment_is_active(a) ? ", and it is attached to " : "",
             attachment_is_active(a) ? a->gateway.text : "", reg->name, g->text);
    return DFS_EDENIED;
}

static int explain(struct journal_call *call, const struct journal_register *reg, const struct gateway_name *g, int rc)
{
    const struct attachment *a = &reg->attachment;
    char *error = call->response.error;

    if (rc == DFS_EDENIED && g->text[0] != '\0' && attachment_find_fence(a, g) != NULL)
        return reject_fenced(call, reg, g);
    if (rc == DFS_EBUSY && a->has_arrived)
        snprintf(error, REGISTER_ERROR_MAX,
                 "it is being migrated from %s to %s; if the guest still runs on the former, use `dfs nbd migrate %.100s -cancel`",
                 a->gateway.text, a->target.text, reg->name);
    else if (rc != 0 && attachment_has_client(a))
        snprintf(error, REGISTER_ERROR_MAX, "it is attached to the host %s; detach it there first", a->gateway.text);
    else if (rc != 0 && name_is_client(g) && attachment_is_active(a))
        snprintf(error, REGISTER_ERROR_MAX, "a guest has it at the gateway %s; if that has ended, run `dfs nbd release %.100s`",
                 a->gateway.text, reg->name);
    else if (rc != 0 && a->gateway.text[0] != '\0')
        snprintf(error, REGISTER_ERROR_MAX, "it is attached to the gateway %s", a->gateway.text);
    else if (rc != 0)
        snprintf(error, REGISTER_ERROR_MAX, "it is not attached to this gateway");
    return rc;
}

/* An old guest asks for a name, which another disk may have by now.  Returns a disk that has fenced it under that name, or NULL. */
static const struct journal_register *find_namesake(const struct journal_call *call, const struct journal_register *reg,
                                                    const struct gateway_name *g)
{
    const struct fsm_journals *j = registers_of(call->journals->raft);

    for (const struct fsm_journal *other = j->all; other < j->all + j->count; other++) {
        const struct attachment_fence *fence = attachment_find_fence(&other->reg.attachment, g);

        if (fence != NULL && other->reg.id != reg->id && attachment_fence_covers(fence, reg->name))
            return &other->reg;
    }
    return NULL;
}

/* ---- taking ---- */

static int check_reservation(struct journal_call *call, const struct journal_register *reg, const struct lease *lease,
                             const struct gateway_name *g)
{
    const struct attachment *a = &reg->attachment;
    uint64_t now_ms = clock_mono_ms();

    if (!attachment_is_active(a) || a->gateway.id == g->id || strcmp(a->gateway.text, g->text) == 0 || attachment_admits(a, g))
        return 0;
    if (now_ms >= lease->reserved_until_ms || lease_left_ms(lease, reg, now_ms) != 0)
        return 0;
    snprintf(call->response.error, sizeof call->response.error, "the disk is attached to %s, which waits for its guest",
             a->gateway.text);
    call->response.lease_left_ms = lease->reserved_until_ms - now_ms;
    return now_ms < lease->expected_until_ms ? DFS_EDENIED : DFS_EBUSY;
}

/* The time of a silent client is not waited out here, because the opening would keep that client from the same gateway. */
static int check_silence(struct journal_call *call, const struct journal_register *reg, const struct lease *lease)
{
    uint64_t now_ms = clock_mono_ms();

    if (now_ms >= lease->client_until_ms)
        return 0;
    snprintf(call->response.error, sizeof call->response.error,
             "it is attached to the host %s; detach it there, or if that host is down, try again in %" PRIu64 " s",
             reg->attachment.gateway.text, (lease->client_until_ms - now_ms + 999) / 1000);
    return DFS_EDENIED;
}

/* A client whose lease was not renewed comes back to the same holder, whose TAKE does not wait.  That must not defeat -force. */
static int check_client_take(struct journal_call *call, const struct journal_register *reg, struct lease *lease)
{
    uint64_t now_ms = clock_mono_ms();

    if (reg->holder != 0 && !attachment_is_active(&reg->attachment))
        lease_add_request(lease, &(struct journal_request){.kind = JOURNAL_REQUEST_RELEASE}, now_ms);
    if (call->request.force || now_ms >= lease->forced_until_ms)
        return 0;
    snprintf(call->response.error, sizeof call->response.error, "another process is taking the disk over");
    return DFS_EBUSY;
}

int attachments_check_take(struct journal_call *call, const struct journal_register *reg, struct lease *lease,
                           struct attachment *next)
{
    const struct journal_message *request = &call->request;
    enum attachment_event event = request->attachment;
    struct gateway_name g = request->gateway;
    struct attachment a = reg->attachment;
    int rc;

    if (event == ATTACHMENT_KEEP || reg->kind != JOURNAL_KIND_DISK)
        return 0;
    if (a.serial == 0 && event != ATTACHMENT_EXCLUDE && reg->holder != 0 && reg->holder != request->reg.holder &&
        is_gateway(reg->address))
        a.gateway = name_of_address(reg->address); /* it took the disk before attachments were recorded */
    if ((event == ATTACHMENT_OPEN || event == ATTACHMENT_CONNECT) && attachment_role(&a, &g) == ROLE_NONE &&
        find_namesake(call, reg, &g) != NULL)
        return reject_fenced(call, reg, &g);
    if ((rc = attachment_apply(&a, event, &g, reg->name)) != 0)
        return explain(call, reg, &g, rc);
    if (attachment_has_client(&reg->attachment) && (event == ATTACHMENT_OPEN || event == ATTACHMENT_CONNECT))
        rc = attachment_role(&a, &reg->attachment.gateway) == ROLE_NONE ? check_silence(call, reg, lease) : 0;
    else if (event == ATTACHMENT_OPEN)
        rc = check_reservation(call, reg, lease, &g);
    if (rc != 0 || (name_is_client(&g) && (rc = check_client_take(call, reg, lease)) != 0))
        return rc;
    if (reg->holder != 0 && (attachment_role(&reg->attachment, &g) != ROLE_NONE || attachment_admits(&reg->attachment, &g)))
        lease_add_request(lease, &(struct journal_request){.kind = JOURNAL_REQUEST_RELEASE, .value = 1}, clock_mono_ms());
    if (event == ATTACHMENT_OPEN && attachment_role(&a, &g) == ROLE_ATTACHED &&
        (reg->holder == request->reg.holder || lease_left_ms(lease, reg, clock_mono_ms()) == 0))
        lease->reserved_until_ms = lease->expected_until_ms = 0; /* the guest has come, and the lease protects it */
    if (a.serial != reg->attachment.serial)
        *next = a;
    return 0;
}

/* ---- the other events ---- */

/* A gateway reads the register or takes the disk only for its clients.  A renewal has a name only if that is a client's. */
void attachments_note_clients(struct journal_call *call, const struct journal_register *reg)
{
    const struct journal_message *request = &call->request;
    const struct attachment *a = &reg->attachment;
    enum attachment_role role = attachment_role(a, &request->gateway);

    if (request->op == REGISTER_RENEW && request->report.clients == 0)
        return;
    if (request->op == REGISTER_RENEW && attachment_is_shared(a) &&
        strcmp(name_of_address(reg->address).text, a->gateway.text) == 0)
        role = ROLE_ATTACHED;
    bool is_source = attachment_is_shared(a) && role == ROLE_ATTACHED, is_client = attachment_has_client(a) && role != ROLE_NONE;
    struct lease *lease = is_source || is_client ? registry_lease(call->journals, reg) : NULL;

    if (lease != NULL && is_source)
        lease->source_until_ms = clock_mono_ms() + SOURCE_MS;
    if (lease != NULL && is_client)
        lease->client_until_ms = clock_mono_ms() + LEASE_CLIENT_SILENCE_MS;
}

/* The target of a client's migration is another client, which is named by its host and need not run yet.  A direct client
 * that is fenced is admitted again in the same way. */
static int name_target(struct journal_call *call, const struct journal_register *reg, struct gateway_name *g)
{
    const struct attachment *a = &reg->attachment;
    const char *text = call->request.gateway.text;

    *g = (struct gateway_name){.connection = 1};
    memcpy(g->text, text, sizeof g->text);
    if (strpbrk(text, ":/ ") == NULL &&
        (attachment_has_client(a) || attachment_find_fence(a, g) != NULL || find_namesake(call, reg, g) != NULL))
        return 0;
    if (!attachment_has_client(a))
        return gateway_list_find(&call->journals->registry.gateways, text, a, clock_mono_ms(), g, call->response.error);
    snprintf(call->response.error, sizeof call->response.error, "it is attached to the host %s, so -to needs %s", a->gateway.text,
             name_is_direct_client(&a->gateway) ? "the target's address, with _ for each colon"
                                                : "what `hostname` prints on the target");
    return DFS_EDENIED;
}

/* A source that has crashed cannot report the end of its guest, so the target's guest may be the only one. */
static int check_cancel(struct journal_call *call, const struct journal_register *reg)
{
    const struct attachment *a = &reg->attachment;
    const struct lease *lease = registry_lease(call->journals, reg);

    if (!attachment_is_shared(a) || call->request.force || (lease != NULL && clock_mono_ms() < lease->source_until_ms))
        return 0;
    snprintf(call->response.error, sizeof call->response.error,
             "no guest is connected to %s, so it may have moved to %s; if it has not, add -force", a->gateway.text, a->target.text);
    return DFS_EBUSY;
}

/* A client without a connection may only be waiting for a gateway, and a release would fail its requests permanently. */
static int check_release(struct journal_call *call, const struct journal_register *reg)
{
    if (!attachment_has_client(&reg->attachment) || call->request.force)
        return 0;
    snprintf(call->response.error, sizeof call->response.error, "it is attached to the host %s; detach it there, or use -force",
             reg->attachment.gateway.text);
    return DFS_EBUSY;
}

int attachments_next_change(struct journal_call *call, const struct journal_register *reg, struct journal_register *change)
{
    const struct journal_message *request = &call->request;
    const struct journal_register *namesake = NULL;
    struct lease *lease;
    struct gateway_name g = request->gateway;
    struct attachment a = reg->attachment;
    int rc = 0;

    if (request->attachment == ATTACHMENT_CLAIM && (reg->epoch != request->reg.epoch || reg->holder != request->reg.holder)) {
        snprintf(call->response.error, sizeof call->response.error, "only the holder can claim a disk");
        return DFS_ESTALE;
    }
    if (request->attachment == ATTACHMENT_ADMIT)
        rc = name_target(call, reg, &g);
    else if (request->attachment == ATTACHMENT_CANCEL)
        rc = check_cancel(call, reg);
    else if (request->attachment == ATTACHMENT_RELEASE)
        rc = check_release(call, reg);
    if (rc != 0)
        return rc;
    if ((rc = attachment_apply(&a, request->attachment, &g, reg->name)) != 0)
        return explain(call, reg, &g, rc);
    if (request->attachment == ATTACHMENT_ADMIT && (namesake = find_namesake(call, reg, &g)) != NULL) {
        *change = (struct journal_register){.id = namesake->id, .epoch = namesake->epoch, .attachment = namesake->attachment};
        attachment_lift_fence(&change->attachment, &g);
        change->attachment.serial++;
        return 0;
    }
    if (request->attachment == ATTACHMENT_RETURN && (lease = registry_lease(call->journals, reg)) != NULL)
        lease->reserved_until_ms = 0; /* it was for the gateway that returns the disk, and would only delay a failover */
    *change = (struct journal_register){.id = reg->id, .epoch = reg->epoch, .attachment = a};
    call->attachment = a;
    return 0;
}

bool attachments_show_effect(const struct journal_call *call, const struct journal_register *reg)
{
    const struct attachment *have = &reg->attachment, *want = &call->attachment;

    return want->serial != 0 && have->serial == want->serial && have->gateway.id == want->gateway.id &&
           have->target.id == want->target.id && have->is_released == want->is_released && have->is_admitted == want->is_admitted;
}

/* ---- reservations ---- */

/* A client may have been silent only because it had no gateway. */
static void await_client(struct journal_call *call, const struct journal_register *reg, uint64_t now_ms)
{
    struct lease *lease = registry_lease(call->journals, reg);

    if (lease != NULL)
        lease->client_until_ms = max_u64(lease->client_until_ms, now_ms + RETURN_MS);
}

void attachments_announce(struct journal_call *call)
{
    const struct fsm_journals *j = registers_of(call->journals->raft);
    const struct gateway_name *g = &call->request.gateway;
    uint64_t now_ms = clock_mono_ms();
    bool has_returned = gateway_list_add(&call->journals->registry.gateways, &call->request, now_ms);

    for (const struct fsm_journal *disk = j->all; disk < j->all + j->count; disk++) {
        const struct attachment *a = &disk->reg.attachment;
        bool is_migrating = a->has_arrived && attachment_role(a, g) == ROLE_ATTACHED; /* it may be without the lease for long */
        bool has_started = call->request.force && a->gateway.id == g->id;
        struct lease *lease = has_started || is_migrating ? registry_lease(call->journals, &disk->reg) : NULL;

        if (has_returned && attachment_has_client(a))
            await_client(call, &disk->reg, now_ms);
        if (lease == NULL)
            continue;
        lease->reserved_until_ms = now_ms + RECONNECT_MS;
        if (has_started) /* a stop proves that it had a guest, and a crash does not */
            lease->expected_until_ms = disk->reg.holder == 0 ? lease->reserved_until_ms : 0;
    }
}

void attachments_note_release(struct journal_call *call, const struct journal_register *reg)
{
    bool is_attached = reg != NULL && attachment_is_active(&reg->attachment) && is_gateway(reg->address);
    struct lease *lease = is_attached ? registry_lease(call->journals, reg) : NULL;

    if (lease != NULL)
        lease->reserved_until_ms = max_u64(lease->reserved_until_ms, clock_mono_ms() + RESTART_MS);
}
