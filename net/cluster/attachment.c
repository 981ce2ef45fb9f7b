/* Computes the attachment that follows an event. */
#include "net/cluster/attachment.h"

#include <stdio.h>
#include <string.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/addr.h"

#define HOST_SEPARATOR " on "

static bool is_set(const struct gateway_name *g)
{
    return g->text[0] != '\0';
}

static bool is_same(const struct gateway_name *a, const struct gateway_name *b)
{
    if (name_is_client(a) || name_is_client(b))
        return name_is_client(a) && name_is_client(b) && a->id == b->id;
    return is_set(a) && a->id == b->id && strcmp(a->text, b->text) == 0;
}

/* A gateway that was restarted with another address, or in another version, is still the same. */
static bool is_successor(const struct gateway_name *earlier, const struct gateway_name *g)
{
    if (name_is_client(g))
        return is_same(earlier, g);
    return earlier->id != 0 && g->id != 0 ? earlier->id == g->id : strcmp(earlier->text, g->text) == 0;
}

static uint32_t name_crc(const char *disk_name)
{
    return crc32c(0, disk_name, strlen(disk_name));
}

bool attachment_is_active(const struct attachment *a)
{
    return is_set(&a->gateway) && !a->is_released;
}

bool attachment_has_client(const struct attachment *a)
{
    return attachment_is_active(a) && name_is_client(&a->gateway);
}

bool attachment_is_shared(const struct attachment *a)
{
    return attachment_is_active(a) && a->has_arrived;
}

bool attachment_admits(const struct attachment *a, const struct gateway_name *g)
{
    if (name_is_client(&a->target) && a->target.id == 0)
        return name_is_client(g) && strcmp(a->target.text, g->text) == 0;
    return is_same(&a->target, g);
}

enum attachment_role attachment_role(const struct attachment *a, const struct gateway_name *g)
{
    if (attachment_is_active(a) && is_same(&a->gateway, g))
        return ROLE_ATTACHED;
    return attachment_is_shared(a) && attachment_admits(a, g) ? ROLE_TARGET : ROLE_NONE;
}

bool attachment_is_current(const struct attachment *a, const struct gateway_name *client)
{
    enum attachment_role role = attachment_role(a, client);

    return role != ROLE_NONE && client->connection >= (role == ROLE_ATTACHED ? a->gateway.connection : a->target.connection);
}

/* ---- fences ---- */

/* A guest reconnects to an address, so the fence also holds for a gateway that has lost its directory. */
const struct attachment_fence *attachment_find_fence(const struct attachment *a, const struct gateway_name *g)
{
    bool is_host = name_is_client(g) && g->id == 0;

    if (name_is_client(g) && !name_is_direct_client(g) && !is_host)
        return NULL;
    for (const struct attachment_fence *f = a->fences; f < a->fences + ATTACHMENT_FENCES_MAX && is_set(&f->gateway); f++)
        if ((g->id != 0 && f->gateway.id == g->id) || ((!f->is_only_for_id || is_host) && strcmp(f->gateway.text, g->text) == 0))
            return f;
    return NULL;
}

bool attachment_fence_covers(const struct attachment_fence *fence, const char *disk_name)
{
    return fence->disk_name_crc == name_crc(disk_name);
}

static void remove_fence(struct attachment *a, size_t at)
{
    memmove(&a->fences[at], &a->fences[at + 1], (ATTACHMENT_FENCES_MAX - 1 - at) * sizeof *a->fences);
    a->fences[ATTACHMENT_FENCES_MAX - 1] = (struct attachment_fence){0};
}

void attachment_lift_fence(struct attachment *a, const struct gateway_name *g)
{
    for (const struct attachment_fence *f; (f = attachment_find_fence(a, g)) != NULL;)
        remove_fence(a, (size_t)(f - a->fences));
}

/* A full list loses its oldest fence.  One that is only for an id goes first, because its directory is probably gone. */
static void add_fence(struct attachment *a, struct attachment_fence fence, const char *disk_name)
{
    size_t at = ATTACHMENT_FENCES_MAX - 1;

    if (name_is_direct_client(&fence.gateway)) { /* a fence stores no connection */
        fence.gateway.connection = 0;
        fence.is_only_for_id = true;
    }
    if (!is_set(&fence.gateway) || name_is_client(&fence.gateway))
        return;
    for (size_t i = 0; i < ATTACHMENT_FENCES_MAX && is_set(&a->fences[ATTACHMENT_FENCES_MAX - 1].gateway); i++)
        at = a->fences[i].is_only_for_id ? i : at;
    memmove(&a->fences[1], &a->fences[0], at * sizeof *a->fences);
    fence.disk_name_crc = name_crc(disk_name);
    a->fences[0] = fence;
}

