/* The allowlist: the addresses that may use blobs and SeaweedFS's calls without the cluster key.
 *
 * A list is a text such as "private,192.0.2.7,2001:db8::/32".  The word `private` stands for loopback, the private and link-local
 * networks, and 100.64.0.0/10.  A daemon that has a list of its own uses that, as in SeaweedFS.  Any other inherits the cluster's,
 * which the leader chooses (master/raft/allowlist_vote.h), and which is `private` until one has been chosen.  The addresses of the
 * cluster's members pass too, except at a daemon whose own list lacks `private`.
 *
 * This module holds those lists for the master and the volume server of the process.  gate.c applies them to requests.
 * Any thread. */
#ifndef DFS_NET_AUTH_ALLOWLIST_H
#define DFS_NET_AUTH_ALLOWLIST_H

#include <stdint.h>
#include <sys/socket.h>

#include "needle/bytes.h"

struct text_buffer;

#define ALLOWLIST_PRIVATE   "private"
#define ALLOWLIST_BYTES_MAX (256u << 10) /* more than the text of the longest list */

enum allowlist_daemon { ALLOWLIST_OF_VOLUME, ALLOWLIST_OF_MASTER };

/* Where a daemon's list comes from. */
enum allowlist_source {
    ALLOWLIST_DEFAULT, /* the cluster has no list, so `private` applies */
    ALLOWLIST_CLUSTER,
    ALLOWLIST_AWAITED, /* a server of a cluster of dfs has no saved list, so only loopback passes until a leader has told it one */
    ALLOWLIST_UNHEARD, /* a server may belong to SeaweedFS's masters, under which everybody passes */
    ALLOWLIST_UNTOLD,  /* its leader shares no list, so everybody passes */
    ALLOWLIST_OWN,
};

/* What a list says of an address, from the fewest rights to the most. */
enum allowlist_match {
    ALLOWLIST_REJECTS,
    ALLOWLIST_WATCHES, /* a private address while the list is awaited, which may only read the status */
    ALLOWLIST_ADMITS,  /* by `private`, by a network of length 0, or as a member */
    ALLOWLIST_NAMES,   /* by any other entry */
};

enum allowlist_part { ALLOWLIST_PART_OWN, ALLOWLIST_PART_CLUSTER, ALLOWLIST_PART_MEMBERS, ALLOWLIST_PART_IN_EFFECT };

/* Returns the number of entries, or DFS_EINVAL, DFS_ETOOBIG or DFS_ENOMEM.  The setters fail likewise, and then change nothing. */
int allowlist_check(struct bytes text);
/* An empty text makes the daemon inherit.  is_borrowed: it is the list of the other daemon, and so is no vote. */
int allowlist_set_own(enum allowlist_daemon d, struct bytes text, bool is_borrowed);
/* Sets the cluster's list, with the source ALLOWLIST_CLUSTER.  An empty text sets ALLOWLIST_DEFAULT, unless there is a list. */
int allowlist_inherit(enum allowlist_daemon d, struct bytes text);
/* Moves a server that has inherited nothing to ALLOWLIST_AWAITED, ALLOWLIST_UNHEARD or ALLOWLIST_UNTOLD. */
void allowlist_do_without(enum allowlist_daemon d, enum allowlist_source source);
int allowlist_set_members(enum allowlist_daemon d, struct bytes text);
/* Frees the daemon's lists. */
void allowlist_release(enum allowlist_daemon d);

/* A number that rises with each change of a list or a source. */
uint64_t allowlist_revision(void);
/* Appends a list in its canonical form, in which equal lists have equal texts.  An absent one is empty. */
void allowlist_write(enum allowlist_daemon d, enum allowlist_part part, struct text_buffer *out);
bool allowlist_is_borrowed(enum allowlist_daemon d);
/* The source of the list in effect, and that of the inherited list, which is never ALLOWLIST_OWN. */
enum allowlist_source allowlist_source(enum allowlist_daemon d);
enum allowlist_source allowlist_inherited_source(enum allowlist_daemon d);

/* By the list in effect.  An address of the family AF_UNSPEC passes only a list that admits everybody. */
enum allowlist_match allowlist_match(enum allowlist_daemon d, const struct sockaddr *address);
/* Whether the cluster's list admits the address by itself, without the members. */
bool allowlist_cluster_admits(enum allowlist_daemon d, const struct sockaddr *address);

/* What a list admits beyond the addresses that it names. */
enum allowlist_reach { ALLOWLIST_ONLY_NAMED, ALLOWLIST_PRIVATE_NETWORKS, ALLOWLIST_EVERYBODY };
/* Of the list in effect, and of the cluster's. */
enum allowlist_reach allowlist_reach(enum allowlist_daemon d);
enum allowlist_reach allowlist_cluster_reach(enum allowlist_daemon d);

#endif
