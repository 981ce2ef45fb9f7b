/* The state of a set of partitions, and the functions by which the files of this directory, ../peer and ../relays call each other.
 * Private to these three; the loop of the journal client. */
#ifndef DFS_GATEWAY_MAP_PARTITIONS_STATE_H
#define DFS_GATEWAY_MAP_PARTITIONS_STATE_H

#include <pthread.h>
#include <sys/queue.h>

#include "gateway/journal/failure_report.h"
#include "gateway/journal/root_ops.h"
#include "gateway/map/partitions/home.h"
#include "gateway/map/peer/peer_message.h"
#include "gateway/map/peer/replay_filter.h"
#include "gateway/map/peer/secrets.h"
#include "needle/hash_table.h"
#include "net/client/resolver.h"
#include "net/http/http_server.h"
#include "net/load/fair_queue.h"
#include "net/site.h"
#include "net/sys/backoff.h"
#include "net/sys/log.h"
#include "net/sys/loop_signal.h"

#define TROUBLE_MAX 768u
#define TROUBLE_LOG_MS 30000u
/* partitions_view() reports other gateways for this long after any sign of one. */
#define COMPANY_MS 2000u
/* Of one partition.  Each keeps blocks or a response in the map while it waits, which the peer port's limits do not count. */
#define KEY_TRANSACTIONS_MAX 512u
/* Tenants are hashed into groups.  Each group may have a few of those transactions even if the others have all the rest. */
#define KEY_GROUPS             64u
#define KEY_GROUP_TRANSACTIONS 4u
#define PERMIT_MS            1000u /* for which a permit may be used */
/* In the response to a request that was sealed with the previous secret.  It is only a hint, and is not authenticated. */
#define OLD_SECRET_HEADER    "x-dfs-old-secret"

/* A holder that is gone is noticed by its register.  These timeouts only replace a connection that has silently broken. */
#define PEER_SILENCE_MS      10000u
#define PEER_TASK_SILENCE_MS 60000u
#define PEER_REPORT_MS       (PEER_SILENCE_MS / 2) /* between the interim responses of a holder that runs a task */
#define PEER_CONNECTIONS_MAX 1024u                 /* from one process to one gateway */

/* A request to the peer port of a gateway.  The caller zeroes it, adds entries to `message`, and sets done(). */
struct peer_call {
    struct peer_message message;
    /* Once, never inside the start.  The entries are valid until peer_call_release(), which done() may call. */
    void (*done)(struct peer_call *c, int rc, const struct peer_entry *entries, uint32_t count);
    uint32_t silence_ms;  /* after which it times out; 0: PEER_SILENCE_MS */
    bool asks_to_forward; /* a receiver that is not the holder passes the request on */
    bool is_padded;       /* in both directions, by a header, which takes nothing from the memory of keys */
    bool uses_aes;        /* the receiver has offered it */
    bool is_relayed;      /* it goes to a relay loop */
    bool needs_new_connection;
    /* For a relayed call.  If that is large, a worker loop seals, sends, receives and opens it, and then calls examine() with the
     * first entry of an authentic response.  Lent bytes are borrowed until done() then. */
    uint32_t expected_bytes; /* of the response's payload, apart from a short one */
    void (*examine)(struct peer_call *c, const struct peer_entry *first);

    struct partitions *set;
    uint8_t secret[PEER_SECRET_BYTES]; /* of the request, and so of its response */
    struct http_call *http;
    struct peer_header header;
    struct peer_reader response;
    int status;
    struct offloaded_peer_call *offloaded; /* or NULL */
};

struct exchange_queue {
    TAILQ_HEAD(exchanges, partition_exchange) list;
    bool is_mixed; /* it may have the calls of several tenants */
};
LIST_HEAD(exchange_list, partition_exchange);

