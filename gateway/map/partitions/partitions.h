/* A set of maps, the partitions, that the gateways of one service share.  Each partition is held by one gateway, which runs its
 * transactions; the others send their requests there.  The partitions spread evenly over the running gateways, and those of a lost
 * gateway move to the others.  With several sites, a partition moves to the one that uses it.
 * Everything here runs on the loop of the journal client, or on that of a proxy. */
#ifndef DFS_GATEWAY_MAP_PARTITIONS_PARTITIONS_H
#define DFS_GATEWAY_MAP_PARTITIONS_PARTITIONS_H

#include <stdint.h>

#include "gateway/map/map.h"

#define PARTITIONS_MAX 256u
#define PARTITION_REQUEST_MAX (8u << 20)

#define PARTITION_RELAY_LOOPS_MAX 64u

#define PARTITION_KEY_BYTES    32u
#define PARTITION_GATEWAYS_MAX 4096u
#define PARTITION_KEY_PATH_MAX 4096u

struct failing_peers;
struct partitions;
struct peer_secrets;

/* Lets a process call one partition without the service's secret and without the masters.  The service decides what it may do. */
struct partition_key {
    uint32_t index;
    uint64_t id; /* not 0 */
    uint8_t secret[PARTITION_KEY_BYTES];
    char gateways[PARTITION_GATEWAYS_MAX]; /* addresses of peer ports, with commas between them; one must respond at the start */
    /* NULL, or reads `file` when the gateways call the secret outdated.  It runs on a thread of its own.  False: it has failed. */
    bool (*read_again)(const char *file, struct partition_key *out);
    char file[PARTITION_KEY_PATH_MAX];
};

/* A request with a key, which the holder or a relay serves outside a transaction.  It may arrive several times. */
struct partition_task {
    uint32_t index;
    struct bytes request; /* the service may change its bytes; valid until the task ends */
    struct bytes site;    /* of its sender, if that has told the holder; valid as long */
};
/* The address of its sender, without the port.  Valid until the task ends. */
const char *partition_task_sender(struct partition_task *task);
/* Counts memory that the task needs until it ends.  Returns false if the peer port has no room. */
bool partition_task_reserve(struct partition_task *task, size_t bytes);
/* Frees `request` and `site` before the task ends, unless its message has other entries that still need them. */
void partition_task_drop_request(struct partition_task *task);
/* Call it once, before a task has an effect.  False: its message may be a replay, and the task must end with DFS_ESTALE. */
bool partition_task_is_new(struct partition_task *task);
/* Copies the response.  With DFS_ESTALE the sender repeats the task after a pause.  Every task ends before partitions_free(). */
void partition_task_end(struct partition_task *task, int rc, struct bytes response);

/* What the holder of a partition does.  Its state is what held() returns. */
struct partition_service {
    /* This gateway has become the holder.  The service may start transactions of its own on `map`.  NULL: out of memory. */
    void *(*held)(void *arg, uint32_t index, struct map *map);
    /* Runs a request as a transaction; see map_call.run().  The request is valid during the call.  With DFS_ESTALE the sender
     * pauses all its calls, and repeats this one.  DFS_ECHANGED is reserved for the map. */
    int (*serve)(void *state, struct map_txn *t, struct bytes request);
    /* The same for a request with a key.  DFS_EDENIED: the key does not exist.  NULL: the service has no keys. */
    int (*serve_key)(void *state, struct map_txn *t, uint64_t key, struct bytes request);
    /* Only reads, before a key opens a session or starts a task.  Its response is the task's permit.  DFS_EDENIED. */
    int (*admit_key)(void *state, struct map_txn *t, uint64_t key);
    /* Counts a write that a relay is about to make under that permit, or takes that back.  DFS_ENOSPC, DFS_ENOMEM. */
    int (*charge_key)(void *state, struct bytes permit, uint32_t bytes, bool is_refund);
    /* Whether a request for serve() may remove keys.  Its response then waits for their permits to expire.  May be NULL. */
    bool (*removes_keys)(struct bytes request);
    /* The map_call.session_limit of the key with that permit.  May be NULL. */
    uint32_t (*session_limit)(struct bytes permit);
    /* The map_call.tenant of a request from another process, which is not validated yet and may be empty.  `key` is 0 without one.
     * NULL: all calls run in the order of their arrival. */
    uint64_t (*tenant_of)(void *state, uint64_t key, struct bytes request);
    /* See map_events.report(). */
    void (*report)(void *state, struct journal_report *report);
    /* See map_events.admits_pin().  May be NULL. */
    bool (*admits_pin)(void *state, const char *name);
    /* The map is about to close or has closed, and the service must start no further transaction. */
    void (*releasing)(void *state);
    /* The map has closed, and all transactions have ended.  Frees the state. */
    void (*released)(void *state);
};

