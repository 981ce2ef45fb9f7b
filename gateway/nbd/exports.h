/* The export table: the disks and snapshots that the gateway has open, each shared by all its connections.
 *
 * The gateway takes a disk for its first user and releases it EXPORT_IDLE_MS after the last, or sooner if a tool asks.  A snapshot
 * needs no lease.  A disk that another holder has taken is rejected until the gateway restarts, because a client that reconnects
 * would apply its outdated caches to what the other holder has written.
 *
 * The gateway's loop only.  No callback runs inside a call of the user. */
#ifndef DFS_GATEWAY_NBD_EXPORTS_H
#define DFS_GATEWAY_NBD_EXPORTS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/queue.h>

#include "gateway/nbd/catalog.h"
#include "gateway/nbd/nbd_metrics.h"
#include "gateway/nbd/vdisk/vdisk.h"

#define EXPORT_IDLE_MS 10000u

struct exports {
    /* Set by the owner; the rest starts zeroed. */
    struct loop *loop;
    const struct journal_client *client;
    struct read_cache *cache; /* or NULL */
    struct nbd_metrics *metrics;

    LIST_HEAD(, export) open, deposed;
    bool stopping;
};

/* Embedded in a handshake or a connection.  A zeroed one may be detached. */
struct export_user {
    /* The outcome of export_attach().  After an error the user is detached, and `error` is a line for the client. */
    void (*attached)(struct export_user *u, int rc, const char *error);
    /* The disk is gone, all requests to it have ended, and the user is detached. */
    void (*lost)(struct export_user *u);

    /* Valid after attached() has reported success. */
    uint64_t size_bytes;
    bool read_only;
    struct vdisk *disk; /* NULL with info_only */

    /* private */
    struct exports *exports;
    struct export *export;
    LIST_ENTRY(export_user) entry;
    struct export_attempt *attempt; /* until attached() */
};

/* Finds the export, and waits out outages until the user detaches.  With info_only, nothing is opened.  Returns 0 if attached()
 * will be called; DFS_ENOMEM. */
int export_attach(struct exports *x, struct export_user *u, const struct export_name *name, bool info_only);
/* Attaches a second user to the open export of the first, without a call of attached(). */
void export_share(struct export_user *u, const struct export_user *first);
/* All requests of the user must have ended.  No callback follows. */
void export_detach(struct export_user *u);

/* Whether the journal with this id is an export, in any state. */
bool exports_have_disk(const struct exports *x, uint64_t id);

/* Whether the writes of a disk wait for space. */
bool exports_are_full(const struct exports *x);

/* Closes each export as soon as it has no user. */
void exports_stop(struct exports *x);
/* Ends all exports as a crash would. */
void exports_abort(struct exports *x);
/* No export may be open. */
void exports_release(struct exports *x);

#endif
