/* A disk's attachment (master/journals/DESIGN.md): three gateways with at most one guest each, an operator, and tools.  A TAKE may
 * succeed at any time, because any holder may be cut off for longer than its lease; lease.c shows that the holder then knows.
 *
 * Claims: a guest is never served after another one, or a command, has changed the disk behind its back.  No read returns an
 * outdated block.  A command without -force never destroys the data of a guest that the operator has not declared ended.  A guest
 * loses its disk only to another guest or to the operator, and gets it back from a probe: a client that ends without a write.
 *
 * From WITH_CLIENTS on, two clients that name themselves use the first two gateways, and only the third has a guest.  Further
 * claims: such a client is never served after the disk was changed behind its back.  It loses the disk only to the operator, or
 * after it has been silent, and never takes it from a guest.  A connection that it has given up has no effect once a later one is
 * served.  It does not wait forever at a gateway without the lease.  From WITH_MIGRATION on there is no guest, and
 * the operator may migrate the disk from the first client to the second. */
#include <stdint.h>

#include "tests/model/explore.h"

enum { GATEWAYS = 3, NOBODY = 0 };                                               /* in the register, gateway g is g + 1 */
enum { CLIENTS = 2, FIRST_CLIENT = GATEWAYS + 1, GUEST_GATEWAY = GATEWAYS - 1 }; /* and client c is FIRST_CLIENT + c */

enum mistake {
    NONE,
    TAKEOVER_DOES_NOT_FENCE,
    STOP_DETACHES,
    TOOL_DETACHES,
    RESUMES_WITHOUT_ROLE,
    TARGET_WRITES_UNCLAIMED,
    TARGET_READS_WITHOUT_LEASE,
    CLAIM_DOES_NOT_FENCE,
    CANCEL_DOES_NOT_FENCE,
    RELEASE_FORGETS,
    DETACH_IS_UNCONDITIONAL,
    DESTROYS_UNHELD,
    PROBE_DETACHES,
    PROBE_KEEPS_DISK,
    RETURNS_AFTER_WRITE,
    RETURNS_AFTER_BREAK,
    WITH_CLIENTS,
    RECONNECT_TAKES,
    ATTEMPTS_SHARE_ID,
    LOWER_NUMBER_PASSES,
    EARLIER_CONNECTION_STAYS,
    IGNORES_ATTACHED_CLIENT,
    CLIENT_TAKES_FROM_GUEST,
    BREAK_DETACHES,
    KEEPS_CLIENT_WITHOUT_LEASE,
    WITH_MIGRATION,
    CLIENT_WRITES_UNCLAIMED,
    RESUMES_EARLIER_CONNECTION,
};
static const struct trial trials[] = {
    [NONE] = {.name = "the rules", .holds = true},
    [TAKEOVER_DOES_NOT_FENCE] = {.name = "takeover_does_not_fence"},
    [STOP_DETACHES] = {.name = "stop_detaches"}, /* a gateway detaches although its client has not disconnected by itself */
    [TOOL_DETACHES] = {.name = "tool_detaches"}, /* a backup's TAKE ends the attachment */
    [RESUMES_WITHOUT_ROLE] = {.name = "resumes_without_role"},
    [TARGET_WRITES_UNCLAIMED] = {.name = "target_writes_unclaimed"},
    [TARGET_READS_WITHOUT_LEASE] = {.name = "target_reads_without_lease"},
    [CLAIM_DOES_NOT_FENCE] = {.name = "claim_does_not_fence"},
    [CANCEL_DOES_NOT_FENCE] = {.name = "cancel_does_not_fence"},
    [RELEASE_FORGETS] = {.name = "release_forgets"},                 /* a released gateway is not fenced by the next takeover */
    [DETACH_IS_UNCONDITIONAL] = {.name = "detach_is_unconditional"}, /* a delayed DETACH applies whatever the serial is */
    [DESTROYS_UNHELD] = {.name = "destroys_unheld"},                 /* a command looks only for a holder */
    [PROBE_DETACHES] = {.name = "probe_detaches"},                   /* at a gateway that waits for its guest */
    [PROBE_KEEPS_DISK] = {.name = "probe_keeps_disk"},               /* the fence of its takeover stays */
    [RETURNS_AFTER_WRITE] = {.name = "returns_after_write"},
    [RETURNS_AFTER_BREAK] = {.name = "returns_after_break"}, /* although the new guest may reconnect */
    [WITH_CLIENTS] = {.name = "the rules with clients", .holds = true},
    [RECONNECT_TAKES] = {.name = "reconnect_takes"},                       /* rule 1 */
    [ATTEMPTS_SHARE_ID] = {.name = "attempts_share_id"},                   /* rule 1: a delayed first attempt restores the id */
    [LOWER_NUMBER_PASSES] = {.name = "lower_number_passes"},               /* rule 2 */
    [EARLIER_CONNECTION_STAYS] = {.name = "earlier_connection_stays"},     /* rule 2 */
    [IGNORES_ATTACHED_CLIENT] = {.name = "ignores_attached_client"},       /* rule 3 */
    [CLIENT_TAKES_FROM_GUEST] = {.name = "client_takes_from_guest"},       /* rule 3 */
    [BREAK_DETACHES] = {.name = "break_detaches"},                         /* rule 4 */
    [KEEPS_CLIENT_WITHOUT_LEASE] = {.name = "keeps_client_without_lease"}, /* rule 5 */
    [WITH_MIGRATION] = {.name = "the rules with a migration between clients", .holds = true},
    [CLIENT_WRITES_UNCLAIMED] = {.name = "client_writes_unclaimed"},
    [RESUMES_EARLIER_CONNECTION] = {.name = "resumes_earlier_connection"},
    {0},
};
static enum mistake mistake;
static uint8_t numbers_max[CLIENTS];

