/* Formats and parses the query parameters that a primary sends to its peers along with type=replicate. Pure; any thread. */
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
    enum durability durability; /* what the primary promises: its own mode or a stronger one */
    uint64_t stamp_ns;          /* the timestamp of the version; 0 from SeaweedFS */
    uint64_t further_keys;      /* formatted only: of a delete (net/delete_run.h) */
    uint32_t generation;        /* of the set; 0 = none */
    uint32_t recipient;         /* parsed only: replica_recipient() of the server that it is meant for; 0 = any */
    uint64_t waited_ms;         /* by the client of a forwarded write, before it was sent; 0 if that client is known to wait on */
    bool explicit_ts;           /* the modification time was given explicitly */
    bool relayed;               /* the sender is not an in-sync member, so the receiver replicates the write */
    bool with_chunks;           /* a forwarded delete also deletes a manifest's chunks */
    bool any_cookie;            /* a delete from a trusted batch, without a cookie check */
    bool for_client;            /* formatted only: a forwarded delete that a client has asked for (GATE_FOR_CLIENT) */
    struct needle_undo undo;
    struct fan_out_list fan_out;  /* empty in a rollback */
    struct reserve_claim reserve; /* reserve=true and remaining=N, which a client may also send */
};

/* Formats the request's target, such as "/3,01637037d6?type=replicate&ts_ns=...", and returns its length. meta is NULL for a
 * delete. */
size_t replica_target(const struct fid *fid, const struct needle *meta, const struct replica_params *t,
                      char out[REPLICA_TARGET_MAX]);
/* Identifies the server with that "host:port" in the parameter `to`; never 0.  A stale DNS record can lead a write to another
 * member of the replica set, or back to its sender, whose response would then count for a replica that has nothing. */
uint32_t replica_recipient(const char *url);
#define REPLICA_RECIPIENT_MAX (sizeof "&to=4294967295" - 1)
/* Appends that parameter at `end`, without a closing zero; returns the new end. */
char *replica_put_recipient(char *end, const char *url);
/* Parses a request's query. Without `replicate`, only the durability and the reserve are read. Returns NULL, or a constant text
 * that describes the error. */
const char *replica_params_parse(const struct http_params *p, bool replicate, struct replica_params *out);
/* Copies the parameters into a write to the local store. */
void replica_params_apply(const struct replica_params *t, struct needle_write *w);

#endif