/* A further loop, which runs tasks for every partition (relays.h).  It starts after partitions_new(), and ends before
 * partitions_free(). */
struct partition_relay_loop {
    struct loop *loop;
    void *task_arg;
};

struct partitions_options {
    const struct journal_client *client; /* `address` is where the other gateways reach the peer port */
    const char *name;                    /* "s3": the journals are "s3/0", "s3/1", and so on */
    uint32_t count;                      /* used only by the first gateway that ever starts */
    /* NULL for a tool, which holds nothing, creates nothing, and listens on no port. */
    const struct partition_service *service;
    void *arg;
    const char *peer_host;
    uint16_t peer_port;
    uint64_t cache_bytes;
    const char *holder_site; /* NULL or "", or the site (net/site.h) whose gateways the operator prefers as holders */
    uint8_t revision; /* of the service's rules; a holder of partition 0 with a lower one is too old */
    /* For a tool that runs for long.  Once a call has succeeded, no call fails because no gateway is running or the masters are
     * unreachable, and a timeout of 0 is no limit.  An outage is logged. */
    bool waits_out_outages;
    const struct partition_key *key; /* for a tool that has only this */
    /* NULL, or called on the loop whenever the gateway at `source` has listed the running ones for that tool, with commas. */
    void (*on_gateways)(void *gateways_arg, const char *gateways, const char *source);
    void *gateways_arg;
    /* For a service with keys.  The permit is valid during the call. */
    void (*start_task)(void *task_arg, struct partition_task *task, struct bytes permit);
    /* On a relay loop, if there are any: a large request of that key has begun to arrive.  It may never end. */
    void (*expect_data)(void *task_arg, uint32_t index, uint32_t bytes, struct bytes permit);
    void *task_arg;
    const struct partition_relay_loop *relay_loops; /* needed only during partitions_new() */
    uint32_t relay_loop_count;
    struct request_results *results; /* counts the calls at the peer port, if those come from clients; or NULL */
};

/* Binds the peer port.  The rest happens once the loop runs and the client is open; the masters need not be running.  The options
 * are copied, and what they point to is borrowed.  Logs the cause of an error. */
int partitions_new(const struct partitions_options *o, struct partitions **out);
/* Releases the partitions of this gateway, so that others take them at once, and then calls stopped(). */
void partitions_stop(struct partitions *p, void (*stopped)(void *arg), void *arg);
/* Ends what is left as in a crash; calls get no done().  Also allowed after the loop has ended.  NULL is allowed. */
void partitions_free(struct partitions *p);

/* Lets another loop call the partitions of `owner`.  The proxy serves partition_start() for transactions, partitions_keys_for() and
 * partitions_view(), which gives the owner's view at the end of the proxy's latest call.  It is created before both loops run.  It
 * is freed after both have ended and its calls have been cancelled, and before the owner.  DFS_ENOMEM, DFS_ENOSPC. */
int partitions_new_proxy(struct partitions *owner, struct loop *loop, struct partitions **out);

/* What is known once any call has succeeded.
 *
 * `gateways` lets a gateway skip the wait for the caches of others.  Suppose that every gateway uses the result of a call for at
 * most a second, counted from its partition_start().  If `gateways` is 1 in or within a second after the done() of a change, then
 * no other gateway uses a result from before that change.  It is at least 2 for two seconds after a takeover. */