enum fence { UNFENCED, FENCED, FENCED_WHILE_CONNECTED };
enum guest { NO_GUEST, CURRENT, OUTDATED }; /* a guest exists from its first connection on */
enum detach { NO_DETACH, DUE, DELAYED };    /* a delayed one names the present serial */

struct attempt {
    uint8_t number, id, is_reconnect; /* zeroed if there is none */
};

struct client {
    uint8_t phase, id, number, served_number; /* the phase is an enum guest */
    uint8_t gateway;                          /* to which its newest connection goes, plus one; NOBODY if that has ended */
    uint8_t is_silent, has_ended;
    struct attempt attempts[GUEST_GATEWAY];
    uint8_t connections[GUEST_GATEWAY]; /* at each gateway, a bit for the number of each open one */
};

struct state {
    struct client clients[CLIENTS];
    uint8_t client_id, client_number, target_id, target_number; /* in the register */
    uint8_t holder, attached, is_released, target, is_admitted, has_arrived, fence[GATEWAYS];
    uint8_t guest[GATEWAYS], is_connected[GATEWAYS], is_target[GATEWAYS], has_old_map[GATEWAYS], detach[GATEWAYS];
    uint8_t is_displaced[GATEWAYS]; /* by another guest or by the operator */
    uint8_t returns_to;             /* the gateway that the last event has fenced, while the taker has had only a probe */
    uint8_t is_broken;
};

static bool is_active(const struct state *z)
{
    return z->attached != NOBODY && !z->is_released;
}
static bool is_attached(const struct state *z, int g)
{
    return is_active(z) && z->attached == g + 1;
}
static bool has_arrived(const struct state *z, int g)
{
    return is_active(z) && z->has_arrived && z->target == g + 1;
}
static bool has_client(const struct state *z)
{
    return is_active(z) && z->attached >= FIRST_CLIENT;
}
static bool protects_client(const struct state *z)
{
    return has_client(z) && !z->clients[z->attached - FIRST_CLIENT].is_silent && mistake != IGNORES_ATTACHED_CLIENT;
}
static bool has_guests(int g)
{
    return mistake < WITH_CLIENTS || g == GUEST_GATEWAY;
}
static void end_migration(struct state *z)
{
    z->target = z->is_admitted = z->has_arrived = z->target_id = z->target_number = 0;
}

