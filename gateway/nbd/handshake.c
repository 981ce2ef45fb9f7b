/* Fixed newstyle negotiation: what each option does, and who may use it. */
#include "gateway/nbd/handshake.h"

#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>

#include "gateway/nbd/option_stream.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/tls/tls.h"

#define WATCH_MS 1000u /* how often the gateway checks whether a client that it keeps waiting is still there */
#define EVICTABLE_AFTER_MS 1000u
#define KEYS_WAIT_MS       3000u /* for masters that do not respond, after which the known keys are used */

/* What happens once the output has been sent. */
enum handshake_state {
    HANDSHAKE_READ,
    HANDSHAKE_ATTACH,
    HANDSHAKE_WAIT, /* for the export table or the catalog */
    HANDSHAKE_LIST_MORE,
    HANDSHAKE_AWAIT_KEYS, /* for a round of the key table, but at most for KEYS_WAIT_MS */
    HANDSHAKE_START_TLS,
    HANDSHAKE_TRANSMIT,
    HANDSHAKE_CLOSE,
};

struct handshake {
    struct handshakes *set;
    TAILQ_ENTRY(handshake) entry;
    uint32_t loop; /* the index of the one on which it must continue */
    struct loop_claim claim;
    struct loop_msg arrival;
    enum handshake_state state;
    struct sock sock;
    struct loop_timer timer;
    uint64_t deadline_ms, wait_start_ms;
    char client[SOCK_ADDRESS_TEXT_MAX];

    enum port_access access;
    const char *why_needs_key;
    bool has_tls, announces_key;
    uint64_t keys_round;
    struct disk_key key;      /* that the client has proved; otherwise its id is 0 */
    struct gateway_name relay; /* zeroed unless the client has named itself */
    struct nbd_session session;
    struct export_name name;          /* to which it is attaching */
    struct export_name allocation_of; /* the export for which base:allocation was selected; "" for none */
    struct export_name bitmap_of;     /* the same for a dirty bitmap, */
    struct export_name base_name;     /* and the snapshot with which that compares the export */
    struct export_user export, base;
    struct catalog_query *listing;

    struct nbd_output output;
    struct option_stream stream;
};

static void advance(struct handshake *h);
static void accept_tls(struct handshake *h);

static uint64_t now_ms(const struct handshake *h)
{
    return loop_now_ms(h->set->exports->loop);
}

static void handshake_free(struct handshake *h)
{
    bool is_counted = h->sock.fd != -1; /* otherwise it has become a connection */

    sock_close(&h->sock, false);
    export_detach(&h->export);
    export_detach(&h->base);
    disk_loops_unclaim(h->set->exports->loops, &h->claim);
    catalog_query_free(h->listing);
    text_release(&h->output.text);
    loop_timer_release(&h->timer);
    TAILQ_REMOVE(&h->set->all, h, entry);
    if (is_counted)
        h->set->exports->metrics->connections--;
    free(h);
}

static void drop(struct handshake *h, enum nbd_drop kind, const char *why)
{
    nbd_metrics_drop(h->set->exports->metrics, kind, h->client, why);
    h->state = HANDSHAKE_CLOSE;
}

static bool has_lost_key(const struct handshake *h)
{
    return h->key.id != 0 && !key_table_has(h->key.id);
}

/* ---- waiting for the gateway ---- */

static void begin_wait(struct handshake *h)
{
    h->state = HANDSHAKE_WAIT;
    h->wait_start_ms = now_ms(h);
    loop_timer_set(&h->timer, WATCH_MS);
}

static void watch_deadline(struct handshake *h)
{
    loop_timer_set(&h->timer, h->deadline_ms - min_u64(h->deadline_ms, now_ms(h)));
}

static void end_wait(struct handshake *h, enum handshake_state next)
{
    h->state = next;
    h->deadline_ms += now_ms(h) - h->wait_start_ms;
    watch_deadline(h);
}

static void on_timer(void *arg)
{
    struct handshake *h = arg;

    if (h->state == HANDSHAKE_AWAIT_KEYS) {
        accept_tls(h);
        return;
    }
    if (h->state != HANDSHAKE_WAIT) {
        drop(h, NBD_DROP_TIMEOUT, "the client did not finish the handshake in time");
    } else if (sock_peer(&h->sock) == SOCK_PEER_SENDS) {
        loop_timer_set(&h->timer, WATCH_MS);
        return;
    }
    handshake_free(h);
}