/* The calls of this process to one partition. */
struct calls {
    struct exchange_list all;
    struct fair_queue unticketed; /* changes that wait for the session or for a slot */
    struct exchange_queue reads, changes, tasks; /* ready to be sent */
    TAILQ_HEAD(, batch) batches;          /* sent to the holder, the oldest first */
    uint32_t batch_count, task_count;     /* of those with transactions, and with a task */
    uint32_t failures; /* of batches, in a row */
    uint64_t resume_ms, expire_ms;
    bool uses_aes; /* the last response has offered it, and no batch has failed since */

    uint64_t session, session_used_ms, counter, challenge;
    uint64_t task_window; /* of the holder's replay filter */
    struct partition_call opening;
    uint8_t free_slots[MAP_SESSION_SLOTS];
    uint32_t free_slot_count;
};

/* Asks partition 0 for the mark which says that another partition has been created.  DFS_ENOTFOUND: it is not set. */
struct mark_request {
    uint8_t index;
    uint8_t sets; /* 1: sets the mark if it is missing */
};

/* How this process calls a holder that it cannot reach. */
#define FORWARD_QUERY "forward"
struct forwarding {
    char through[ADDR_TEXT_MAX]; /* the gateway that forwards the calls; empty: they go to the holder */

    struct peer_call check; /* a ping on the present way, and after its failure on the others */
    uint64_t next_check_ms;
    char tried[ADDR_TEXT_MAX]; /* the `through` of that other way */
    uint64_t tried_rank;       /* its place in the round; 0: it is the present way */
    uint8_t order[16];         /* of the round */
    bool wants_other_holders;  /* a tool without a key then looks some up */
    uint32_t next_register;    /* the first of those */

    struct peer_call direct_ping; /* while calls are forwarded */
    uint64_t next_direct_ms;
    uint32_t direct_pings; /* that have succeeded in a row */
};

enum tenure { TENURE_NONE, TENURE_CREATING, TENURE_OPENING, TENURE_HELD, TENURE_CLOSING };

struct partition {
    struct partitions *set;
    uint32_t index;
    char name[JOURNAL_NAME_MAX];
    struct loop_timer timer;
    uint64_t due_ms;
    char trouble[TROUBLE_MAX]; /* why calls wait */
    struct log_gate trouble_gate;
    struct calls calls;
    struct forwarding forwarding;
    uint32_t stalled_s;   /* for how long the calls have been found stalled */
    uint64_t rejected_ms; /* when its holder last lacked the memory for a call; 0: never */

    /* What the register said. */
    bool is_rechecked; /* its next lookup is the periodic one of a partition that does not exist */
    struct register_call lookup;
    uint32_t lookups; /* since the holder last responded */
    uint64_t next_lookup_ms, looked_up_ms;
    bool awaits_turn; /* its lookup is due, but too many others are running */
    bool exists, has_had_holder, is_lost;
    bool existed_at_lookup; /* when the last lookup was sent, so a missing register is a lost one */
    uint64_t epoch;
    uint64_t holder; /* the gateway to which calls are sent; 0: there is none, or it is this one */
    char address[ADDR_TEXT_MAX];
    uint64_t vacant_since_ms; /* 0: it has a holder */

    struct partition_call mark_call;
    struct mark_request mark_request;
    bool is_marked;

    /* Reasons to look the register up, other than calls of this process. */
    bool may_be_own;    /* the previous process with this holder id may have held it */
    bool is_unclaimed;  /* no member reports that it holds it */
    uint64_t wanted_ms; /* until then, because a call of a peer has arrived here */
    uint64_t offered_ms; /* until then, because its holder hands it over to this gateway */

    enum tenure tenure;
    uint32_t open_failures;
    uint64_t next_open_ms;
    struct creation *creation;
    struct map *map;
    void *state; /* of the service */
    uint64_t challenge;
    uint32_t key_transactions; /* under way in the map */
    uint16_t group_transactions[KEY_GROUPS];
    uint64_t permits_end_ms;   /* from then on no gateway has a valid permit */

    struct partition_home home;
    uint64_t left_site_ms; /* when this gateway last handed it over because of its site; 0: never */
};

enum member_release { MEMBER_UNHEARD, MEMBER_TOO_OLD, MEMBER_SUPPORTED };

