/* Asking the masters: assign and lookup over HTTP, with failover, waiting for growth, and a cache of places.
 *
 * One per loop, on that loop's thread, over the loop's HTTP client.  A master that does not answer costs one try, then the
 * next of the list is asked; 503 and 429 (a leader that warms up, volumes that grow) are waited out, a bounded number of
 * times.  A refusal is final and its text is kept.  The names of volume servers are resolved off the loop (resolver.h).
 *
 * Several masters are taken for a store that is meant to outlive a machine.  One that is silent is left after a moment, and
 * when all fail that have just answered, they are waited for. */
#ifndef DFS_NET_CLIENT_MASTER_CLIENT_H
#define DFS_NET_CLIENT_MASTER_CLIENT_H

#include <stdint.h>

#include "needle/bytes.h"
#include "needle/fid.h"
#include "net/addr.h"
#include "net/client/assign_reply.h"
#include "net/http/http_client.h"
#include "net/sys/loop.h"

#define MASTERS_MAX 16u
#define MASTER_RETRIES 8u          /* waits for a master that says "later" */
#define MASTER_WAIT_FIRST_MS 100u  /* doubled each time */
#define MASTER_WAIT_MAX_MS 2000u
#define MASTER_OUTAGE_MS 20000u    /* masters give up a silent volume server after 15 s */
#define MASTER_ANSWER_MAX 2048u    /* of an assign */
#define MASTER_LOOKUP_MAX 65536u   /* of a lookup */
#define MASTER_PLACES_MAX 16u      /* of one volume; more are not remembered */
#define MASTER_CACHE_MS 600000u
/* The next of several masters is asked after this part of timeout_ms, and no sooner than MASTER_SILENT_MS.  The time doubles with
 * each round, for an answer may rightly take long. */
#define MASTER_SILENT_PARTS 60u
#define MASTER_SILENT_MS 1000u
/* An urgent call asks the next master after this time, and starts no try after MASTER_URGENT_MS. */
#define MASTER_URGENT_SILENT_MS 400u
#define MASTER_URGENT_MS 3000u
/* A client that polls repeats a request after a 503 at this interval, for this long. */
#define MASTER_POLL_MS 100u
#define MASTER_POLL_TOTAL_MS 12000u

struct master_call;
struct master_client;
struct peer_health;

struct master_client_options {
    struct loop *loop;
    struct http_client *http;
    const char *masters;     /* comma list of host:port; borrowed.  What master_lists.h has for it replaces it */
    uint32_t timeout_ms;     /* of one request; all tries together: three times that */
    bool use_public_url;
};

/* Parses and resolves the masters, which blocks.  DFS_EINVAL, DFS_ENOTFOUND, DFS_ENOMEM with one line in error. */
int master_client_new(const struct master_client_options *o, struct master_client **out, char error[ASSIGN_ERROR_MAX]);
/* After the HTTP client is freed.  Every assign and lookup must have ended or been cancelled. */
void master_client_free(struct master_client *m);

/* Makes the client take the replacements of this list, for a caller that has opened it with only a part.  The text is borrowed. */
void master_client_set_given(struct master_client *m, const char *given);
/* Makes the client poll masters that are starting or electing a leader, whatever their Retry-After says.  For a server, which has
 * few requests to the masters but many clients that wait for them. */
void master_client_set_polling(struct master_client *m);
/* The volume server in this process (net/local_store.h), if it has a usable replica of the volume and is not silent; else NULL. */
const struct addr *master_client_local_replica(struct master_client *m, uint32_t volume_id);
/* Makes reads prefer the replicas on that host, however busy they are.  The name is borrowed. */
void master_client_prefer_host(struct master_client *m, const char *host);
/* Notes whether that replica's server takes range lists for the volume (net/range_list.h).  A lookup forgets all offers. */
void master_client_note_list_offer(struct master_client *m, uint32_t volume_id, const struct addr *server, bool is_offered);
/* Whether it does, as far as is known. */
bool master_client_has_list_offer(struct master_client *m, uint32_t volume_id, const struct addr *server);
/* The server for the next large write to the volume: the least busy of the primaries that its last assign has listed
 * (net/stripe.h), or else `assigned`.  Equals take turns. */
const struct addr *master_client_next_primary(struct master_client *m, uint32_t volume_id, const struct addr *assigned);

/* Whether there are several masters. */
bool master_client_has_group(const struct master_client *m);
/* The master that it asks first.  Valid as long as the client. */
const struct addr *master_client_current(const struct master_client *m);
/* Whether an operation that has failed for so long, for want of a volume server, should go on waiting.  Once one has waited for
 * MASTER_OUTAGE_MS (or timeout_ms) in vain none does, until none has asked for MASTER_OUTAGE_MS: a server that stays away must not
 * hold up each of them. */
bool master_client_outage_may_end(struct master_client *m, uint64_t for_ms);

/* A question with its tries; embedded in what asks. */
struct master_question {
    /* private */
    struct master_client *client;
    struct http_call *call;
    struct loop_timer again;
    char target[1024];
    const struct master_call *post; /* NULL for a GET */
    uint32_t master;      /* which one is asked */
    uint32_t unanswered;  /* masters that failed since one answered */
    uint32_t silent;      /* tries that were cut short */
    uint32_t waits;
    uint64_t started_ms, give_up_ms;
    int resolving_status; /* of a response that waits for a name to be resolved; else 0 */
    bool no_wait, ends_if_full, is_cancelled, is_to_admin_port;
    uint64_t retry_after_ms;
    char *answer;
    size_t answer_n, answer_cap;
    uint32_t sends;
    void (*answered)(struct master_question *q, int rc, int status);
};