/* ---- changing loops ---- */

static void enter_set(struct handshake *h)
{
    TAILQ_INSERT_TAIL(&h->set->all, h, entry);
    loop_timer_init(&h->timer, h->set->exports->loop, on_timer, h);
    watch_deadline(h);
}

static void on_arrival(struct loop_msg *msg)
{
    struct handshake *h = CONTAINER_OF(msg, struct handshake, arrival);

    enter_set(h);
    if (h->set->exports->stopping || has_lost_key(h))
        handshake_free(h);
    else
        advance(h);
}

/* The handshake belongs to the other loop when this returns. */
static void move(struct handshake *h)
{
    CHECK(h->listing == NULL && h->export.export == NULL && h->base.export == NULL);
    loop_timer_release(&h->timer);
    TAILQ_REMOVE(&h->set->all, h, entry);
    h->set = &h->set->sets[h->loop];
    sock_change_base(&h->sock, loop_base(h->set->exports->loop));
    h->arrival.run = on_arrival;
    loop_post(h->set->exports->loop, &h->arrival);
}

/* ---- options ---- */

/* NBD_OPT_EXPORT_NAME has no error reply. */
static void reject(struct handshake *h, uint32_t code, const char *message)
{
    if (h->stream.option.type == NBD_OPT_EXPORT_NAME)
        drop(h, NBD_DROP_PROTOCOL, message);
    else
        nbd_put_error(&h->output.text, h->stream.option.type, code, message);
}

static void accept_export(struct handshake *h)
{
    h->session.size_bytes = h->export.size_bytes;
    h->session.read_only = h->export.read_only;
    h->session.key_id = h->key.id;
    h->session.takes_notices = h->stream.option.takes_notices && name_is_client(&h->relay);
    h->session.was_stalled = h->stream.option.was_stalled;
    if (h->stream.option.type == NBD_OPT_EXPORT_NAME) {
        nbd_put_export_name_reply(&h->output.text, &h->session, h->stream.no_zeroes);
    } else {
        nbd_put_info(&h->output.text, h->stream.option.type, &h->session);
        nbd_put_ack(&h->output.text, h->stream.option.type);
    }
    if (h->stream.option.type != NBD_OPT_INFO)
        h->state = HANDSHAKE_TRANSMIT;
}

static uint32_t reply_code(const struct handshake *h, int rc)
{
    if (name_is_client(&h->export.client) && h->export.is_reconnect && rc == DFS_ENOTFOUND)
        return NBD_REP_ERR_DFS_DETACHED;
    if (name_is_client(&h->export.client) && rc == DFS_EUNAVAILABLE)
        return NBD_REP_ERR_SHUTDOWN;
    return rc == DFS_ENOTFOUND ? NBD_REP_ERR_UNKNOWN : NBD_REP_ERR_POLICY;
}

static void end_attaching(struct handshake *h, int rc, const char *error)
{
    end_wait(h, HANDSHAKE_READ);
    if (rc != 0)
        export_detach(&h->base);
    if (rc == 0)
        accept_export(h);
    else
        reject(h, reply_code(h, rc), error);
    disk_loops_unclaim(h->set->exports->loops, &h->claim);
    if (h->state == HANDSHAKE_READ)
        h->loop = 0;
    advance(h);
}

static void on_attached(struct export_user *u, int rc, const char *error)
{
    end_attaching(CONTAINER_OF(u, struct handshake, export), rc, error);
}

static void on_base_attached(struct export_user *u, int rc, const char *error)
{
    struct handshake *h = CONTAINER_OF(u, struct handshake, base);

    if (rc != 0)
        end_attaching(h, rc, error);
    else if ((rc = export_attach(h->set->exports, &h->export, &h->name, false)) != 0)
        end_attaching(h, rc, dfs_err_text(rc));
}

static void on_base_lost(struct export_user *u)
{
    handshake_free(CONTAINER_OF(u, struct handshake, base));
}

static void on_export_lost(struct export_user *u)
{
    handshake_free(CONTAINER_OF(u, struct handshake, export));
}

static bool may_use(const struct handshake *h, const struct export_name *name)
{
    return h->key.id == 0 || disk_key_covers(&h->key, name->parts.disk);
}

