/* The replica sets of this server's volumes, as stored on its disks, and this server's role in each.
 *
 * A replica set lists the members that hold a volume. The masters' leader decides it, and raises its *generation* with every
 * change. In a *managed* set each write names the generation, and goes to all members: those that are in sync, and those that are
 * being backfilled. An *unmanaged* set has a single replica or one on SeaweedFS, and its writes name no generation.
 *
 * Each read and write consults sets_view(). A write takes its peers and its generation from the view (volume/replica). A read
 * checks that the replica is in sync, and that the leader's *lease* still vouches for that (volume/read/read_eligibility.h). A
 * request that cannot proceed calls sets_await(), and may ask the leader for a change with one of the reports below.
 *
 * A set is adopted as a whole, from a master or from a peer's response, never from a request. It goes first to the disk, then into
 * the volume's guard (store_replica.h), and only then becomes visible here. A call that names a newer generation waits for that. So
 * when a server rejects older generations, it always knows the members of the current one.
 *
 * Any thread may call these functions, unless stated otherwise.
 *
 * More terms: the *peers* are the other members. A member that is being *backfilled* copies the volume from an in-sync one. The
 * leader marks a member *OUT* to remove it, and a member *steps down* by asking for that. A *shard set* holds erasure-coded data of
 * a volume. An `opening` identifies one time that the store opened the volume, so that a report about older files is ignored. */
#ifndef DFS_VOLUME_SETS_SETS_H
#define DFS_VOLUME_SETS_SETS_H

#include <stdint.h>

#include "net/cluster/min_replicas.h"
#include "net/pb/sets.pb-c.h"
#include "net/sys/loop.h"
#include "volume/base/volume_lookup.h"

#define SET_MEMBERS_MAX 32u

struct sets;
struct write_outcome;

/* The server of a member. It is immutable and lives as long as `struct sets`. A new address makes a new peer. */
struct peer {
    struct volume_location at; /* addr includes the gRPC port */
    bool is_legacy;            /* the server runs SeaweedFS, which knows no generations */
};

enum set_role {
    SET_UNMANAGED, /* no set, or an unmanaged one: the master's lookups say where the replicas are */
    SET_UNKNOWN,   /* the replica may be in a set that the leader has not sent yet */
    SET_OUTSIDE,   /* not a member, or it has stepped down */
    SET_BACKFILLING,
    SET_IN_SYNC,
};

struct set_view {
    enum set_role role;
    uint32_t generation;
    bool leased;   /* the lease from the leader's last response still covers the role */
    bool checked;  /* the replica was compared with its in-sync peers since it was opened, or has none */
    bool lacks_writes; /* the replica lacks writes that a peer may supply, so it serves no read; managed sets only */
    bool must_compare; /* the leader needs the replica compared with its peers before it retires a shard set */
    bool is_coded;     /* the set lists a shard set, in any state */
    uint32_t replicas; /* how many replicas the volume needs; 0 = as many as its replication setting asks for */
    uint32_t rank; /* if the local replica is in sync: how many members the set lists before it */
    uint32_t full; /* the first `full` peers are in sync, and the others are being backfilled */
    uint32_t count;
    /* How many replicas a put needs, as the leader last said. It is MIN_REPLICAS_ALL until then, and if a member does not support
     * puts on fewer replicas. */
    enum min_replicas min_replicas;
    uint32_t stopped;                          /* one bit for each peer that the leader reports as stopped; 0 without a lease */
    const struct peer *peers[SET_MEMBERS_MAX]; /* the other members */
};
/* Copies the current view of a volume's set. This needs no lock, system call or allocation, unless the volume is absent, has just
 * appeared, or its view is changing. */
void sets_view(struct sets *s, uint32_t volume_id, struct set_view *out);
/* Lists the volumes that have a set. *out is malloc'd. DFS_ENOMEM. */
int sets_list(struct sets *s, uint32_t **out, uint32_t *count);
/* Registers the only listener, before the loops run. fn is called on any thread when a view may have changed, and must not
 * block. */
void sets_on_change(struct sets *s, void (*fn)(void *arg), void *arg);

/* A wait for sets_await(). It lasts until the local replica's role is known and the set's generation is at least `generation`.
 * Masters and peers are queried meanwhile. The caller provides the struct, which must stay valid until done() is called. */
struct set_wait {
    struct loop *loop;
    uint32_t volume_id, generation;
    uint32_t deadline_ms;                     /* from now */
    void (*done)(struct set_wait *w, int rc); /* once, asynchronously, on `loop`: 0 or DFS_ETIMEOUT */

    /* private */
    struct loop_msg msg;
    struct sets *sets;
    struct set_wait *next;
    uint64_t until_ms;
    bool for_check;
    int rc;
};
void sets_await(struct sets *s, struct set_wait *w);

