/* Reading, writing and deleting one needle: what request handlers call.
 *
 * Nothing here blocks.  What needs the disk goes to the location's reader pool or writer thread, and `done` is posted to the
 * request's loop.  The structs are embedded in the request's state and zeroed by the caller before use. */
#ifndef DFS_VOLUME_ENGINE_NEEDLE_IO_H
#define DFS_VOLUME_ENGINE_NEEDLE_IO_H

#include <stdint.h>

#include "needle/erasure/stub.h"
#include "needle/fid.h"
#include "needle/needle.h"
#include "net/http/http_server.h"
#include "net/sys/work.h"
#include "volume/engine/base/disk_queue.h"
#include "volume/engine/base/needle_value.h"
#include "volume/engine/stage.h"
#include "volume/engine/store.h"
#include "volume/engine/writer_cmd.h"

/* Records up to this are read whole with one call and always verified. */
#define NEEDLE_READ_SMALL_MAX (256u * 1024u)
/* The longest range that is read without verification. */
#define NEEDLE_READ_RANGE_MAX (4u << 20)

/* The needle will be read or written in a moment: its place in the map is fetched while the request is looked at.  Loop thread. */
void needle_prefetch(struct store *s, const struct fid *fid);

/* The time that a read or a write has spent in each phase, and the data directory that it used. */
struct disk_waits {
    uint64_t queue_ns, read_ns, write_ns, flush_ns;
    uint64_t read_cost; /* of its turns in the queue of reads */
    uint32_t dir_index;
};

/* ---- read ---- */
struct needle_read {
    /* in */
    struct store *store;
    struct loop *loop;
    struct fid fid;
    bool meta_only;    /* HEAD: no body, CRC not checked */
    bool cookie_only;  /* with meta_only: `needle` may lack all but its key, cookie, lengths and time */
    bool read_deleted; /* serve a deleted needle until it is vacuumed */
    bool read_trash;   /* and after that, while it is kept for undo */
    bool skip_cookie;  /* caller is trusted (BatchDelete with skip_cookie_check, manifests) */
    bool is_partial;   /* only ranges of the data are wanted, so the rest need not be read */
    bool is_download;  /* otherwise a write or a delete waits for it, so it goes before its tenant's downloads */
    uint64_t tenant;   /* tenant_id(); 0: the collection */
    uint32_t whole_bytes; /* a record up to this comes in memory although it is no small one; 0 = small ones only */
    /* If bytes is not 0, `data` is only this part of the stored data, cut to its end, and is not verified. `needle` then has no
     * metadata, and data_crc is not set. needle_read_start() clears the range where it does not apply (volume/read/DESIGN.md). */
    struct needle_range {
        uint64_t first;
        uint32_t bytes; /* at most NEEDLE_READ_RANGE_MAX */
    } range;
    /* With is_partial: the only range that will be read, if bytes is not 0.  An S3 chunk then fetches little else from the disk
     * (read/chunk_range.h).  needle_read_start() clears it elsewhere. */
    struct needle_range wanted;
    void (*done)(struct needle_read *r, int rc); /* loop thread; only after DFS_EAGAIN */

    /* out, valid until needle_read_release(); small data of a synchronous read: until control returns to the loop */
    uint8_t version;
    struct needle needle;
    uint32_t data_crc;  /* unmasked, for the ETag */
    bool in_memory;
    struct bytes data;  /* in_memory */
    /* The data is intact, but another field may have changed (read/doubts.h), and the scrub has been told.  It is also set with
     * DFS_ECOOKIE and DFS_ENOTFOUND, which may then be wrong. */
    bool is_doubted;
    bool is_misleading; /* and the field sum points to the cookie, or to a flag that changes the bytes which a client gets */
    /* The replica has only a stub. `needle` lacks name, type and pairs, and needle_read_piece() must not be called. */
    bool coded;
    uint64_t shard_set; /* coded */
    struct stub stub;   /* coded */
    struct disk_waits waits; /* summed until the caller clears it */