static bool increment_serial(struct state *z)
{
    for (int g = 0; g < GATEWAYS; g++)
        if (z->detach[g] == DELAYED && mistake != DETACH_IS_UNCONDITIONAL)
            z->detach[g] = NO_DETACH;
    z->returns_to = NOBODY;
    return true;
}

static void fence(struct state *z, int who, enum fence how)
{
    if (who == NOBODY || who >= FIRST_CLIENT)
        return;
    z->fence[who - 1] = (uint8_t)how;
    z->is_displaced[who - 1] = true;
}

static void take_over(struct state *z, int taker)
{
    enum fence how = mistake == TAKEOVER_DOES_NOT_FENCE ? UNFENCED : FENCED;

    if (z->attached != taker)
        fence(z, z->attached, how);
    if (z->has_arrived && z->target != taker)
        fence(z, z->target, how);
    end_migration(z);
    z->attached = (uint8_t)taker;
    z->is_released = z->client_id = z->client_number = 0;
}

/* The attachment passes on without the operator. */
static void check_client_is_gone(struct state *z)
{
    const struct client *c = has_client(z) ? &z->clients[z->attached - FIRST_CLIENT] : NULL;

    z->is_broken |= c != NULL && c->phase != NO_GUEST && c->id == z->client_id && !c->is_silent;
}

static void load(struct state *z, int g)
{
    z->holder = (uint8_t)(g + 1);
    z->has_old_map[g] = false;
}

/* The guest of a target will get the memory of the source's guest, so the source's writes do not outdate it. */
static void change_data(struct state *z, int writer)
{
    for (int c = 0; c < CLIENTS; c++)
        if (z->clients[c].phase != NO_GUEST && writer != GATEWAYS + c && !(writer >= 0 && has_arrived(z, GATEWAYS + c)))
            z->clients[c].phase = OUTDATED;
    for (int g = 0; g < GATEWAYS; g++) {
        z->has_old_map[g] |= g != writer && z->is_connected[g];
        if (g != writer && z->guest[g] != NO_GUEST &&
            !(writer >= 0 && writer < GATEWAYS && is_attached(z, writer) && has_arrived(z, g)))
            z->guest[g] = OUTDATED;
    }
}

/* ---- gateways and guests ---- */

static bool connect_guest(void *state, int g, int)
{
    struct state *z = state;
    uint8_t loser = is_active(z) && !z->has_arrived && z->attached != g + 1 && z->target != g + 1 ? z->attached : NOBODY;

    if (z->is_connected[g] || z->fence[g] != UNFENCED || !has_guests(g) || protects_client(z) || mistake >= WITH_MIGRATION)
        return false;
    check_client_is_gone(z);
    loser = has_client(z) ? NOBODY : loser;
    if (is_active(z) && z->target == g + 1) {
        z->is_admitted = false;
        z->has_arrived = true;
    } else if (!is_attached(z, g)) {
        take_over(z, g + 1);
    }
    load(z, g);
    z->is_connected[g] = true;
    z->is_target[g] = !is_attached(z, g);
    z->is_displaced[g] = false;
    z->guest[g] = z->guest[g] == NO_GUEST ? CURRENT : z->guest[g];
    z->detach[g] = z->detach[g] == DUE ? DELAYED : z->detach[g];
    increment_serial(z);
    z->returns_to = loser;
    return true;
}

/* At another gateway, a probe is a guest that connects and ends. */
static bool probe(void *state, int g, int)
{
    struct state *z = state;

    if (z->is_connected[g] || !is_attached(z, g) || z->detach[g] != NO_DETACH)
        return false;
    z->holder = NOBODY;
    z->detach[g] = mistake == PROBE_DETACHES ? DUE : NO_DETACH;
    return increment_serial(z);
}