/* ---- reports to the leader ---- */
/* Reports the state of the replica, unless the set has a different generation by now. STEPPED_DOWN and BROKEN change the role to
 * SET_OUTSIDE before the leader learns of them. why may be NULL. */
void sets_report(struct sets *s, uint32_t volume_id, uint32_t generation, DfsPb__ReplicaState state, const char *why);
/* Asks whether a put for which the replica has no space may be acknowledged without this replica. The put's timestamp is at most
 * time_ns. Returns true if the replica is still being backfilled. The backfill must then reach time_ns before it can be reported as
 * complete. */
bool sets_skip_put(struct sets *s, uint32_t volume_id, uint64_t time_ns);
/* Reports that the backfill is complete: the replica equals its source for all writes up to watermark_ns. Returns 0 normally. If
 * the replica has skipped a later put (sets_skip_put()), reports nothing, and returns the timestamp that the backfill must
 * reach. */
uint64_t sets_report_backfilled(struct sets *s, uint32_t volume_id, uint32_t generation, uint64_t opening, uint64_t watermark_ns);
void sets_report_progress(struct sets *s, uint32_t volume_id, uint64_t done_bytes, uint64_t total_bytes);
/* For a backfilling member: sets *peer to the in-sync peer in its view that the leader has chosen as the source.
 * Returns false if there is none. */
bool sets_advised_source(struct sets *s, uint32_t volume_id, const struct set_view *view, uint32_t *peer);
/* Reports the peer that the backfill reads from, as an index into the view of that generation. */
void sets_report_source(struct sets *s, uint32_t volume_id, uint32_t generation, uint32_t peer);
/* Call these before and after an operator's VolumeCopy request mounts a replica here. Otherwise the leader would take the replica
 * for a surplus one, and have it quarantined. Deletions need no call, because the store reports them itself. */
void sets_report_arriving(struct sets *s, uint32_t volume_id);
void sets_report_brought(struct sets *s, uint32_t volume_id, bool mounted);
/* Reports that the replica has everything that its in-sync peers of that generation have. Returns false, and reports nothing, if
 * the replica refers to a shard set that is closed or that its set no longer lists. */
bool sets_report_checked(struct sets *s, uint32_t volume_id, uint32_t generation, uint64_t opening);
/* Reports that the replica has been compared with its peers, as set_view.must_compare has asked. */
void sets_report_compared(struct sets *s, uint32_t volume_id, uint32_t generation, uint64_t opening);
/* The results of the scrub, the background check of a volume's checksums. They are reported whether or not the volume has a set. */
#define SCRUB_KEYS_REPORTED 8u
struct scrub_report {
    uint32_t corrupt, repaired;
    uint64_t scrubbed_s;
    uint64_t corrupt_keys[SCRUB_KEYS_REPORTED];
};
void sets_report_scrub(struct sets *s, uint32_t volume_id, const struct scrub_report *r);
/* Call this after marking an open volume as lacking acknowledged writes (store_loss.h). Its view shows that on return. */
void sets_report_loss(struct sets *s, uint32_t volume_id);
/* Reports that a delete cannot reach a member of that generation. For a few seconds the leader then marks stopped members OUT. */
void sets_report_needs_out(struct sets *s, uint32_t volume_id, uint32_t generation);
/* Like sets_report_needs_out(), but for a put, which may also be waiting for a member that is low on space. The leader complies
 * only if as many in-sync members remain as a put needs. */
void sets_report_put_needs_out(struct sets *s, uint32_t volume_id, uint32_t generation);
/* Reports that the replica has had no space for a put of that generation. For a few seconds the leader may then mark it OUT. */
void sets_report_rejected_put(struct sets *s, uint32_t volume_id, uint32_t generation);
/* Reports that an admin request has changed this replica alone. For a few seconds the leader then marks stopped members OUT,
 * because they have missed the change. */
void sets_report_local_change(struct sets *s, uint32_t volume_id);
/* Reports that the server at "host:port" responded to neither a write nor a Ping, or has refused the connection for a write. */
void sets_report_silent(struct sets *s, const char *url);
/* Reports that a write to this peer of a set_view got no response. The peer is then probed until it responds. */
void sets_report_no_response(struct sets *s, const struct peer *peer);
/* Reports how a write to this peer of a set_view has ended (write_evidence.h).  After a failure the peer is probed too. */
void sets_report_write(struct sets *s, const struct peer *peer, const struct write_outcome *outcome);
/* Reports how long this peer of a set_view took to store a put, so that the leader can find slow servers. */
void sets_report_put_time(struct sets *s, const struct peer *peer, uint64_t bytes, uint64_t took_ms);

#endif