    /* private */
    uint64_t queued_ns;
    struct volume *volume;
    struct volume_gen *gen;     /* a reference, once the request outlives the loop step; it keeps the volume */
    struct read_section section; /* entered only while gen is held */
    struct needle_value value;
    uint64_t pos, record_bytes;
    void *buf;                  /* the record, or what stands behind the data of a large one */
    struct needle_large *large; /* volume_read_large.c */
    bool is_checked_by_reader;  /* `range` was cleared, because sendfile() is cheaper */
    bool has_turn;              /* or waits for it */
    struct disk_turn turn;
    struct work work;
    int rc;
    uint8_t step;
};
/* 0: ready.  DFS_EAGAIN: done() will be called.  DFS_ENOVOLUME, DFS_ELOADING, DFS_ENOTFOUND (also deleted, expired), DFS_ECOOKIE,
 * DFS_ECORRUPT, DFS_EIO, DFS_EUNAVAILABLE (closing, or its files are gone), DFS_ENOMEM. */
int needle_read_start(struct needle_read *r);
/* Between DFS_EAGAIN and done(): whether the disk has made progress since that time of the loop.  Loop thread. */
bool needle_read_is_moving(const struct needle_read *r, uint64_t since_ms);
/* At the same time: if the read waits for its turn at the disk, done() is called with DFS_ECANCELLED before this
 * returns.  Otherwise nothing happens.  Loop thread. */
void needle_read_cancel(struct needle_read *r);
/* The next piece of the data at [off, off + want), which must be inside and not empty: at most 256 KB of memory that has just been
 * verified.  It may lie in the loop's scratch buffer, so it must be used at once.  DFS_EAGAIN: done() will be called, then ask
 * again.  DFS_ECORRUPT, DFS_EIO, DFS_ENOMEM: the rest cannot be had. */
int needle_read_piece(struct needle_read *r, uint64_t off, uint64_t want, struct http_piece *out);
/* The same as a range of the file, for sendfile().  False: call needle_read_piece(), because the piece is short, is not in the page
 * cache, or has failed.  It is not verified if the read was started with a `range`, whose reader does that.  Loop thread. */
bool needle_read_file_piece(struct needle_read *r, uint64_t off, uint64_t want, struct http_piece *out);
/* Whether the read has kept a replaced .dat from being freed for too long, while the directory rejects writes.  Loop thread. */
bool needle_read_withholds_space(const struct needle_read *r);
/* A piece of a large record was not sent to its end, and is no longer used.  err is 0 if the socket is full, or else the errno of
 * sendfile(): that may be a read error, which the volume counts. */
void needle_read_unsent(struct needle_read *r, int err);
/* The caller has found that what was read cannot be right: the next read checks the record against its CRC again. */
void needle_read_doubt(const struct needle_read *r);
/* In any state but between DFS_EAGAIN and done(). */
void needle_read_release(struct needle_read *r);

/* ---- write and delete ---- */
enum durability { DURABILITY_NONE, DURABILITY_PACED, DURABILITY_GROUP };

/* A write that takes another one back, which was sent with one of these times: due only while that one is what is there. */
#define NEEDLE_UNDO_STAMPS_MAX 4u
struct needle_undo {
    uint64_t stamps_ns[NEEDLE_UNDO_STAMPS_MAX];
    uint32_t count; /* 0: no undo */
    bool of_delete; /* what is taken back was a delete */
    uint64_t before_ns; /* in a set: time of the live version that is put back, 0 = none; due only where the write replaced that */
};

/* What a write may take of a disk's reserve (location/location_reserve.c). For blobs and S3, only CLAIM_CODED gets any of it. */
struct reserve_claim {
    enum {
        CLAIM_NONE,
        CLAIM_PLAIN,      /* reserve=true */
        CLAIM_CHECKPOINT, /* with remaining=N: a checkpoint or a commit cannot do without the write */
        CLAIM_BACKFILL,   /* a stale replica cannot catch up without it */
        CLAIM_CODED,      /* the same in a volume with a shard set, whose garbage cannot be freed until then */
    } kind;
    uint64_t remaining_bytes; /* of the data that the checkpoint must still copy before it frees any space */
};