static bool resume(void *state, int g, int)
{
    struct state *z = state;

    if (!z->is_connected[g] || z->holder == g + 1)
        return false;
    if (!is_attached(z, g) && !(z->is_target[g] && has_arrived(z, g)) && mistake != RESUMES_WITHOUT_ROLE) {
        z->is_broken = !z->is_displaced[g];
        return true;
    }
    load(z, g);
    return increment_serial(z);
}

static bool read_block(void *state, int g, int)
{
    struct state *z = state;
    bool may_read = z->holder == g + 1 || (mistake == TARGET_READS_WITHOUT_LEASE && has_arrived(z, g));

    z->is_broken = z->is_connected[g] && may_read && (z->has_old_map[g] || z->guest[g] == OUTDATED);
    return true;
}

static bool write_block(void *state, int g, int)
{
    struct state *z = state;

    if (!z->is_connected[g] || z->holder != g + 1 || (z->is_target[g] && mistake != TARGET_WRITES_UNCLAIMED))
        return false;
    z->is_broken = z->guest[g] == OUTDATED;
    change_data(z, g);
    if (mistake != RETURNS_AFTER_WRITE)
        z->returns_to = NOBODY;
    return true;
}

static bool claim(void *state, int g, int)
{
    struct state *z = state;

    if (!z->is_connected[g] || z->holder != g + 1 || !z->is_target[g] || !(has_arrived(z, g) || is_attached(z, g)))
        return false;
    if (!is_attached(z, g))
        fence(z, z->attached, mistake == CLAIM_DOES_NOT_FENCE ? UNFENCED : FENCED_WHILE_CONNECTED);
    if (z->target == g + 1)
        end_migration(z);
    z->attached = (uint8_t)(g + 1);
    z->is_target[g] = false;
    return increment_serial(z);
}

/* The gateway crashes or stops, or it closes the connection.  The guest keeps reconnecting. */
static bool lose_connection(void *state, int g, int)
{
    struct state *z = state;

    if (!z->is_connected[g])
        return false;
    z->is_connected[g] = z->is_target[g] = z->has_old_map[g] = false;
    z->holder = z->holder == g + 1 ? NOBODY : z->holder;
    z->detach[g] = mistake == STOP_DETACHES ? DUE : z->detach[g];
    if (z->attached == g + 1 && z->returns_to != NOBODY && mistake == RETURNS_AFTER_BREAK)
        z->detach[g] = DUE;
    else if (z->attached == g + 1)
        z->returns_to = NOBODY;
    return true;
}

static bool end_guest(void *state, int g, int is_orderly)
{
    struct state *z = state;
    uint8_t returns_to = z->returns_to;

    if (z->guest[g] == NO_GUEST)
        return false;
    if (lose_connection(z, g, 0))
        z->detach[g] = DUE;
    if (is_orderly)
        z->returns_to = returns_to;
    z->guest[g] = NO_GUEST;
    z->is_displaced[g] = false;
    return true;
}

static bool detach(void *state, int g, int)
{
    struct state *z = state;

    if (z->detach[g] == NO_DETACH)
        return false;
    z->detach[g] = NO_DETACH;
    if (z->attached == g + 1 && z->returns_to != NOBODY) {
        z->is_displaced[z->returns_to - 1] = false;
        z->attached = mistake == PROBE_KEEPS_DISK ? NOBODY : z->returns_to;
        z->fence[z->returns_to - 1] = mistake == PROBE_KEEPS_DISK ? FENCED : UNFENCED;
    } else if (z->attached == g + 1) {
        z->attached = z->has_arrived ? z->target : NOBODY;
        z->is_released = false;
        end_migration(z);
    } else if (z->target == g + 1) {
        z->has_arrived = false;
        z->target = z->is_admitted ? z->target : NOBODY;
    } else if (z->fence[g] == FENCED_WHILE_CONNECTED) {
        z->fence[g] = UNFENCED;
    }
    return increment_serial(z);
}

/* ---- clients that name themselves ---- */

static uint8_t bit(uint8_t number)
{
    return (uint8_t)(1u << number);
}