struct partitions_view {
    uint32_t count;    /* of partitions; 0: not known yet */
    uint32_t gateways; /* that are running */
    uint32_t held;     /* by this gateway */
    const struct journal_collections *collections;
    bool is_excluded; /* the leader has found this gateway or its node faulty, so it holds nothing */
};
struct partitions_view partitions_view(const struct partitions *p);
/* For a gateway: replaces *out (net/health/gateway_faults.h) with the other gateways with which its work has failed for some
 * seconds. */
void partitions_failing_peers(const struct partitions *p, struct failing_peers *out);

#define PARTITIONS_KEY_BYTES 32u
struct partitions_keys {
    uint8_t current[PARTITIONS_KEY_BYTES]; /* seals */
    uint8_t other[PARTITIONS_KEY_BYTES];   /* also opens; it differs only during a rotation */
    uint32_t version;
};
/* Derives keys from the secrets that all gateways of the service share, and that a restore keeps.  Each purpose gives other keys.
 * False: the secrets are not known until a call has succeeded. */
bool partitions_keys_for(struct partitions *p, const char *purpose, struct partitions_keys *out);
/* The version that such keys would have now.  It changes with the secrets, and is cheap to read. */
uint32_t partitions_keys_version(struct partitions *p);
/* The generation of the first partition (gateway/journal/generation.h).  It is known whenever the secret is. */
uint32_t partitions_generation(const struct partitions *p);

/* Sets the secret of the key with that index and id.  It needs a call that has succeeded without a key. */
void partitions_derive_key(const struct partitions *p, struct partition_key *key);

enum partition_call_kind {
    PARTITION_TRANSACTION,
    PARTITION_TASK,     /* only with a key */
    PARTITION_GATEWAYS, /* for a tool; it has no request, and its response is a text for partition_key.gateways */
    /* For a tool, to partition 0, with a struct rotation_request (secrets.h).  The response is empty if all gateways have reached
     * that step.  Otherwise it says what is awaited, and the tool asks again. */
    PARTITION_ROTATION,
    /* For a gateway and its proxies, with a struct admission_request (relays.h).  The response is the key's permit.  It
     * fails with the codes of admit_key() and charge_key(), and with DFS_ELOADING if this gateway's secrets may be old. */
    PARTITION_ADMISSION,
};

/* A request to a partition.  The caller owns it, zeroes it, and keeps it and the request until done() or partition_cancel(). */
struct partition_call {
    uint32_t index;
    struct bytes request;
    bool changes;        /* the request takes effect at most once, however often it is sent; false if it only reads */
    bool awaits_event;   /* only for a read of a tool: the holder may delay it, so it shares no request with other calls */
    uint64_t tenant;     /* any number; the call does not wait in this process for the calls of other tenants */
    uint32_t timeout_ms; /* for which the call waits for a holder, and is repeated */
    /* Called once, and never inside partition_start().  The response is valid during the call.  DFS_ETIMEOUT: the outcome is
     * unknown; a change also gets it without a limit, if its session has ended.
     * Only for a tool: DFS_ENOTFOUND if the service has never run, DFS_EUNAVAILABLE if no gateway is running (the
     * outcome is unknown), and the errors of REGISTER_GET.  DFS_EINVAL: no such partition.  DFS_EDENIED: the key is wrong or
     * removed.  Otherwise the code of serve(). */
    void (*done)(struct partition_call *call, int rc, struct bytes response);
    const char *error; /* one line, during done() with an error */
    enum partition_call_kind kind;
    struct bytes data; /* of a task: it is sent after `request`, as a part of it */

    /* private */
    struct partition_exchange *exchange;
    struct partition_envelope *envelope; /* instead, at a proxy */
};

/* Returns 0 if done() will be called.  DFS_ENOMEM, DFS_ETOOBIG, DFS_EINVAL. */
int partition_start(struct partitions *p, struct partition_call *call);
/* Ends the call without done(); it may still take effect.  Does nothing if the call is not running. */
void partition_cancel(struct partition_call *call);

/* Reads the number of partitions from a manifest of any of them, and the peer port's secrets unless that is NULL.  DFS_ECORRUPT,
 * DFS_EVERSION. */
int partitions_read_label(struct bytes manifest, uint32_t *count, struct peer_secrets *secrets);

#endif