struct needle_write {
    /* in; everything pointed to stays valid until done() */
    struct store *store;
    struct loop *loop;
    struct fid fid;
    bool is_delete;
    struct needle meta;      /* flags, name, mime, pairs, ttl, last_modified_s; the rest is filled in */
    struct stage *stage;     /* data, finished; NULL = empty or delete */
    enum durability durability; /* raised to the store's own mode when lower */
    uint64_t append_at_ns;   /* given by the first server; 0 = stamp here */
    uint32_t generation;     /* of the set that the first server went by; 0 = none: see below */
    bool explicit_ts;        /* last_modified_s was asked for: counts as a change */
    bool skip_cookie;        /* deletes only */
    bool privileged;         /* replica write, undo */
    struct reserve_claim reserve;
    bool want_replaced;      /* replaced_ns is asked for */
    struct needle_undo undo; /* DFS_ESTALE when it is not due any more; may pass the volume's limit */
    bool late;               /* append_at_ns may be below the volume's newest: the caller has seen that the needle's own record is
                              * older (replica writes sent side by side arrive in any order) */
    void (*done)(struct needle_write *w, int rc); /* loop thread, exactly once, if needle_write_start() returned 0 */

    /* out */
    bool unchanged;          /* nothing was appended: the same is there already */
    bool replaced;           /* another content of the key was there */
    uint64_t stamped_ns;     /* append time in the record */
    uint64_t replaced_ns;    /* append time of the live record that it took the place of; 0 = none, or not known (v1, v2) */
    uint64_t last_ns;        /* newest append time of the volume */
    uint32_t old_body_bytes; /* delete: Size of what was deleted */
    uint32_t data_crc;       /* unmasked */
    struct disk_waits waits;

    /* private */
    uint64_t queued_ns;        /* 0: it is no client's */
    struct writer_cmd cmd;     /* place in the writer's queue */
    struct loop_msg msg;
    struct needle_write *next; /* answered together, on one loop */
    struct volume *volume;
    struct volume_gen *gen;    /* while the old record is read by the pool */
    struct work work;
    struct needle_old {        /* the record before, for cookie and "unchanged" */
        struct needle_value value;
        bool looked, live;     /* looked: as seen on the loop */
        bool same;             /* content compared and equal */
        uint32_t cookie;
        uint32_t checksum;
        uint64_t append_at_ns;
        bool damaged;          /* those three may not be what was written */
        uint16_t revision;     /* of the .dat that it was read in */
    } old;
    struct merged *merged;     /* it is a peer's version: append/replica_rules.h */
    int rc;
    bool retried;
};
/* Checks and queues.  0: done() will be called, never inside.  Negative: refused at once, done() will not be called: DFS_ENOVOLUME,
 * DFS_ELOADING, DFS_EREADONLY, DFS_EFULL (over the volume's limit), DFS_ENOSPC, DFS_ETOOBIG, DFS_EIO (volume broken),
 * DFS_EUNAVAILABLE (closing, or its files are gone), DFS_ECOOKIE, DFS_ENOTFOUND. done() may bring: DFS_ECOOKIE, DFS_ENOTFOUND
 * (delete of what is not there), DFS_ESTALE (given time not above the volume's last), DFS_EIO, DFS_ENOSPC, DFS_EREADONLY,
 * DFS_EFULL, DFS_ENOVOLUME, DFS_ECORRUPT (the old record cannot be read, so its cookie cannot be compared).
 *
 * Only the last record may pass a volume's size limit: it has to begin below it.  The first server has decided that for its
 * replicas: their volumes, whose lengths may differ a little, take a replica write up to a sixteenth of the limit beyond.
 *
 * In a managed set (store_replica.h) a write that names an older generation, or none, is DFS_EVERSION.  Times count for each
 * needle: DFS_ESTALE when the time is closed or the needle has a later version, and last_ns is then a time to pass.  A delete that
 * finds nothing leaves a tombstone all the same, and is DFS_ENOTFOUND when that is stored. */
[[nodiscard]] int needle_write_start(struct needle_write *w);

#endif