static void close_connections(struct client *c, int g)
{
    if (c->gateway == g + 1 && (c->connections[g] & bit(c->number)) != 0)
        c->gateway = NOBODY;
    c->connections[g] = 0;
}

static bool is_served(const struct state *z, const struct client *c)
{
    return c->gateway != NOBODY && z->holder == c->gateway && (c->connections[c->gateway - 1] & bit(c->number)) != 0;
}

/* The client may give up a connection or an attempt at any time, and the gateway need not notice that. */
static bool dial(void *state, int g, int way)
{
    struct client *c = &((struct state *)state)->clients[way];

    if (has_guests(g) || c->has_ended || c->number == numbers_max[way])
        return false;
    c->number++;
    if (c->phase == NO_GUEST && (c->id == 0 || mistake != ATTEMPTS_SHARE_ID))
        c->id = c->number;
    c->attempts[g] = (struct attempt){c->number, c->id, c->phase != NO_GUEST};
    c->gateway = (uint8_t)(g + 1);
    c->is_silent = false;
    return true;
}

static bool redial(void *state, int g, int way)
{
    const struct client *c = &((struct state *)state)->clients[way];

    return c->phase != NO_GUEST && c->gateway == NOBODY && dial(state, g, way);
}

static bool is_target_client(const struct state *z, int who, uint8_t id)
{
    return has_client(z) && z->target == who && (z->is_admitted || z->target_id == id);
}

static bool admits_client(const struct state *z, int who, struct attempt t)
{
    if (is_target_client(z, who, t.id))
        return z->is_admitted ? !t.is_reconnect : t.number >= z->target_number;
    if (has_client(z) && z->attached == who && z->client_id == t.id)
        return t.number >= z->client_number || mistake == LOWER_NUMBER_PASSES;
    if (t.is_reconnect && mistake != RECONNECT_TAKES)
        return false;
    return has_client(z) ? !protects_client(z) : !is_active(z) || mistake == CLIENT_TAKES_FROM_GUEST;
}

static void record_client(struct state *z, int who, struct attempt t)
{
    if (is_target_client(z, who, t.id)) {
        z->is_admitted = false;
        z->has_arrived = true;
        z->target_id = t.id;
        z->target_number = t.number;
        return;
    }
    if (z->attached != who || z->client_id != t.id) {
        check_client_is_gone(z);
        take_over(z, who);
    }
    z->client_id = t.id;
    z->client_number = t.number;
}

static void pass_to_target(struct state *z)
{
    const struct state before = *z;

    take_over(z, before.has_arrived ? before.target : NOBODY);
    z->client_id = before.target_id;
    z->client_number = before.target_number;
}

/* During a migration a gateway keeps the connection without the lease, and takes the disk again for it. */
static bool resume_client(void *state, int g, int way)
{
    struct state *z = state;
    const struct client *c = &z->clients[way];

    if (mistake < WITH_MIGRATION || has_guests(g) || z->holder == g + 1 || c->connections[g] == 0)
        return false;
    struct attempt t = {(uint8_t)__builtin_ctz(c->connections[g]), c->id, true};

    if (mistake == RESUMES_EARLIER_CONNECTION)
        t.number = c->served_number;
    if (!admits_client(z, FIRST_CLIENT + way, t))
        return false;
    z->holder = (uint8_t)(g + 1);
    return true;
}

static bool take_for_client(void *state, int g, int way)
{
    struct state *z = state;
    struct client *c = &z->clients[way];

    if (has_guests(g) || c->attempts[g].number == 0)
        return false;
    struct attempt t = c->attempts[g];
    bool is_awaited = c->gateway == g + 1 && t.number == c->number;

    c->attempts[g] = (struct attempt){0};
    if (!admits_client(z, FIRST_CLIENT + way, t)) {
        c->gateway = is_awaited ? NOBODY : c->gateway;
        return true;
    }
    z->is_broken |= is_active(z) && !has_client(z) && z->guest[z->attached - 1] != NO_GUEST;
    z->is_broken |= t.id == c->id && t.number < c->served_number && t.is_reconnect;
    for (int other = 0; other < CLIENTS; other++)
        if (other != way || mistake != EARLIER_CONNECTION_STAYS)
            close_connections(&z->clients[other], g);
    record_client(z, FIRST_CLIENT + way, t);
    z->holder = (uint8_t)(g + 1);
    if (is_awaited) {
        c->connections[g] |= bit(t.number);
        c->served_number = t.number;
        c->phase = c->phase == NO_GUEST ? CURRENT : c->phase;
    }
    return increment_serial(z);
}