struct master_assign {
    /* set by the caller */
    struct bytes query; /* "count=1&collection=x"; borrowed until done */
    bool is_repeated;   /* an earlier id was of no use, so the site of this process (net/site.h) is not preferred */
    bool ends_if_full;  /* a 503 for lack of space is not waited out */
    bool omits_site;    /* set by the start instead: the process has a site, but the masters are not told of it */
    void (*done)(struct master_assign *a, int rc);
    /* for done, when rc is 0 */
    struct assign_reply reply;
    const struct addr *addr; /* of the server; valid as long as the client */
    uint32_t resends;        /* how often the request was sent again; also when rc is not 0 */
    int status;              /* of the master's response, or 0; also when rc is not 0 */
    /* private */
    struct master_question question;
    char answer[MASTER_ANSWER_MAX];
};

/* done is called once, never inside: 0, or a code with the reason in reply.error (DFS_ENOSPC: the master refused;
 * DFS_EUNAVAILABLE, DFS_ETIMEOUT, ...).  Negative: not started, reply.error says why. */
int master_assign_start(struct master_client *m, struct master_assign *a);
/* Ends an assign that is under way, without calling done. */
void master_assign_cancel(struct master_assign *a);

/* An idempotent POST of a form.  A master that responds with 404 may run SeaweedFS, so the others are asked too. */
struct master_call {
    /* Set by the caller, and borrowed until done(). */
    const char *path;
    struct bytes form;
    char *response;
    size_t response_cap;
    bool is_urgent; /* a late response is useless: silent masters are left early, and "later" is not waited out */
    bool is_query;  /* as in struct http_call_request */
    /* Called once, never inside master_call_start().  rc 0: a master responded with this status and body; otherwise see `error`. */
    void (*done)(struct master_call *c, int rc, int status, struct bytes body);

    char error[ASSIGN_ERROR_MAX];
    struct master_question question; /* private */
};

/* Returns 0 if done() will be called, or an error of http_call_start(). */
int master_call_start(struct master_client *m, struct master_call *c);
/* Ends a call that is under way, without calling done. */
void master_call_cancel(struct master_call *c);
/* Copies the resolved address of a master's admin port.  Once a master has rejected a call with 401, calls go to that port until it
 * rejects one too.  Assigns and lookups are not affected. */
void master_client_set_admin_port(struct master_client *m, const struct addr *admin);

struct master_lookup {
    uint32_t volume_id;
    void (*done)(struct master_lookup *l, int rc);
    bool no_wait;    /* a master that says "later" is not waited for */
    /* for done */
    const struct addr *places[MASTER_PLACES_MAX]; /* as from master_client_places(); valid as long as the client */
    uint32_t count;
    bool is_unknown; /* with DFS_ENOTFOUND: the master denies that the volume exists; else its servers may only be offline */
    bool is_wrong_port; /* with DFS_ENOTFOUND: the response does not come from a master */
    char error[ASSIGN_ERROR_MAX];
    struct master_lookup *next; /* private */
};

/* If a response to a request for a master comes from an S3 gateway or a volume server, returns a static text that
 * says so.  Otherwise NULL.  Any thread. */
const char *master_wrong_port_text(int status, struct bytes body);

/* The places of the volume, which callers take from the end.  Silent servers are in front, then those that have been silent since
 * the lookup.  The others are sorted by site (peer_health.h), then by their outstanding work.  Equals take turns of a second.
 * Returns how many; 0 when they are not known, and must be looked up. */
uint32_t master_client_places(struct master_client *m, uint32_t volume_id, const struct addr *out[MASTER_PLACES_MAX]);
/* Whether the last lookup of the volume has placed the server in another site than that of this process. */
bool master_client_is_far(struct master_client *m, uint32_t volume_id, const struct addr *server);
/* Where requests note their work and their times.  It is valid as long as the client. */
struct peer_health *master_client_health(struct master_client *m);
/* done is called once, never inside: 0 (the places are known then), DFS_ENOTFOUND (nobody has the volume), or as above.  Negative:
 * not started. */
int master_lookup_start(struct master_client *m, struct master_lookup *l);
/* Ends a lookup that is under way, without calling done.  The response still fills the cache. */
void master_lookup_cancel(struct master_client *m, struct master_lookup *l);
/* What was known is doubtful: ask again next time.  At most once a second for each volume. */
void master_client_forget(struct master_client *m, uint32_t volume_id);

/* Notes that a request to a server which the masters have named has timed out.  It counts as silent for MASTER_OUTAGE_MS. */
void master_client_mark_silent(struct master_client *m, const struct addr *server);
/* Asks a silent primary for its health, and ends its silence if it responds with 200: it may only have waited for a peer, or its
 * link may be back.  Does nothing if the volume is known to have no other replica. */
void master_client_probe(struct master_client *m, uint32_t volume_id, const struct addr *primary);
/* Notes the result of a write, and that of its HTTP call.  After a failure the volume is avoided for MASTER_OUTAGE_MS, or until a
 * write to it succeeds.  A primary that has timed out or could not be reached also counts as silent. */
void master_client_note_write(struct master_client *m, uint32_t volume_id, const struct addr *primary, int rc, int call_rc);
/* Whether a writer should ask for other ids: the volume is avoided, or that primary or a known replica is silent. */
bool master_client_avoids(struct master_client *m, uint32_t volume_id, const struct addr *primary);
/* Whether the server counts as silent. */
bool master_client_is_silent(const struct master_client *m, const struct addr *server);
/* Whether any server does.  Assigns then omit the site. */
bool master_client_has_silent_server(const struct master_client *m);

#endif
