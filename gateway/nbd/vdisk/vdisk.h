/* A virtual disk on a journal.  Every write is durable when it completes, and a request waits out an outage instead of failing.
 * All functions and callbacks run on the journal client's loop, and no callback runs inside a call of the user. */
#ifndef DFS_GATEWAY_NBD_VDISK_VDISK_H
#define DFS_GATEWAY_NBD_VDISK_VDISK_H

#include <stdint.h>
#include <sys/queue.h>

#include "gateway/journal/journal.h"

#define VDISK_BLOCK_BYTES 4096u
#define VDISK_SIZE_MAX (UINT64_C(16) << 40)
#define VDISK_PAYLOAD_MAX (32u << 20)
#define VDISK_LARGE_MAP_BYTES (4u << 20) /* of the stored block map */
#define VDISK_CACHE_ENTRY_BYTES (VDISK_BLOCK_BYTES + 4u) /* for read_cache_new(): a block and its CRC */

struct read_cache;
struct vdisk;

struct vdisk_options {
    const struct journal_client *client;
    struct read_cache *cache;            /* or NULL */
    struct journal_open_options journal; /* which disk */
    const char *snapshot;                /* open this pin read-only, without taking the disk; or NULL.  Copied */
    struct bytes manifest;               /* if not empty, open this checkpoint read-only; `journal` is then unused */
    /* Removes the disk instead of serving it.  Only closed() is called.  Segments that no readable map blob names cannot be found,
     * and stay. */
    bool removes;
    /* The cleaner spends no room on what a pin keeps.  A short visit cannot tell how much earlier ones have spent. */
    bool spares_pinned;
    /* A disk that was closed cleanly opens before a large block map is loaded.  A read then waits for its own part of
     * the map, and a checkpoint or VDISK_SYNC for all of it.  Damage to the map may close the disk after opened().
     * Ignored for a snapshot. */
    bool loads_on_demand;
    uint64_t large_map_bytes; /* 0: VDISK_LARGE_MAP_BYTES.  Tests lower it, which also gives small maps many slices */
    uint64_t full_since_s; /* the Unix time since which the caller has seen the store full, or 0 */
    void *arg;
    void (*opened)(void *arg);
    /* A tool wants the disk, or with `is_for_guest` a gateway that has a role in its attachment.  May be NULL. */
    void (*release_requested)(void *arg, bool is_for_guest);
    void (*reconnect_requested)(void *arg); /* the disk has grown, and a tool wants its clients to see that; may be NULL */
    /* These two may be NULL, and must not call the disk. */
    void (*successor_requested)(void *arg, bool is_admitted);     /* see JOURNAL_REQUEST_SUCCESSOR */
    void (*report_clients)(void *arg, struct journal_report *out); /* fills in their number, and who writes */
    /* The last callback, with the codes of journal_ops.closed().  All requests have ended before it, and the disk is freed
     * after. */
    void (*closed)(void *arg, int rc, const char *error);
};

/* Returns 0 if closed() will be called in the end; DFS_ENOMEM, DFS_EINVAL. */
int vdisk_open(const struct vdisk_options *options, struct vdisk **out);
/* As journal_close() and journal_abort().  The first completes the submitted requests. */
void vdisk_close(struct vdisk *d);
void vdisk_abort(struct vdisk *d);

/* For the status: a client's requests have not got through since that time.  It counts for three seconds. */
void vdisk_note_stalled_client(struct vdisk *d, uint64_t since_ms);
/* Whether requests may be waiting for the rest of the block map. */
bool vdisk_is_loading(const struct vdisk *d);

/* These are valid from opened() on; vdisk_journal() is valid at once. */
uint64_t vdisk_size(const struct vdisk *d); /* bytes; it may grow */
/* For journal_id() and journal_apply_request(); NULL for a snapshot, and once the journal has ended, shortly before closed(). */
struct journal *vdisk_journal(struct vdisk *d);

/* Whether a checkpoint is under way, or the disk wastes more space than the cleaner allows. */
bool vdisk_is_cleaning(const struct vdisk *d);
/* Whether the cleaner has moved blocks since the disk was opened.  Also valid inside closed(). */
bool vdisk_has_cleaned(const struct vdisk *d);
/* The blobs of the block map that an opening has loaded so far; 0 before and after the loading. */
uint32_t vdisk_loaded_blobs(const struct vdisk *d);

/* VDISK_SYNC completes once the block map is loaded and the lease is known to be valid; vdisk_extent() is current
 * inside its done(). */
enum vdisk_op { VDISK_READ, VDISK_WRITE, VDISK_ZERO, VDISK_SYNC };

/* The caller owns it and its data, and keeps both until done().  The range has any alignment and lies within the disk. */
struct vdisk_request {
    enum vdisk_op op;
    uint64_t offset, length; /* at most VDISK_PAYLOAD_MAX for a read or a write */
    void *data;
    void *arg;
    /* DFS_EIO: a block is corrupt or missing on every replica.  DFS_ECANCELLED, DFS_ESTALE: the outcome is unknown, and the client
     * must get no response.  DFS_EREADONLY, DFS_ENOMEM. */
    void (*done)(struct vdisk_request *r, int rc);

    /* private */
    TAILQ_ENTRY(vdisk_request) link;
    struct vdisk_queue *queue;     /* that it is on, or NULL */
    struct partial_block *partial; /* the block that a write is reading, or NULL */
    uint64_t taken_bytes;          /* that the reader or the writer has begun to work on */
    uint32_t parts;                /* of a read that have not ended */
    int rc;
};

/* Allowed from opened() on.  After vdisk_close() or vdisk_abort() the request ends with DFS_ECANCELLED. */
void vdisk_submit(struct vdisk *d, struct vdisk_request *r);
/* For a connection that broke: drops what has no record yet, so that it cannot overwrite later writes, and stops a read.
 * done() still follows. */
void vdisk_cancel(struct vdisk *d, struct vdisk_request *r);

/* Returns the length, from 1 to `length`, of a run at `offset` that is all mapped or all unmapped.  It makes one lookup, so the
 * next run may be of the same kind.  With loads_on_demand, a VDISK_SYNC must have completed first. */
uint64_t vdisk_extent(const struct vdisk *d, uint64_t offset, uint64_t length, bool *is_mapped);

/* The same for a run that is all unchanged since `base`, or all changed.  The base is a snapshot of any disk.  A block is unchanged
 * if both have it at the same place in the same needle, or neither maps it; so one that the cleaner has moved counts as changed. */
uint64_t vdisk_compare(const struct vdisk *d, const struct vdisk *base, uint64_t offset, uint64_t length, bool *is_changed);

/* Calls visit() for each map blob and segment of a disk that is open read-only, including those of its ancestors.  It takes time in
 * proportion to their number, so it is for tools. */
void vdisk_each_needle(const struct vdisk *d, void (*visit)(void *arg, const struct journal_needle *needle, bool is_inherited),
                       void *arg);

/* The first manifest of an empty disk, or of a clone from its snapshot's manifest.  The caller frees out->p.  Any thread.
 * DFS_ENOMEM, DFS_EINVAL, DFS_ECORRUPT, DFS_EVERSION. */
int vdisk_manifest_empty(uint64_t size_bytes, struct bytes *out);
int vdisk_manifest_clone(struct bytes snapshot, struct bytes *out);

#endif