static bool write_for_client(void *state, int g, int way)
{
    struct state *z = state;
    const struct client *c = &z->clients[way];

    if (has_guests(g) || z->holder != g + 1 || c->connections[g] == 0)
        return false;
    if (z->attached != FIRST_CLIENT + way && mistake != CLIENT_WRITES_UNCLAIMED) { /* the claim */
        if (!has_arrived(z, GATEWAYS + way))
            return false;
        pass_to_target(z);
    }
    z->is_broken = c->phase == OUTDATED || c->connections[g] != bit(c->served_number);
    change_data(z, GATEWAYS + way);
    return true;
}

static bool miss_lease(void *state, int g, int way)
{
    struct state *z = state;

    if (has_guests(g) || z->holder == g + 1 || z->clients[way].connections[g] == 0 || mistake == KEEPS_CLIENT_WITHOUT_LEASE)
        return false;
    close_connections(&z->clients[way], g);
    return true;
}

static bool break_connection(void *state, int g, int way)
{
    struct state *z = state;

    if (has_guests(g) || z->clients[way].connections[g] == 0)
        return false;
    if (mistake == BREAK_DETACHES && z->holder == g + 1) {
        check_client_is_gone(z);
        take_over(z, NOBODY);
    }
    close_connections(&z->clients[way], g);
    return true;
}

static bool disconnect_client(void *state, int g, int way)
{
    struct state *z = state;
    struct client *c = &z->clients[way];

    if (c->gateway != g + 1 || !is_served(z, c))
        return false;
    close_connections(c, g);
    c->phase = NO_GUEST;
    c->has_ended = true;
    if (z->attached == FIRST_CLIENT + way)
        pass_to_target(z);
    else if (has_arrived(z, GATEWAYS + way))
        end_migration(z);
    return increment_serial(z);
}

/* For a minute, no holder has had its connection, and no gateway has asked for it.  Its host may still run. */
static bool fall_silent(void *state, int node, int way)
{
    struct state *z = state;
    struct client *c = &z->clients[way];
    bool is_connected = z->holder != NOBODY && !has_guests(z->holder - 1) && c->connections[z->holder - 1] != 0;

    if (node != 0 || z->attached != FIRST_CLIENT + way || is_connected)
        return false;
    c->is_silent = true;
    return true;
}

static bool release_client(void *state, int node, int)
{
    struct state *z = state;

    if (node != 0 || !has_client(z) || z->has_arrived)
        return false;
    z->holder = NOBODY;
    z->is_released = true;
    return increment_serial(z);
}

static bool migrate_client(void *state, int node, int cancels)
{
    struct state *z = state;

    if (node != 0 || mistake < WITH_MIGRATION || !is_attached(z, GATEWAYS) || (z->target != NOBODY) != cancels)
        return false;
    end_migration(z);
    z->target = cancels ? NOBODY : FIRST_CLIENT + 1;
    z->is_admitted = !cancels;
    return increment_serial(z);
}

/* A client that has used up its numbers cannot go on in the model, unless it still has a connection. */
static bool is_settled(const void *state)
{
    const struct state *z = state;

    for (int i = 0; i < CLIENTS; i++) {
        const struct client *c = &z->clients[i];

        if (c->phase != NO_GUEST && !is_served(z, c) && (c->gateway != NOBODY || c->number < numbers_max[i]))
            return false;
    }
    return true;
}

/* ---- the operator and tools ---- */