/* What follows the member in a heartbeat. */
struct member_report {
    uint8_t revision;
    enum member_release release;
    uint32_t step;   /* of its secrets */
    bool needs_old_secret;
};

struct gateway_site {
    char name[LABEL_MAX + 1]; /* "" if the gateway has none, or has not said it */
    bool is_preferred;        /* the operator wants the holders there */
};

struct known_member {
    struct member member;
    struct gateway_site site;
    uint64_t heard_ms;
    struct member_report report; /* zeroed unless its own heartbeat or response has arrived here */
};

struct placement {
    struct loop_timer heartbeat_timer, offer_timer;
    struct partition_call heartbeat;
    struct text_buffer heartbeat_request, member_list;
    struct known_member *members; /* the other gateways */
    uint32_t member_count, member_cap;
    uint64_t complete_ms; /* the holder of partition 0 may not have heard from every member before then */
    uint64_t recheck_ms;  /* nor does it look for a partition that did not exist before then */

    struct peer_call offer;
    struct member offered_to;
    uint32_t offered_index;
    bool offers_for_site; /* and not to even out the counts */
    bool was_declined;
    uint64_t settled_ms;  /* this gateway offers nothing before then */
    uint64_t declines_ms; /* and it accepts nothing before then */
    uint64_t unreachable_since_ms, unreachable_ms; /* the first and last of a series of offers that have not arrived */
    struct log_gate offer_gate;

    struct gateway_site site;  /* of this gateway */
    uint64_t sites_check_ms;   /* from then on, all gateways should be known; 0 before the start */
    bool has_warned_of_site;
};

/* The last byte of the response to a heartbeat, about its sender.  The values are sent. */
enum relayed_verdict {
    RELAYED_NOTHING, /* the holder of partition 0 has no lease, so it does not hear the leader */
    RELAYED_HEALTHY,
    RELAYED_EXCLUDED,
};

struct exclusion {
    bool is_excluded;                     /* this gateway */
    char gateways[REGISTER_EXCLUDED_MAX]; /* as the leader has last listed them, so it is current only at a holder */
    uint64_t started_ms;                  /* of this gateway */
    uint64_t direct_ms, heard_ms;         /* of the last verdict from the leader itself, and of the last from anyone */
    struct loop_timer abort_timer;
};

/* What a gateway says about its journals in the response to a ping.  The values are sent. */
enum ping_hint { PING_HINT_NONE, PING_HINT_STALLED, PING_HINT_FULL };

/* Pings of one size to one gateway, until one of them passes. */
struct ping_series {
    struct watched_peer *peer;
    bool is_running;
    struct peer_call patient; /* on a kept connection; it waits long enough for a slow link */
    struct peer_call quick;   /* beside it, on a new connection, in case only the kept ones are broken */
    uint32_t seconds;         /* since the first; a pause of this process counts as one */
    bool has_failed;          /* a patient one has */
    bool was_refused;         /* that was at once, as it is when a process has ended */
    uint32_t kind;            /* of that failure: a DfsPb__PeerFaultKind */
    uint64_t sent_ms;         /* of the patient one */
};

struct watched_peer {
    uint64_t id; /* 0: the entry is free */
    char address[ADDR_TEXT_MAX];
    struct partitions *set;
    struct ping_series small, large;
    uint32_t absent_s; /* for how long nothing has shown that it runs */
};

#define WATCHED_PEERS_MAX 6u

struct pings {
    struct watched_peer peers[WATCHED_PEERS_MAX];
    uint64_t last_holder, last_witness; /* the ids of the gateways whose turn it was */
    uint32_t pause_s;                   /* until the next round on suspicion */
    uint32_t known;                     /* the number of gateways, which does not shrink while pings fail */
    struct log_gate gate;
};

struct write_check {
    uint64_t holder; /* the suspect; 0: no check is running */
    char address[ADDR_TEXT_MAX];
    struct partition_call suspect, control;
    uint64_t started_ms, next_ms;
    bool has_control_passed, was_rejected;
    uint32_t seconds;
};

