/* Decides which calls of this process the cluster key encrypts (cluster_psk.h).  An operator's certificates take precedence.
 *
 * A generated key that is enforced always encrypts.  Any other key does so once a master has sent an announcement, which it does
 * when it enforces the key.  A failed handshake changes nothing, so nobody on the path can bring plain text back.
 *
 * The announcement also lists the volume servers that cannot use the key: those of SeaweedFS, and those that lack it.  It is the
 * text "complete,HOST:PORT,HOST:PORT,".  A follower or a new leader may not know all of them, and begins it with
 * "partial," instead.  Any thread. */
#ifndef DFS_NET_TLS_ENCRYPTION_H
#define DFS_NET_TLS_ENCRYPTION_H

#include "net/addr.h"

/* It has the announcement in a master's responses to holders of the key. */
#define ENCRYPTION_HEADER   "X-Dfs-Plain-Servers"
#define ENCRYPTION_COMPLETE "complete"
#define ENCRYPTION_PARTIAL  "partial"
/* With this message, a master ends a heartbeat stream in plain text. */
#define ENCRYPTION_WANTED   "this cluster encrypts its calls: connect again with TLS"

/* Takes an announcement, which may be any bytes. */
void encryption_learn(struct bytes announcement);
/* Before a call about a gateway's volume.  With an enforced generated key, only servers with the key have those.  So an entry for
 * that server is outdated, and is removed, although no leader may have said so yet. */
void encryption_note_gateway_volume(const struct addr *server);

/* Whether a call to that address is to use tls_connect_node(). */
bool encryption_applies(const struct addr *to);
/* Whether a request to that address may have a proof of the cluster key.  A server without the key could forward it. */
bool encryption_allows_proof(const struct addr *to);

/* Notes that a handshake with that host has failed for the cluster key, which may be all that a master hears of it. */
void encryption_note_other_key(const char *host);
/* Whether that has happened lately. */
bool encryption_has_other_key(const char *host);

/* -plainContent.  Before any thread starts. */
void encryption_exempt_content(void);
/* Whether the content that is read or written for that tenant (net/load/tenant.h) may travel in plain text.  NULL is allowed. */
bool encryption_is_exempt(const char *tenant);

/* For a server: whether that connection uses TLS or stays on this machine. */
struct sock;
bool encryption_protects(const struct sock *s);

#endif