/* ---- events ---- */

static void end_migration(struct attachment *a)
{
    a->target = (struct gateway_name){0};
    a->is_admitted = a->has_arrived = false;
}

static void set_gateway(struct attachment *a, struct gateway_name g)
{
    a->gateway = g;
    a->is_released = false;
}

/* Fences the gateways that have a guest, other than the taker, which may be empty. */
static void take_over(struct attachment *a, const struct gateway_name *taker, const char *disk_name)
{
    const struct gateway_name losers[] = {a->gateway, a->has_arrived ? a->target : (struct gateway_name){0}};

    for (const struct gateway_name *g = losers; g < losers + 2; g++)
        if (!is_successor(g, taker))
            add_fence(a, (struct attachment_fence){.gateway = *g, .is_only_for_id = strcmp(g->text, taker->text) == 0}, disk_name);
    end_migration(a);
    set_gateway(a, taker->id != 0 ? *taker : (struct gateway_name){0}); /* an older gateway would never detach */
}

static int open_disk(struct attachment *a, const struct gateway_name *g, const char *disk_name)
{
    if (attachment_find_fence(a, g) != NULL)
        return DFS_EDENIED;
    if (attachment_is_active(a) && attachment_admits(a, g)) {
        a->is_admitted = false;
        a->has_arrived = true;
    } else if (attachment_role(a, g) != ROLE_ATTACHED) {
        take_over(a, g, disk_name);
    }
    return 0;
}

static int reconnect_client(struct attachment *a, const struct gateway_name *client)
{
    if (!attachment_is_current(a, client))
        return DFS_EDENIED;
    *(attachment_role(a, client) == ROLE_ATTACHED ? &a->gateway : &a->target) = *client;
    return 0;
}

/* The guest of a gateway may be idle for any time, so nothing shows that it has ended.  The leader protects another client. */
static int connect_client(struct attachment *a, const struct gateway_name *client, const char *disk_name)
{
    if (attachment_role(a, client) != ROLE_NONE)
        return reconnect_client(a, client);
    if ((attachment_is_active(a) && !attachment_has_client(a)) || attachment_find_fence(a, client) != NULL)
        return DFS_EDENIED;
    if (attachment_is_active(a) && attachment_admits(a, client)) {
        a->target = *client;
        a->is_admitted = false;
        a->has_arrived = true;
    } else {
        take_over(a, client, disk_name);
    }
    return 0;
}

static int claim(struct attachment *a, const struct gateway_name *g, const char *disk_name)
{
    enum attachment_role role = attachment_role(a, g);

    if (name_is_client(g) && role != ROLE_TARGET)
        return reconnect_client(a, g);
    if (role == ROLE_NONE && (attachment_find_fence(a, g) != NULL || (is_set(&a->gateway) && !is_same(&a->gateway, g))))
        return DFS_EDENIED;
    if (role == ROLE_TARGET)
        add_fence(a,
                  (struct attachment_fence){
                      .gateway = a->gateway, .ends_with_clients = true, .is_only_for_id = strcmp(a->gateway.text, g->text) == 0},
                  disk_name);
    if (attachment_admits(a, g))
        end_migration(a);
    set_gateway(a, *g);
    return 0;
}

static void detach(struct attachment *a, const struct gateway_name *g)
{
    const struct attachment_fence *fence = attachment_find_fence(a, g);

    if (is_same(&a->gateway, g)) {
        set_gateway(a, a->has_arrived ? a->target : (struct gateway_name){0});
        end_migration(a);
    } else if (attachment_admits(a, g) && a->is_admitted) {
        a->has_arrived = false;
    } else if (attachment_admits(a, g)) {
        end_migration(a);
    } else if (fence != NULL && fence->ends_with_clients) {
        remove_fence(a, (size_t)(fence - a->fences));
    }
}

/* The newest fence is the one that the takeover has made. */
static int undo_takeover(struct attachment *a, const struct gateway_name *g)
{
    if (attachment_role(a, g) != ROLE_ATTACHED || is_set(&a->target) || !is_set(&a->fences[0].gateway))
        return DFS_EDENIED;
    set_gateway(a, a->fences[0].gateway);
    remove_fence(a, 0);
    return 0;
}