/* How a tool with a key finds the holder, and how a mount learns of the other gateways. */
struct locator {
    struct peer_call call;
    char asked[ADDR_TEXT_MAX];
    char learned[PARTITION_GATEWAYS_MAX]; /* from the last response; empty before the first */
    uint64_t refresh_ms;                  /* from then on a call makes it ask again */
    uint64_t named_ms;                    /* since when the gateways name the same holder */
    uint32_t turns;
    bool was_denied;
    bool has_reached_holder; /* any holder, at any time */
};

struct peer_keyring {
    pthread_mutex_t lock; /* for changes of the next two, and for the loops of proxies to read the secrets */
    struct peer_secrets secrets;
    _Atomic uint32_t version; /* 0: they are not known yet */

    struct loop_timer timer;
    struct loop_signal doubted; /* by a relay loop */
    uint64_t read_ms;
    uint64_t confirmed_ms; /* when a read last succeeded */
    struct root_read read;
    struct work_pool *pool;    /* NULL until the file of a key is read */
    struct key_reader *reader; /* while it is */
    uint64_t old_used_ms;      /* when a client may last have called with the previous secret */
    struct log_gate old_gate;
};

TAILQ_HEAD(permit_waits, permit_wait);

/* Its owner zeroes it, and sets the first three fields. */
struct permit_wait {
    uint32_t index;
    uint64_t key;
    /* 0: the holder has admitted the key.  DFS_EDENIED: the key is removed.  DFS_ESTALE: this gateway cannot tell. */
    void (*done)(struct permit_wait *w, int rc);

    struct permit_waits *queue;
    TAILQ_ENTRY(permit_wait) link;
};

struct permits {
    struct hash_table by_key;
    struct loop_timer sweep;
};

/* Its request zeroes it, and sets the first three fields. */
struct key_watch {
    struct partitions *set;
    void (*checked)(struct key_watch *w, int rc); /* about once a second, with a code of permit_wait.done() */
    bool is_forwarded;                            /* a gateway that is not the holder then asks that */

    struct permit_wait wait;
    struct loop_timer timer;
};

struct peer_client {
    struct loop *loop;
    struct http_client *http;
    struct resolver *resolver;
    uint64_t resolve_since_ms;
};

struct relay_table {
    LIST_HEAD(, relay) all;
    uint64_t turns;
    const struct relay *logged; /* as unreachable; no other is until it responds */
};

struct partitions {
    struct partitions_options options;
    const struct object_client *objects;
    struct loop *loop;
    char name[JOURNAL_NAME_MAX - 16];

    /* The label of partition 0.  `count` is 0 until it has been read. */
    uint32_t count;
    struct peer_keyring keyring;
    uint32_t generation; /* of its journal */
    struct journal_collections collections;
    struct root_read label_read;
    struct failure_report label_report;
    struct register_call second_lookup; /* of partition 1, before partition 0 is created */
    struct loop_timer label_timer;
    uint64_t label_wanted_ms;
    void (*label_known)(struct partitions *p);


    struct partition *all[PARTITIONS_MAX]; /* allocated on first use, or when a gateway has read the label */
    struct exchange_list spare_exchanges;
    uint32_t spare_count;
    struct map_cache *cache;
    struct placement placement;
    struct exclusion exclusion;
    struct pings pings;
    struct write_check write_check;
    struct locator locator;
    uint64_t unreachable_holder; /* the last to which calls could not be sent for lack of a connection */
    uint64_t company_ms; /* until then another gateway may use a result that it has cached */

    bool has_aes; /* see peer_cipher_has_aes() */
    struct buffer_pool buffers;
    struct peer_buffer *response; /* whose results are being delivered, or NULL */
    struct peer_client client;
    struct peer_client relay_client; /* of a tool with a key, because a connection keeps its route */
    struct relay_table relays;
    struct http_server *server;
    struct loop *server_loops[1 + PARTITION_RELAY_LOOPS_MAX];
    struct partitions *relay_loops[PARTITION_RELAY_LOOPS_MAX]; /* their proxies */
    struct permits permits;
    LIST_HEAD(, served_request) delayed;
    uint32_t forwarded_key_requests; /* under way to holders */
    const char *sender; /* of the transaction that is running for the peer port, or NULL */