/* The reply is the same whether or not the disk exists. */
static void reject_other_disk(struct handshake *h, const struct export_name *name)
{
    char why[2 * JOURNAL_NAME_MAX + 128];

    snprintf(why, sizeof why, "the key is only for '%s'; `dfs nbd key new` creates one for '%s'", h->key.disks, name->parts.disk);
    reject(h, NBD_REP_ERR_POLICY, why);
}

/* The id depends on the secret, so that the owner of another key cannot name itself like this client. */
static struct gateway_name name_direct_client(const struct handshake *h)
{
    struct gateway_name name = {.connection = DIRECT_CLIENT_CONNECTION};
    uint8_t hash[crypto_generichash_BYTES_MIN];

    nbd_client_host_format(h->client, name.text);
    crypto_generichash(hash, sizeof hash, (const uint8_t *)name.text, strlen(name.text), (const uint8_t *)h->key.secret,
                       strlen(h->key.secret));
    name.id = be64_get(hash) % NBD_CLIENT_NUMBER_MAX + 1;
    return name;
}

static void choose_export(struct handshake *h)
{
    if (!export_name_parse(h->stream.option.name, &h->name)) {
        reject(h, NBD_REP_ERR_UNKNOWN, "the export name must be DISK or DISK@SNAPSHOT; `dfs nbd ls` lists the disks");
        return;
    }
    bool is_snapshot = h->name.parts.snapshot[0] != '\0';

    if (!may_use(h, &h->name)) {
        reject_other_disk(h, &h->name);
        return;
    }
    if (name_is_client(&h->relay) && is_snapshot) {
        reject(h, NBD_REP_ERR_INVALID, "a snapshot cannot be attached; `dfs nbd clone` makes a disk of it");
        return;
    }
    h->export.client = h->key.id != 0 && !name_is_client(&h->relay) && !is_snapshot ? name_direct_client(h) : h->relay;
    h->export.read_only = is_snapshot || h->key.is_read_only;
    h->session.allocation = strcmp(h->allocation_of.text, h->name.text) == 0;
    h->session.bitmap = strcmp(h->bitmap_of.text, h->name.text) == 0 && h->stream.option.type != NBD_OPT_INFO;
    h->loop = disk_loops_choose(h->set->exports->loops, &h->claim, h->name.text);
    h->state = HANDSHAKE_ATTACH;
}

/* The base of a dirty bitmap is opened on the export's loop, also if another loop has it.  False if out of memory. */
static bool attach(struct handshake *h)
{
    int rc = h->session.bitmap ? export_attach(h->set->exports, &h->base, &h->base_name, false)
                               : export_attach(h->set->exports, &h->export, &h->name, h->stream.option.type == NBD_OPT_INFO);

    if (rc == 0)
        begin_wait(h);
    else
        drop(h, NBD_DROP_LIMIT, "out of memory");
    return rc == 0;
}

static void on_listed_name(void *arg, const char *name)
{
    struct handshake *h = arg;
    struct export_name parsed;

    if (export_name_parse(bytes_str(name), &parsed) ? may_use(h, &parsed) : h->key.id == 0)
        nbd_put_list_entry(&h->output.text, name);
}

static void on_listed(void *arg, int rc, const char *error)
{
    struct handshake *h = arg;

    end_wait(h, rc == DFS_EAGAIN ? HANDSHAKE_LIST_MORE : HANDSHAKE_READ);
    if (rc == 0)
        nbd_put_ack(&h->output.text, h->stream.option.type);
    else if (rc != DFS_EAGAIN)
        reject(h, NBD_REP_ERR_POLICY, error);
    if (rc != DFS_EAGAIN) {
        catalog_query_free(h->listing);
        h->listing = NULL;
    }
    advance(h);
}

/* A dirty bitmap is named SNAPSHOT, for one of the export's own disk, or DISK@SNAPSHOT. */
static bool parse_base(const struct export_name *export, struct bytes bitmap, struct export_name *out)
{
    char text[2 * EXPORT_NAME_MAX];

    if (!export_name_parse(bitmap, out))
        return false;
    snprintf(text, sizeof text, "%s@%s", export->parts.disk, out->text);
    return out->parts.snapshot[0] != '\0' || export_name_parse(bytes_str(text), out);
}