static int admit(struct attachment *a, const struct gateway_name *g)
{
    if (attachment_role(a, g) == ROLE_ATTACHED || (a->has_arrived && !attachment_admits(a, g)))
        return DFS_EBUSY;
    attachment_lift_fence(a, g);
    a->target = *g;
    a->is_admitted = true;
    return 0;
}

static void cancel(struct attachment *a, const char *disk_name)
{
    if (a->has_arrived)
        add_fence(a,
                  (struct attachment_fence){.gateway = a->target,
                                            .ends_with_clients = true,
                                            .is_only_for_id = strcmp(a->gateway.text, a->target.text) == 0},
                  disk_name);
    end_migration(a);
}

/* The guest of a target that has arrived may be the one that runs. */
static int release(struct attachment *a)
{
    if (a->has_arrived)
        return DFS_EBUSY;
    a->is_released = is_set(&a->gateway);
    return 0;
}

static int apply_event(struct attachment *a, enum attachment_event event, const struct gateway_name *g, const char *disk_name)
{
    switch (event) {
    case ATTACHMENT_KEEP:
        return 0;
    case ATTACHMENT_OPEN:
        return open_disk(a, g, disk_name);
    case ATTACHMENT_RESUME:
        return attachment_role(a, g) != ROLE_NONE ? 0 : DFS_EDENIED;
    case ATTACHMENT_EXCLUDE:
        return is_set(&a->gateway) ? DFS_EDENIED : 0;
    case ATTACHMENT_REVOKE:
        take_over(a, &(struct gateway_name){0}, disk_name);
        return 0;
    case ATTACHMENT_CLAIM:
        return claim(a, g, disk_name);
    case ATTACHMENT_DETACH:
        detach(a, g);
        return 0;
    case ATTACHMENT_ADMIT:
        return admit(a, g);
    case ATTACHMENT_CANCEL:
        cancel(a, disk_name);
        return 0;
    case ATTACHMENT_RELEASE:
        return release(a);
    case ATTACHMENT_RETURN:
        return undo_takeover(a, g);
    case ATTACHMENT_CONNECT:
        return connect_client(a, g, disk_name);
    case ATTACHMENT_RECONNECT:
        return reconnect_client(a, g);
    }
    return DFS_EDENIED;
}

int attachment_apply(struct attachment *a, enum attachment_event event, const struct gateway_name *g, const char *disk_name)
{
    int rc = apply_event(a, event, g, disk_name);

    a->serial += rc == 0 && event != ATTACHMENT_KEEP && event != ATTACHMENT_EXCLUDE;
    return rc;
}

/* ---- names ---- */

struct gateway_name attachment_gateway_of(const struct journal_register *reg)
{
    struct gateway_name holder = {0};

    if (!name_is_client(&reg->attachment.gateway))
        return reg->attachment.gateway;
    snprintf(holder.text, sizeof holder.text, "%.*s", (int)sizeof holder.text - 1, reg->address);
    return holder;
}

/* A name is "HOST:PORT", or "ADDRESS on HOST" if the address alone does not tell the host. */
bool gateway_name_matches(const struct gateway_name *g, const char *text)
{
    char address[GATEWAY_NAME_MAX], host_and_port[2 * GATEWAY_NAME_MAX] = "";
    const char *host = "";
    struct addr parsed;

    snprintf(address, sizeof address, "%s", g->text);
    char *separator = strstr(address, HOST_SEPARATOR);
    if (separator != NULL) {
        *separator = '\0';
        host = separator + strlen(HOST_SEPARATOR);
    }
    char *port = strrchr(address, ':');
    if (port != NULL)
        snprintf(host_and_port, sizeof host_and_port, "%s%s", host, port);
    if (text[0] == '\0' || !is_set(g))
        return false;
    if (strcmp(text, g->text) == 0 || strcmp(text, address) == 0 || strcmp(text, host) == 0 || strcmp(text, host_and_port) == 0)
        return true;
    if (port != NULL)
        *port = '\0';
    if (separator != NULL)
        return false;
    bool is_unbracketed = addr_parse(bytes_str(g->text), &parsed) == 0 && strcmp(text, parsed.host) == 0;

    return is_unbracketed || strcmp(text, address) == 0;
}