    /* The relay loops use these too. */
    _Atomic size_t request_bytes; /* of the requests that the peer port is receiving or running */
    _Atomic size_t key_bytes;     /* the same for requests with a key, with their tasks and responses */
    struct log_gate rejection_gate;
    struct replay_filter replays;

    LIST_HEAD(, partition_proxy) proxies;
    /* If this is a proxy, which has only `loop` and the label.  That of a relay loop also has `buffers`, `permits`, and
     * the options for tasks. */
    struct partition_proxy *proxy;
    struct partitions *owner; /* of a proxy; it has the keyring */

    bool is_stopping, is_freeing;
    struct loop_timer stop_timer;
    void (*stopped)(void *arg);
    void *stopped_arg;
};

static inline bool is_gateway(const struct partitions *p)
{
    return p->options.service != NULL;
}

static inline bool may_hold(const struct partitions *p)
{
    return is_gateway(p) && !p->exclusion.is_excluded;
}

static inline bool member_holds(const struct member *m, uint32_t index)
{
    return (m->held[index / 8] >> index % 8 & 1) != 0;
}

static inline bool is_relay_loop(const struct partitions *p)
{
    return p->owner != NULL && p->options.start_task != NULL;
}

static inline struct partitions *owner_of(struct partitions *p)
{
    return p->owner != NULL ? p->owner : p;
}

static inline enum journal_kind partitions_kind(const struct partitions *p)
{
    return strcmp(p->name, "fs") == 0 ? JOURNAL_KIND_FS : JOURNAL_KIND_MAP;
}

static inline bool is_forwarded(const struct partition *part)
{
    return part->forwarding.through[0] != '\0';
}

/* The address to which the calls to its holder are sent. */
static inline const char *first_hop(const struct partition *part)
{
    return is_forwarded(part) ? part->forwarding.through : part->address;
}

static inline uint64_t partition_now_ms(const struct partition *part)
{
    return loop_now_ms(part->set->loop);
}

/* Between lookups of a holder, and between calls to it that have no success. */
#define PARTITION_BACKOFF ((struct backoff){.first_ms = 5, .limit_ms = 200})

/* ---- state.c ---- */

/* Runs the partition's steps at that loop time, or earlier.  0: as soon as possible. */
void partition_wake(struct partition *part, uint64_t at_ms);
/* Wakes the partition then, unless the time has come. */
bool partition_time_has_come(struct partition *part, uint64_t at_ms);
void partition_set_trouble(struct partition *part, const char *fmt, ...) __attribute__((format(printf, 2, 3)));
/* Sets the trouble of a partition that has existed, and has no register. */
void partition_set_lost(struct partition *part);
/* Notes that another gateway may just have cached a result. */
void partitions_note_company(struct partitions *p);
/* Runs a PEER_CALL, PEER_MARK or PEER_ADMIT in a transaction of a partition that this gateway holds. */
int partition_serve(struct partition *part, struct map_txn *t, enum peer_entry_kind kind, struct bytes request);

/* ---- dispatch.c ---- */

/* Allocates the partition on first use.  NULL: out of memory. */
struct partition *partition_get(struct partitions *p, uint32_t index);

/* ---- label.c ---- */

/* Reads the label until that succeeds.  A tool gives up, and reads it again with its next call. */
void label_want(struct partitions *p);
/* The first manifest of a partition.  Before the label is known it gets a new one.  The caller frees *out.  DFS_ENOMEM. */
int label_first_manifest(const struct partitions *p, char **out, size_t *bytes);
/* known() is called once, when the label has been read. */
void label_init(struct partitions *p, void (*known)(struct partitions *p));
void label_release(struct partitions *p);

/* ---- peer_keyring.c ---- */

