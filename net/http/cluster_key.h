/* The issued key, with which the servers of a cluster without a key file (net/keyring.h) pass each other's allowlists.
 *
 * The master generates the key once, stores it with its state, and sends it in heartbeat responses to anyone who may register as
 * a volume server.  Requests between servers carry it in a header; an address is not enough, because clients may run on the same
 * machines.  A server that learns a new key accepts the previous one until it exits, because the other servers learn the new key
 * one by one.  Any thread. */
#ifndef DFS_NET_HTTP_CLUSTER_KEY_H
#define DFS_NET_HTTP_CLUSTER_KEY_H

#include <pthread.h>

#include "net/http/http_parse.h"
#include "net/sys/rand.h"

#define CLUSTER_KEY_BYTES RAND_TEXT_BYTES /* letters and digits */
#define CLUSTER_KEY_HEADER "X-Dfs-Cluster-Key"
#define CLUSTER_KEY_LINE_MAX (CLUSTER_KEY_BYTES + sizeof CLUSTER_KEY_HEADER + 8u)

struct cluster_key {
    pthread_mutex_t lock;
    char now[CLUSTER_KEY_BYTES + 1], before[CLUSTER_KEY_BYTES + 1]; /* "" = none is known */
};

/* Starts without a key: none is accepted, and none is sent. */
void cluster_key_init(struct cluster_key *k);
void cluster_key_release(struct cluster_key *k);
/* Generates a key of random letters and digits. */
void cluster_key_generate(char out[CLUSTER_KEY_BYTES + 1]);
/* Whether the text has the form of a key. */
bool cluster_key_is_text(const char *text);
/* Sets the current key.  A malformed text is ignored. */
void cluster_key_set(struct cluster_key *k, const char *text);
/* The current key, or "" when none is known; returns out. */
const char *cluster_key_text(struct cluster_key *k, char out[CLUSTER_KEY_BYTES + 1]);
/* "X-Dfs-Cluster-Key: ...\r\n" for a request to another server of the cluster, or "" when none is known; returns out. */
const char *cluster_key_line(struct cluster_key *k, char out[CLUSTER_KEY_LINE_MAX]);
/* Whether the request carries this key; never for "". */
bool cluster_key_is_in(const char *key, const struct http_head *head);
/* Whether the request comes from a server of this cluster. */
bool cluster_key_allows(struct cluster_key *k, const struct http_head *head);
/* The same two checks on the value of the header, which may be any bytes. */
bool cluster_key_equals(const char *key, struct bytes given);
bool cluster_key_accepts(struct cluster_key *k, struct bytes given);

#endif