static void on_listed_base(void *arg, const char *name)
{
    struct handshake *h = arg;
    struct export_name export, base;

    if (export_name_parse(h->stream.option.name, &export) && parse_base(&export, h->stream.option.bitmap, &base) &&
        strcmp(base.text, name) == 0)
        nbd_put_bitmap_context(&h->output.text, h->stream.option.type, h->stream.option.bitmap);
}

static void on_listed_snapshot(void *arg, const char *name)
{
    struct handshake *h = arg;

    if (!bytes_eq(bytes_str(name), h->stream.option.name))
        nbd_put_bitmap_context(&h->output.text, h->stream.option.type, bytes_str(strchr(name, '@') + 1));
}

/* Lists all exports, or the snapshots of one disk. */
static void start_listing(struct handshake *h, const char *disk, void (*each)(void *arg, const char *name))
{
    h->listing = catalog_list(h->set->exports->client, disk, each, on_listed, h);
    if (h->listing != NULL)
        begin_wait(h);
    else
        drop(h, NBD_DROP_LIMIT, "out of memory");
}

/* The keys are fetched first, so that a new one works at once, and a removed one does not. */
static void start_tls(struct handshake *h)
{
    if (h->has_tls) {
        reject(h, NBD_REP_ERR_INVALID, "TLS has already been started");
    } else if (h->access == ACCESS_LOCAL) {
        reject(h, NBD_REP_ERR_POLICY, "the gateway has no TLS on this socket");
    } else if (h->access == ACCESS_OPEN && !h->announces_key) {
        reject(h, NBD_REP_ERR_POLICY, "the gateway has no TLS on this socket; for a key, start it with -keys or -keysOnly");
    } else {
        begin_wait(h);
        loop_timer_set(&h->timer, KEYS_WAIT_MS);
        h->state = HANDSHAKE_AWAIT_KEYS;
        h->keys_round = key_table_refresh(h->set->keys);
    }
}

/* What was negotiated without TLS is forgotten.  It may free the handshake. */
static void accept_tls(struct handshake *h)
{
    bool is_ready = h->set->keys->is_loaded || (h->access == ACCESS_TLS && !h->announces_key);

    end_wait(h, is_ready ? HANDSHAKE_START_TLS : HANDSHAKE_READ);
    if (is_ready) {
        nbd_put_ack(&h->output.text, NBD_OPT_STARTTLS);
        h->session = (struct nbd_session){0};
        h->allocation_of.text[0] = h->bitmap_of.text[0] = '\0';
        h->relay = (struct gateway_name){0};
        h->export.is_reconnect = false;
    } else {
        reject(h, NBD_REP_ERR_SHUTDOWN, "the gateway has not got the keys from the masters yet; `dfs status` may say why");
    }
    advance(h);
}

/* A selection looks up no name; a snapshot that does not exist fails the opening.  The bitmaps of a disk are listed only on
 * request, because a disk that the gateway holds is served while the masters are down. */
static void reply_meta_context(struct handshake *h)
{
    const struct nbd_option *o = &h->stream.option;
    struct export_name name, base;
    bool selects = o->type == NBD_OPT_SET_META_CONTEXT, is_name = export_name_parse(o->name, &name);

    if (selects && !h->session.structured) {
        reject(h, NBD_REP_ERR_INVALID, "structured replies must be negotiated first");
        return;
    }
    bool has_base = is_name && parse_base(&name, o->bitmap, &base);

    if (is_name && (!may_use(h, &name) || (has_base && !may_use(h, &base)))) {
        reject_other_disk(h, may_use(h, &name) ? &base : &name);
        return;
    }
    if (o->asks_allocation && (!selects || export_name_parse(o->name, &h->allocation_of)))
        nbd_put_allocation_context(&h->output.text, o->type);
    if (is_name && (o->lists_bitmaps || (o->lists_all && name.parts.snapshot[0] != '\0'))) {
        start_listing(h, name.parts.disk, on_listed_snapshot);
        return;
    }
    if (has_base && !selects) {
        start_listing(h, base.parts.disk, on_listed_base);
        return;
    }
    if (has_base) {
        h->base_name = base;
        h->bitmap_of = name;
        nbd_put_bitmap_context(&h->output.text, o->type, o->bitmap);
    }
    nbd_put_ack(&h->output.text, o->type);
}