/* For a zeroed keyring. */
void peer_keyring_init(struct partitions *p);
void peer_keyring_release(struct partitions *p);
/* Copies the secrets. */
void peer_keyring_set(struct partitions *p, const struct peer_secrets *s);
/* The secrets may be outdated, so they are read again soon.  Also for a proxy. */
void peer_keyring_refresh(struct partitions *p);
/* Copies the secrets, which must be known.  Also for a proxy. */
struct peer_secrets peer_keyring_get(struct partitions *p);
/* Whether the secrets have at least that step, and were confirmed lately.  If not, they are read again. */
bool peer_keyring_check_step(struct partitions *p, uint64_t step);
/* For a gateway, at least once a second: follows the label of partition 0, and copies it to the other partitions that it holds. */
void peer_keyring_step(struct partitions *p);

/* ---- rotation.c ---- */

/* Runs a PEER_ROTATE at the holder, and writes its response to `why`.  DFS_EPROTO.  DFS_EINVAL: it would skip a step. */
int rotation_serve(struct partition *part, struct bytes payload, char why[TROUBLE_MAX]);
/* A client at that address has called with the previous secret.  `key` may be 0. */
void rotation_note_old_secret(struct partitions *p, const char *client, uint64_t key);
/* Whether a client of this gateway may still depend on it. */
bool rotation_needs_old_secret(const struct partitions *p);

/* ---- admission.c ---- */

/* Whether the payload of a PEER_ADMIT is a charge or a refund, and whether it is the latter. */
bool admission_has_effect(struct bytes payload);
bool admission_is_refund(struct bytes payload);
/* Its transaction, and what follows once that has succeeded.  Both return the code of its result. */
int admission_run(struct partition *part, struct map_txn *t, struct bytes payload);
int admission_finish(struct partition *part, struct bytes payload, struct bytes permit);
/* A gateway may have got a permit just now. */
void admission_note_permit(struct partition *part);
/* For how long the response to a PEER_CALL must wait, whose transaction has ended. */
uint64_t admission_delay_ms(const struct partition *part, struct bytes request);

/* ---- permits.c ---- */

/* For a zeroed cache.  The release ends the waits with DFS_ESTALE. */
void permits_init(struct partitions *p);
void permits_release(struct partitions *p);
/* Sets *permit, which is valid during this callback of the loop.  DFS_EAGAIN: w->done() will be called.  Other errors are
 * as for that. */
int permits_get(struct partitions *p, struct permit_wait *w, struct bytes *permit);
/* Does nothing if it does not wait. */
void permit_wait_cancel(struct permit_wait *w);

/* ---- relays.c ---- */

/* Ends the probes, and frees the table. */
void relays_release(struct partitions *p);

/* ---- key_watch.c ---- */

/* With `checks_now` it returns a code as for checked(), or DFS_EAGAIN if that will get the first one.  Otherwise 0. */
int key_watch_start(struct key_watch *w, const struct peer_header *header, bool checks_now);
/* When the request closes.  A zeroed watch is allowed. */
void key_watch_release(struct key_watch *w);

/* ---- holder.c ---- */

/* Reads the register if there is a reason, and acts on what it says. */
void holder_step(struct partition *part);
/* Creates the journal of a partition whose tenure is TENURE_NONE. */
void holder_create(struct partition *part);
/* Closes the map, if this gateway holds or opens it. */
void holder_give_up(struct partition *part);
/* Ends the lookup, the creation and the map, as in a crash. */
void holder_abort(struct partition *part);

/* ---- members.c ---- */

#define MEMBER_EXPIRY_MS 3500u

/* Both return the other gateway with that id, or NULL.  Valid until the next heartbeat. */
struct known_member *members_find_known(const struct placement *s, uint64_t id);
const struct member *members_find(const struct partitions *p, uint64_t id);
/* Adds or renews a member.  One for which there is no room gets no offers, but works otherwise. */
void members_record(struct partitions *p, const struct member *m, struct member_report report, struct gateway_site site);
/* Removes those that have not been renewed for MEMBER_EXPIRY_MS. */
void members_expire(struct partitions *p);
/* Lists the gateways that are known to be too old, and those that report no release. */
void members_report_releases(const struct partitions *p, struct partition_report *out);
/* At a holder: whether the gateway with that peer address is excluded. */
bool members_is_excluded(const struct partitions *p, const char *address);

