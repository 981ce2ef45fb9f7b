/* The connections to the other masters: one link to each, one from each, and the last status of each.
 *
 * An address is dialled when the options, the log or an authenticated master name it.  A frame is a type byte followed by a
 * peer_status, or by the receiver's id and a Raft message.  The first frame of a link is a status.  Runs on the Raft thread. */
#ifndef DFS_MASTER_RAFT_PEERS_H
#define DFS_MASTER_RAFT_PEERS_H

#include <sys/queue.h>

#include "master/raft/peer_status.h"
#include "net/sys/work.h"

#define PEERS_MAX 32u
/* Accepted connections that have not identified themselves.  The oldest is dropped, so a flood cannot keep a master out for
 * long. */
#define PEERS_UNKNOWN_MAX 128u
#define PEERS_STATUS_MS   200u

/* A master's own allowlist and the cluster's, as far as it knows (allowlist_vote.h).  An absent list is "". */
struct master_allowlists {
    char *own, *cluster; /* malloc'd; NULL until they are known, and for a master of 0.9.0 */
    bool is_vote;        /* `own` is not borrowed from its volume server */
    uint64_t revision;   /* of this process: allowlist_revision() when they were read */
};

struct peer {
    struct addr addr;
    char name[ADDR_TEXT_MAX]; /* "host:port" */
    struct addr numeric;      /* host "" until it was looked up */
    struct peer_status status;
    struct master_allowlists allowlists; /* as it last said */
    uint64_t heard_ms, heard_s; /* heard_s is wall clock time; 0 = never */
    uint64_t called_ms;         /* when its current link was accepted */
    int rc;                     /* how the last link to it ended (link.h), or DFS_ENOTFOUND for its name; 0 while one is ready */
    bool tried;                 /* a dial has ended, or it has connected */
    uint32_t noticed;           /* the owner's: what was last logged about it */

    struct peers *peers;
    struct link *out, *in;
    uint64_t in_number;
    uint64_t wanted_ms, told_ms;
    uint64_t dial_ms, look_up_ms; /* the earliest time for the next one */
    uint64_t dialled_ms;
    uint64_t told_allowlists; /* their revision */
    uint32_t told_digest, dials;
    bool looking_up;
    struct work look_up;
    struct addr looked_up;
    TAILQ_ENTRY(peer) entry;
};

struct peers {
    TAILQ_HEAD(, peer) all;
    uint32_t count;
    uint64_t rejected;            /* connections that ended without a status */
    char misnamed[RAFT_TEXT_MAX]; /* "", or a notice that a peer calls this master by another name */

    const struct raft_options *options;
    struct loop *loop;
    void (*on_message)(void *arg, struct peer *from, uint64_t to_id, struct bytes message);
    void *arg;
    struct listener *listener;
    struct work_pool *names;
    struct link *unknown[PEERS_UNKNOWN_MAX];
    uint64_t accepted; /* links so far; each has the slot of its number */
    uint64_t misnamed_ms;
};

#define PEERS_EACH(p, peers) for (struct peer * (p) = TAILQ_FIRST(&(peers)->all); (p) != NULL; (p) = TAILQ_NEXT(p, entry))

/* Starts with no peers and no port. */
void peers_init(struct peers *ps, const struct raft_options *o, struct loop *loop,
                void (*on_message)(void *arg, struct peer *from, uint64_t to_id, struct bytes message), void *arg);
/* Binds the Raft port; logs why it cannot. */
int peers_listen(struct peers *ps);
/* After the loop has ended. */
void peers_release(struct peers *ps);

/* Keeps a link to that master for the next seconds.  NULL: it is this one, or there is no room. */
struct peer *peers_want(struct peers *ps, const struct addr *addr);
/* NULL when it is not known.  Peers are freed by peers_step() only. */
struct peer *peers_find(const struct peers *ps, const struct addr *addr);
/* Dials the peers that are due, and frees those that are no longer wanted. */
void peers_step(struct peers *ps);

/* Whether its status is recent. */
bool peer_up(const struct peer *p);
/* Whether its host refuses connections to its port. */
bool peer_gone(const struct peer *p);
/* Whether our link to it is ready. */
bool peer_reached(const struct peer *p);
/* Sends the status if it has changed or is due. */
void peer_send_status(struct peer *p, struct peer_status *s);
/* Sends them after the status, once for each link and revision. */
void peer_send_allowlists(struct peer *p, const struct master_allowlists *own);
/* Frees the texts, and zeroes it. */
void master_allowlists_release(struct master_allowlists *a);
/* May drop the message. */
void peer_send(struct peer *p, uint64_t to_id, struct bytes message);

#endif