static void name_client(struct handshake *h)
{
    const struct nbd_client *c = &h->stream.option.client;

    h->relay = (struct gateway_name){.id = c->id, .connection = c->connection, .can_move = c->can_move};
    snprintf(h->relay.text, sizeof h->relay.text, "%s", c->host);
    h->export.is_reconnect = c->is_reconnect;
    if (h->key.id != 0)
        nbd_put_gateways(&h->output.text, h->set->keys->page.nbd_gateways);
    nbd_put_ack(&h->output.text, h->stream.option.type);
}

/* Takes note of the client's key.  False if the client is rejected. */
static bool check_access(struct handshake *h)
{
    const char *identity = tls_psk_identity(&h->sock);

    if (identity != NULL && !key_table_find(bytes_str(identity), &h->key))
        drop(h, NBD_DROP_KEY, "its key was removed");
    else if (h->access == ACCESS_KEYS_ONLY && identity == NULL)
        reject(h, h->has_tls ? NBD_REP_ERR_POLICY : NBD_REP_ERR_TLS_REQD,
               "the gateway admits only clients with a key; `dfs nbd key new` creates one");
    else if (h->why_needs_key != NULL && identity == NULL)
        reject(h, NBD_REP_ERR_POLICY, h->why_needs_key);
    else if (h->access == ACCESS_TLS && !h->has_tls)
        reject(h, NBD_REP_ERR_TLS_REQD, "the gateway requires TLS with a client certificate or a key");
    else
        return true;
    return false;
}

static void handle_option(struct handshake *h)
{
    uint32_t type = h->stream.option.type, error = h->stream.error;

    if (type == NBD_OPT_SET_META_CONTEXT) /* even a rejected one ends the previous selection */
        h->allocation_of.text[0] = h->bitmap_of.text[0] = '\0';
    if (type != NBD_OPT_STARTTLS && type != NBD_OPT_DFS_KEY && type != NBD_OPT_ABORT && !check_access(h))
        return;
    if (error != 0) {
        reject(h, error, error == NBD_REP_ERR_UNSUP ? "the option is not supported" : "the option is malformed or too long");
        return;
    }
    switch ((enum nbd_option_type)type) {
    case NBD_OPT_EXPORT_NAME:
    case NBD_OPT_INFO:
    case NBD_OPT_GO:
        choose_export(h);
        break;
    case NBD_OPT_LIST:
        start_listing(h, NULL, on_listed_name);
        break;
    case NBD_OPT_STARTTLS:
        start_tls(h);
        break;
    case NBD_OPT_STRUCTURED_REPLY:
        h->session.structured = true;
        nbd_put_ack(&h->output.text, type);
        break;
    case NBD_OPT_LIST_META_CONTEXT:
    case NBD_OPT_SET_META_CONTEXT:
        reply_meta_context(h);
        break;
    case NBD_OPT_DFS_CLIENT:
        name_client(h);
        break;
    case NBD_OPT_DFS_KEY:
        h->announces_key = true;
        nbd_put_ack(&h->output.text, type);
        break;
    case NBD_OPT_ABORT:
        nbd_put_ack(&h->output.text, type);
        h->state = HANDSHAKE_CLOSE;
        break;
    }
}

/* ---- the socket ---- */

static void receive(struct handshake *h)
{
    switch (option_stream_receive(&h->stream, &h->sock)) {
    case OPTION_AWAITED:
        break;
    case OPTION_ARRIVED:
        handle_option(h);
        break;
    case OPTION_STREAM_ENDED:
        h->state = HANDSHAKE_CLOSE;
        break;
    case OPTION_BAD_FLAGS:
        drop(h, NBD_DROP_PROTOCOL, "the client has set unknown handshake flags, or does not speak NBD");
        break;
    case OPTION_BAD_HEADER:
        drop(h, NBD_DROP_PROTOCOL, "an option has a wrong magic, or more than 32 MiB of data");
        break;
    }
}