/* ---- exclusion.c ---- */

/* For a zeroed exclusion. */
void exclusion_init(struct partitions *p);
void exclusion_release(struct partitions *p);
/* Follows the arguments of journal_ops.verdict(), or what the holder of partition 0 has relayed.  Both may close all maps. */
void exclusion_take_verdict(struct partitions *p, const char *excluded_gateways, const char *rejection);
void exclusion_take_relayed(struct partitions *p, bool is_excluded);
/* At the holder of partition 0: what it tells that gateway. */
enum relayed_verdict exclusion_relay(const struct partitions *p, const char *address);
/* Whether this gateway is excluded, and has not heard lately if that still holds. */
bool exclusion_is_in_doubt(const struct partitions *p);

/* ---- pings.c ---- */

/* For a gateway, once a second. */
void pings_step(struct partitions *p);
/* Ends the pings and the check of writes, and forgets their results.  May be repeated. */
void pings_stop(struct partitions *p);
/* The response to a PEER_PING.  It borrows the request's payload. */
struct peer_entry pings_serve(const struct partitions *p, const struct peer_entry *ping);

/* ---- write_check.c ---- */

/* That gateway responds to pings, but its work seems to fail.  Begins a check, unless one is running or has just ended. */
void write_check_suspect(struct partitions *p, uint64_t holder, const char *address);
/* Once a second. */
void write_check_step(struct partitions *p);
/* May be repeated. */
void write_check_end(struct partitions *p);
/* Whether the suspect has failed the check.  It then sets *kind to a DfsPb__PeerFaultKind. */
bool write_check_has_failed(const struct partitions *p, uint32_t *kind);

/* ---- locator.c ---- */

/* In place of holder_step(), for a tool with a key. */
void locator_step(struct partition *part);
/* Beside holder_step(), for a tool without a key that runs for long: keeps its list of gateways current. */
void locator_list_step(struct partition *part);
/* Appends the payload of the response to a PEER_LOCATE, and returns its ticket. */
struct map_ticket locator_serve(const struct partition *part, struct text_buffer *out);

/* ---- calls.c ---- */

/* For a zeroed partition. */
void calls_init(struct partition *part);
/* Ends the calls that have timed out, and sends those that wait. */
void calls_step(struct partition *part);
/* Like partition_start(), for any kind of request. */
int calls_start(struct partition *part, struct partition_call *call, enum peer_entry_kind kind);
/* Like partition_cancel(), for a call that calls_start() has started. */
void calls_cancel(struct partition_call *call);
/* Whether the last batch has failed, or a response is overdue. */
bool calls_are_stalled(const struct partition *part);
/* Whether calls wait, and the last batch has failed, or one has made no progress for half a second. */
bool calls_are_silent(const struct partition *part);
/* The way to the holder has been replaced: a batch that was sent on the old one is sent again unless it keeps making progress. */
void calls_doubt_batches(struct partition *part);
/* The holder responds to pings: sends again the batches whose silence it cannot have caused. */
void calls_resend_overdue(struct partition *part);
/* Whether calls wait, and their holder is unknown, has failed or is silent. */
bool calls_need_lookup(struct partition *part);
/* The holder has changed: what was sent to the previous one is sent again. */
void calls_redirect(struct partition *part);
/* Sets the holder to which calls are sent, and redirects them if it is another. */
void calls_route(struct partition *part, uint64_t holder, const char *address);
/* Ends all calls with that code and the partition's trouble. */
void calls_fail(struct partition *part, int rc);
/* Ends all calls without done(). */
void calls_release(struct partition *part);
void calls_free_spares(struct partitions *p);

/* ---- forwarding.c ---- */

/* Runs while calls wait. */
void forwarding_step(struct partition *part);
/* Further calls go to the holder itself. */
void forwarding_end(struct partition *part);

/* ---- proxy.c ---- */

