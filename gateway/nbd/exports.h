/* The export table: the disks and snapshots that one loop has open, each shared by all its connections.
 *
 * The gateway takes a disk for its first user and releases it EXPORT_IDLE_MS after the last, or sooner if a tool asks.  A snapshot
 * needs no lease.  A disk that was taken from the gateway is rejected until an operator admits it again, because a client that
 * reconnects would apply its outdated caches to what others have written.
 *
 * A client that names itself has an export of its own, which the masters know by that client's name instead of the gateway's.
 *
 * That loop only.  No callback runs inside a call of the user. */
#ifndef DFS_GATEWAY_NBD_EXPORTS_H
#define DFS_GATEWAY_NBD_EXPORTS_H

#include <stdint.h>
#include <sys/queue.h>

#include "gateway/nbd/catalog.h"
#include "gateway/nbd/disk_loops.h"
#include "gateway/nbd/nbd_metrics.h"
#include "gateway/nbd/vdisk/vdisk.h"
#include "gateway/nbd/writers.h"
#include "net/load/token_bucket.h"

#define EXPORT_IDLE_MS 10000u

struct exports {
    /* Set by the owner; the rest starts zeroed. */
    struct loop *loop;
    const struct journal_client *client;
    struct read_cache *cache; /* or NULL */
    struct nbd_metrics *metrics;
    struct disk_loops *loops;
    uint32_t index;           /* of `loop` among them */
    const char *shared_disks; /* as in nbd_options; may be NULL */

    LIST_HEAD(, export) open, deposed;
    bool stopping;
};

/* Embedded in a handshake or a connection.  A zeroed one may be detached. */
struct export_user {
    /* The outcome of export_attach().  After an error the user is detached, and `error` is a line for the client. */
    void (*attached)(struct export_user *u, int rc, const char *error);
    /* The disk is gone, all requests to it have ended, and the user is detached. */
    void (*lost)(struct export_user *u);
    /* The disk is larger than size_bytes, and a tool wants the client to reconnect.  It must not detach.  May be NULL. */
    void (*outgrown)(struct export_user *u);
    /* The named client has a later connection, or should look for another gateway.  The user must end its requests and detach,
     * which it may do at once.  The call may be repeated until then. */
    void (*superseded)(struct export_user *u);

    /* Set before export_attach(), and only for a disk.  A reconnect fails with DFS_ENOTFOUND if the disk is no longer attached to
     * the client, and with DFS_EUNAVAILABLE if this gateway does not get the lease soon. */
    struct gateway_name client; /* zeroed if it has not named itself */
    bool is_reconnect;
    bool read_only; /* likewise; such a client never takes a disk from another */

    /* Valid after attached() has reported success. */
    uint64_t size_bytes;
    struct vdisk *disk; /* NULL with info_only, and while another process has borrowed it; valid inside a request's done() */
    /* A connection sets it if its client has ended it.  Otherwise the client may return, and the disk stays attached. */
    bool has_disconnected;
    bool has_sent_disconnect; /* it has ended it with NBD_CMD_DISC */

    /* private */
    struct exports *exports;
    struct export *export;
    LIST_ENTRY(export_user) entry;
    struct export_attempt *attempt; /* until attached() */
    bool is_connection, has_submitted, has_written;
    struct token_claim claim; /* for its next request; zeroed if it has none */
};

/* The caller owns it, sets the operation in `io` and done(), and keeps it until done(). */
struct export_request {
    struct vdisk_request io;
    /* The codes of a vdisk_request, and DFS_EDENIED: the disk has migrated to another gateway. */
    void (*done)(struct export_request *r, int rc);
    uint64_t waited_ms; /* before it was passed to the disk */

    /* private */
    struct export_user *user;
    TAILQ_ENTRY(export_request) entry;
    uint64_t arrived_ms;
    bool is_waiting, is_cancelled;
};

/* Finds the export, and waits out outages until the user detaches.  With info_only, nothing is opened.  For a disk, the
 * caller keeps a claim on this loop meanwhile (disk_loops.h).  Returns 0 if attached() will be called; DFS_ENOMEM. */
int export_attach(struct exports *x, struct export_user *u, const struct export_name *name, bool info_only);
/* Attaches a second user to the open export of the first, without a call of attached(). */
void export_share(struct export_user *u, const struct export_user *first);
/* The tenant of an attached user (net/load/tenant.h).  Valid as long as the export. */
const char *export_tenant(const struct export_user *u);
/* The set that an attached user's connection joins.  NULL for a relay, whose new connection replaces its earlier ones. */
struct writers *export_writers(const struct export_user *u);
/* Charges the user's next request, which moves so many bytes, to the limit of the disk, and returns for how long it must wait
 * before export_submit().  Asking again for the same request charges nothing.  A user that detaches meanwhile gives up
 * its place. */
uint64_t export_await_limit(struct export_user *u, uint64_t bytes);
/* Whether the user's requests wait only for what no other gateway would have sooner: space, the block map, or with `awaits_limit`
 * the limit of the disk. */
bool export_would_wait_anywhere(const struct export_user *u, bool awaits_limit);
/* Whether two users have the same export. */
bool export_is_same(const struct export_user *a, const struct export_user *b);
/* As vdisk_submit() and vdisk_cancel(), but a request also waits while another process has borrowed the disk. */
void export_submit(struct export_user *u, struct export_request *r);
void export_cancel(struct export_request *r);
/* All requests of the user must have ended.  No callback follows. */
void export_detach(struct export_user *u);

/* Closes each export as soon as it has no user. */
void exports_stop(struct exports *x);
/* Ends all exports as a crash would. */
void exports_abort(struct exports *x);
/* No export may be open. */
void exports_release(struct exports *x);

#endif