/* Does what had to wait for the output.  False if the handshake is over. */
static bool follow_output(struct handshake *h)
{
    switch (h->state) {
    case HANDSHAKE_ATTACH:
        return attach(h);
    case HANDSHAKE_LIST_MORE:
        catalog_list_more(h->listing);
        begin_wait(h);
        return true;
    case HANDSHAKE_START_TLS:
        h->has_tls = true;
        h->state = HANDSHAKE_READ;
        sock_wait_recv(&h->sock, false);
        sock_wait_send(&h->sock, false);
        return tls_accept_psk(&h->sock, TLS_NBD, key_table_find_psk);
    case HANDSHAKE_TRANSMIT:
        if (connection_start(h->set->connections, &h->sock, h->client, &h->session, &h->export, &h->base) != 0)
            drop(h, NBD_DROP_LIMIT, "out of memory");
        return false;
    default:
        return h->state != HANDSHAKE_CLOSE;
    }
}

/* Ends every event, and may free the handshake or give it to another loop. */
static void advance(struct handshake *h)
{
    if (h->loop != h->set->exports->index) {
        move(h);
        return;
    }
    bool goes_on = nbd_output_send(&h->output, &h->sock), has_output = h->output.text.len != 0;

    if (!goes_on || (!has_output && !follow_output(h)) || !sock_wait_send(&h->sock, has_output) ||
        !sock_wait_recv(&h->sock, !has_output && h->state == HANDSHAKE_READ))
        handshake_free(h);
}

static void on_socket(evutil_socket_t, short, void *arg)
{
    struct handshake *h = arg;

    if (h->output.text.len == 0 && h->state == HANDSHAKE_READ)
        receive(h);
    advance(h);
}

/* ---- the set ---- */

void handshakes_init(struct handshakes *sets, struct exports *exports, struct connections *connections, struct key_table *keys)
{
    struct handshakes *set = &sets[exports->index];

    *set = (struct handshakes){.exports = exports, .connections = connections, .keys = keys, .sets = sets};
    TAILQ_INIT(&set->all);
}

void handshake_start(struct handshakes *set, int fd, const char *client, enum port_access access, const char *why_needs_key)
{
    struct handshake *h = calloc(1, sizeof *h);

    CHECK(access != ACCESS_TLS || tls_is_on(TLS_NBD));
    if (h == NULL) {
        nbd_metrics_drop(set->exports->metrics, NBD_DROP_LIMIT, client, "out of memory");
        sock_drop(fd);
        return;
    }
    h->set = set;
    h->access = access;
    h->why_needs_key = why_needs_key;
    h->export.attached = on_attached;
    h->export.lost = h->export.superseded = on_export_lost;
    h->base.attached = on_base_attached;
    h->base.lost = on_base_lost;
    h->deadline_ms = now_ms(h) + HANDSHAKE_TIMEOUT_MS;
    snprintf(h->client, sizeof h->client, "%s", client);
    sock_init(&h->sock, loop_base(set->exports->loop), fd, on_socket, on_socket, h);
    enter_set(h);
    set->exports->metrics->connections++;
    nbd_put_greeting(&h->output.text);
    advance(h);
}

void handshakes_take_keys(struct handshakes *set)
{
    for (struct handshake *h = TAILQ_FIRST(&set->all), *next; h != NULL; h = next) {
        next = TAILQ_NEXT(h, entry);
        if (h->state == HANDSHAKE_AWAIT_KEYS && h->keys_round <= set->keys->rounds)
            accept_tls(h);
    }
}

void handshakes_check_keys(struct handshakes *set)
{
    for (struct handshake *h = TAILQ_FIRST(&set->all), *next; h != NULL; h = next) {
        next = TAILQ_NEXT(h, entry);
        if (has_lost_key(h)) {
            drop(h, NBD_DROP_KEY, "its key was removed");
            handshake_free(h);
        }
    }
}

bool handshakes_evict(struct handshakes *set)
{
    struct handshake *h;

    TAILQ_FOREACH(h, &set->all, entry) {
        if (h->state != HANDSHAKE_WAIT && now_ms(h) + HANDSHAKE_TIMEOUT_MS >= h->deadline_ms + EVICTABLE_AFTER_MS) {
            drop(h, NBD_DROP_LIMIT, "-maxConnections is reached, and the client has not finished the handshake");
            handshake_free(h);
            return true;
        }
    }
    return false;
}

void handshakes_close(struct handshakes *set)
{
    for (struct handshake *h = TAILQ_FIRST(&set->all), *next; h != NULL; h = next) {
        next = TAILQ_NEXT(h, entry);
        handshake_free(h);
    }
}