/* In place of partition_start(), partition_cancel() and partitions_view(). */
int proxy_start(struct partition_proxy *x, struct partition_call *call);
void proxy_cancel(struct partition_call *call);
struct partitions_view proxy_view(const struct partition_proxy *x);
/* Runs the messages of both loops, which frees the cancelled calls, and frees x. */
void proxy_release(struct partition_proxy *x);

/* ---- peer_client.c ---- */

/* DFS_ENOMEM. */
int peer_client_init(struct partitions *p);
void peer_client_release(struct partitions *p);
/* *out is valid during this step of the loop.  DFS_EAGAIN: the name is being resolved.  Otherwise the errors of resolver_get(). */
int peer_client_resolve(struct peer_client *c, const char *address, struct addr **out);
/* Returns 0 if done() will be called.  DFS_EAGAIN: the name is being resolved. */
int peer_call_start(struct partitions *p, struct peer_call *c, const char *address, uint32_t index);
/* Ends the call without done() if it is running, and frees its buffers. */
void peer_call_release(struct peer_call *c);
/* Writes one line about a call that has failed with rc, or that another gateway than the intended one has received (rc 0). */
void peer_call_explain(const struct peer_call *c, int rc, const char *address, char out[TROUBLE_MAX]);

/* ---- peer_server.c ---- */

/* Binds the peer port, and logs the cause of an error. */
int peer_server_init(struct partitions *p);
/* After the maps and the permits have ended all their calls. */
void peer_server_release(struct partitions *p);

/* ---- sites.c ---- */

/* Sets the site of this gateway from the options. */
void sites_init(struct partitions *p);
/* Appends a site to a heartbeat, and decodes it.  An invalid or missing one becomes no site. */
void gateway_site_encode(const struct gateway_site *site, struct text_buffer *out);
struct gateway_site gateway_site_decode(struct bytes *in);
/* Begins the response to a heartbeat with the sites of all gateways. */
void sites_encode_table(const struct partitions *p, struct text_buffer *out);
/* Moves past that table if the response has one, and returns its rows. */
struct bytes sites_take_table(struct bytes *response);
/* The site of a gateway according to those rows. */
struct gateway_site sites_find(struct bytes rows, uint64_t id);

/* The gateways that should hold a partition. */
struct site_rule {
    bool needs_preferred;
    const char *name; /* of their site, or NULL for any; valid until the partition's home changes */
};
struct site_rule sites_rule_for(const struct partition *part);
bool site_rule_admits(struct site_rule rule, const struct gateway_site *site);

/* At the holder: counts calls that come from that site. */
void sites_count_calls(struct partition *part, struct bytes site, uint32_t calls);
/* Serves a PEER_SITE for a key: lists the sites of the gateways if that one is not among them, or else writes "". */
void sites_list_if_unknown(const struct partitions *p, struct bytes site, char out[SITE_LIST_MAX]);
/* Once a second: warns if the site that the operator prefers gets no holders. */
void sites_check_preference(struct partitions *p);

/* ---- placement.c ---- */

/* For a zeroed placement. */
void placement_init(struct partitions *p);
/* Begins the heartbeats, once the label is known. */
void placement_start(struct partitions *p);
/* Ends heartbeats and offers.  May be repeated. */
void placement_stop(struct partitions *p);
void placement_release(struct partitions *p);
/* At the holder of partition 0: records the sender.  The response is valid until the next heartbeat.  DFS_EPROTO, DFS_ENOMEM. */
int placement_serve_heartbeat(struct partitions *p, struct bytes request, struct bytes *response);
/* Returns 0 if this gateway will take the partition once it is released; otherwise DFS_EBUSY. */
int placement_serve_offer(struct partition *part, const struct peer_entry *offer);
/* The register of the partition was read; its map has opened; its map has failed to open. */
void placement_looked_up(struct partition *part);
void placement_opened(struct partition *part);
void placement_open_failed(struct partition *part);
/* Declines offers for a minute. */
void placement_decline_offers(struct partitions *p);
/* Like partitions_view(), but not for a proxy. */
struct partitions_view placement_view(const struct partitions *p);

#endif
