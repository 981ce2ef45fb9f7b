/* Formats and parses the query parameters of a replicated write (type=replicate). The primary, the server that the client asked,
 * sends them to the servers of the volume's other replicas, the *members* of its replica set. A server whose own replica is not in
 * sync instead *forwards* the write to a member that is. The functions keep no state, and any thread may call them. */
#ifndef DFS_VOLUME_REPLICA_REPLICA_PARAMS_H
#define DFS_VOLUME_REPLICA_REPLICA_PARAMS_H

#include "net/http/http_util.h"
#include "volume/engine/needle_io.h"

#define REPLICA_TARGET_MAX 496u
#define FAN_OUT_MAX        8u

/* The members to which the receiver of a put passes it on (fan_out.h), each as replica_recipient() names it. */
struct fan_out_list {
    uint32_t count;
    uint32_t recipients[FAN_OUT_MAX];
};

struct replica_params {
    enum durability durability; /* when the write may be acknowledged: the primary's own mode or a stronger one */
    uint64_t stamp_ns;          /* the timestamp of the version; 0 if the sender is SeaweedFS */
    uint64_t further_keys;      /* sent, but not parsed here: more keys that a delete removes (net/delete_run.h) */
    uint32_t generation;        /* the version number of the replica set that the sender used; 0 = none */
    uint32_t recipient;         /* set only by parsing: replica_recipient() of the server that the write is meant for; 0 = any */
    uint64_t waited_ms;         /* how long the client waited before the write was forwarded; 0 if it cannot time out unnoticed */
    bool explicit_ts;           /* the modification time was given explicitly */
    bool relayed;               /* the sender is not an in-sync member, so the receiver replicates the write */
    bool with_chunks;           /* a forwarded delete of a chunked file also deletes the chunks that it lists */
    bool any_cookie;            /* a delete from a trusted batch, which need not match the file id's cookie */
    bool for_client;            /* sent, but not parsed here: a forwarded delete comes from a client without the cluster's key */
    struct needle_undo undo;
    struct fan_out_list fan_out;  /* the members to pass the write on to; empty in a write that rolls back another */
    struct reserve_claim reserve; /* the write's right to use the space that a full disk keeps in reserve; clients may send it */
};

/* Formats the request's target, such as "/3,01637037d6?type=replicate&ts_ns=...", and returns its length. meta is NULL for a
 * delete. */
size_t replica_target(const struct fid *fid, const struct needle *meta, const struct replica_params *t,
                      char out[REPLICA_TARGET_MAX]);
/* Returns the number, never 0, that identifies the server "host:port" in the parameter `to`. The receiver checks that number,
 * because a stale DNS record can lead a write to another member, or back to its sender, whose response would then count for a
 * replica that has nothing. */
uint32_t replica_recipient(const char *url);
#define REPLICA_RECIPIENT_MAX (sizeof "&to=4294967295" - 1)
/* Appends the parameter `to` for that server at `end`, without a terminating NUL. Returns the new end. */
char *replica_put_recipient(char *end, const char *url);
/* Parses a request's query into *out. If `replicate` is false, only out->durability and out->reserve are read from it. Returns NULL
 * on success, or a constant text that describes the error. */
const char *replica_params_parse(const struct http_params *p, bool replicate, struct replica_params *out);
/* Copies the parameters into a write to the local store. */
void replica_params_apply(const struct replica_params *t, struct needle_write *w);

#endif