/* The operator lifts a fence only after the old guest has been stopped. */
static bool admit(void *state, int g, int)
{
    struct state *z = state;

    if (has_client(z) || !has_guests(g))
        return false;
    if (is_attached(z, g) || (z->has_arrived && z->target != g + 1) || (z->guest[g] != NO_GUEST && !has_arrived(z, g)))
        return false;
    z->fence[g] = UNFENCED;
    z->target = (uint8_t)(g + 1);
    z->is_admitted = true;
    return increment_serial(z);
}

static bool cancel(void *state, int g, int)
{
    struct state *z = state;

    if (z->target != g + 1)
        return false;
    if (z->has_arrived)
        fence(z, z->target, mistake == CANCEL_DOES_NOT_FENCE ? UNFENCED : FENCED_WHILE_CONNECTED);
    end_migration(z);
    return increment_serial(z);
}

/* The operator may be wrong that the guest has ended. */
static bool release(void *state, int g, int)
{
    struct state *z = state;

    if (!is_attached(z, g) || z->has_arrived)
        return false;
    z->is_released = z->is_displaced[g] = true;
    z->attached = mistake == RELEASE_FORGETS ? NOBODY : z->attached;
    return increment_serial(z);
}

static bool borrow(void *state, int g, int)
{
    struct state *z = state;

    z->holder = NOBODY;
    if (mistake == TOOL_DETACHES)
        z->attached = NOBODY;
    return g == 0;
}

static bool destroy(void *state, int node, int has_force)
{
    struct state *z = state;

    if (node != 0 || (!has_force && (mistake == DESTROYS_UNHELD ? z->holder != NOBODY : is_active(z))))
        return false;
    for (int g = 0; g < GATEWAYS && !has_force; g++)
        z->is_broken |= z->guest[g] == CURRENT && !z->is_displaced[g];
    take_over(z, NOBODY);
    z->holder = NOBODY;
    change_data(z, -1);
    return increment_serial(z);
}

static bool broken(const void *state)
{
    return ((const struct state *)state)->is_broken;
}

static void begin(void *, int chosen, bool wide)
{
    mistake = chosen;
    numbers_max[0] = wide ? 4 : 3;
    numbers_max[1] = wide ? 2 : 1;
}

int main(int argc, char **argv)
{
    static const struct move own_moves[] = {
        {"takes the disk for the attempt of client", CLIENTS, take_for_client},
        {"misses its lease, and closes the connections of client", CLIENTS, miss_lease},
        {"is asked again by client", CLIENTS, redial},
        {0},
    };
    static const struct move moves[] = {
        {"is asked by client", CLIENTS, dial},
        {"serves a write of client", CLIENTS, write_for_client},
        {"loses the connections of client", CLIENTS, break_connection},
        {"gets NBD_CMD_DISC from client", CLIENTS, disconnect_client},
        {"sees a minute of silence from client", CLIENTS, fall_silent},
        {"sees the operator release a client", 1, release_client},
        {"sees the operator admit the second client; 1 to cancel that:", 2, migrate_client},
        {"takes the disk again for the connection of client", CLIENTS, resume_client},
        {"takes the disk for a guest that connects", 1, connect_guest},
        {"takes the disk again for its connection", 1, resume},
        {"serves a read", 1, read_block},
        {"serves a write", 1, write_block},
        {"claims the disk", 1, claim},
        {"loses its connection", 1, lose_connection},
        {"has its guest end; 1 with NBD_CMD_DISC:", 2, end_guest},
        {"serves a probe while it waits for its guest", 1, probe},
        {"detaches", 1, detach},
        {"is admitted", 1, admit},
        {"has its admission cancelled", 1, cancel},
        {"has its attachment released", 1, release},
        {"sees a backup take the disk", 1, borrow},
        {"sees a command destroy the data; 1 with -force:", 2, destroy},
        {0},
    };

    return explore_main_with_progress(&(struct model){sizeof(struct state), GATEWAYS, own_moves, trials, begin, broken, NULL, NULL},
                                      &(struct progress){moves, is_settled}, argc, argv);
}
