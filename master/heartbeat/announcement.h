/* A master's announcement that calls are to be encrypted, with the volume servers that cannot do so (net/tls/encryption.h).
 * Runs on the master's loop. */
#ifndef DFS_MASTER_HEARTBEAT_ANNOUNCEMENT_H
#define DFS_MASTER_HEARTBEAT_ANNOUNCEMENT_H

#include "net/cluster/node_version.h"
#include "net/text/text_buffer.h"

struct grpc_call;
struct heartbeats;

/* Begins zeroed.  The texts are empty unless this master announces. */
struct announcement {
    struct text_buffer text;
    struct text_buffer header_line;
    uint64_t leads_since_ms; /* 0: it does not lead */
};

/* Call it with each sweep, and when a server has registered.  The leader also applies it to its own process. */
void announcement_update(struct heartbeats *heartbeats);
void announcement_release(struct announcement *a);
/* Whether the server of a heartbeat stream can use the cluster key for TLS. */
bool announcement_finds_able(const struct grpc_call *call, const struct node_version *version);
/* For the stream of such a server: ends it and returns true if it should be encrypted, but is not. */
bool announcement_rejects_plain(const struct heartbeats *heartbeats, struct grpc_call *call);

#endif
