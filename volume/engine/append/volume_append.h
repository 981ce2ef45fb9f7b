/* What the loop's half of a write (volume_write.c) and the writer's half (append_queue.c, append_batch.c, batch_write.c) tell each
 * other.  Internal to the engine. */
#ifndef DFS_VOLUME_ENGINE_APPEND_VOLUME_APPEND_H
#define DFS_VOLUME_ENGINE_APPEND_VOLUME_APPEND_H

#include "volume/engine/append/direct.h"
#include "volume/engine/append/flush_round.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/needle_io.h"

/* ---- volume_write.c ---- */
/* Why the volume does not take w, by its state bits; 0 when it does.  `queued`: the write was taken before the volume began to
 * close, and is still answered.  Any thread. */
int needle_write_refusal(const struct needle_write *w, bool queued);
/* A replica write: another server, the first one for this needle, has decided on it. */
static inline bool needle_write_is_replica(const struct needle_write *w)
{
    return w->privileged && w->append_at_ns != 0;
}
/* Repair may use the reserve too, or a replica that missed a write to it could never be in sync again. */
static inline bool needle_write_uses_reserve(const struct needle_write *w)
{
    enum collection_role role = volume_role(w->volume);

    return w->reserve.kind == CLAIM_CODED ||
           ((w->reserve.kind != CLAIM_NONE || w->merged != NULL) && (collection_holds_journals(role) || role == COLLECTION_FS));
}
/* Reads what is needed of the old record at `value`: its cookie, checksum and time.  cached: DFS_EAGAIN rather than
 * wait for the disk.  DFS_ECORRUPT when another record (or none) stands there. */
int needle_write_read_old(struct needle_write *w, const struct volume_gen *g, const struct needle_value *value, bool cached);
/* Whether w may replace or delete the old record that was read. */
int needle_write_check_cookie(const struct needle_write *w);

/* ---- append_queue.c ---- */
void append_queue_write(struct append_queue *q, struct needle_write *w); /* any thread */
/* From a command of w's volume: in front of all that waits.  Takes a reference of the volume. */
void append_queue_write_next(struct needle_write *w);

#define APPEND_BATCH_RECORDS_MAX 1024u /* also of all batches of a volume together */
#define APPEND_BATCH_BYTES_MAX (16u << 20)

/* Bytes written for one volume before others have their turn. */
#define APPEND_TURN_BYTES (1u << 20)
/* In `paced`, records up to this are not divided between turns: a MB and what stands around it. */
#define APPEND_WHOLE_MAX ((1u << 20) + CHUNK_BYTES)
/* One call writes up to the next multiple of this in the file.  The page cache then takes large folios, which have to begin at a
 * multiple of their length, and are cheaper to fill and to send. */
#define APPEND_CALL_BYTES (1u << 20)
/* The longest turn: it was almost over, then came a call that ended in a record. */
#define APPEND_TURN_BYTES_MAX (APPEND_TURN_BYTES + APPEND_CALL_BYTES + APPEND_WHOLE_MAX)
/* Records up to this are put together in one buffer; the bodies of longer ones are written from where they are staged. */
#define APPEND_COPY_MAX (16u << 10)
#define APPEND_IOV_MAX 512u

struct append_record {
    struct needle_write *w;
    struct needle n;
    uint64_t pos, record_bytes; /* record_bytes 0: nothing to write, only to be answered after a sync */
    const char *head, *trail;   /* head: the whole record when it was copied, or is a peer's */
    uint32_t head_bytes, trail_bytes;
    enum write_cache_kind cache_kind; /* of a large one; set when writing begins */
};

enum append_state {
    APPEND_WRITING,
    APPEND_WRITTEN, /* and waits for a sync to begin */
    APPEND_SYNCING,
    APPEND_DONE,    /* published once those ahead of it are */
    APPEND_FAILED,  /* taken back then, with all behind it */
};

enum append_route {
    APPEND_UNDECIDED,
    APPEND_CACHED,
    APPEND_DIRECT, /* its run has begun */
    APPEND_REST,   /* and has ended: what is left goes through the cache */
};

/* Writes of one volume that are under way together. */
struct append_batch {
    struct append_batch *next_free;
    struct append_queue *queue;
    struct rollback_log *rollbacks; /* the queue's */
    struct direct *direct;  /* the same */
    struct volume *volume;
    struct volume_gen *gen; /* the writer's own: it is the only one that could exchange it */
    uint64_t start_pos, end_pos, written_pos;
    uint64_t large_bytes; /* of large records */
    uint64_t large_peer_bytes; /* of those among them that another server has sent */
    uint64_t end_ns;      /* last append time with it */
    enum append_state state;
    int rc;     /* why it has failed */
    bool sync;  /* answered after an fdatasync */
    bool paced; /* what is answered before is to be flushed soon */
    bool published;
    struct round_member round;

    struct append_record *records;
    uint32_t count;
    uint32_t count_ahead; /* records of the volume that were under way when it was filled */
    uint32_t at;    /* record that is being written */
    uint64_t at_off; /* bytes of it that are */
    struct stage_reader staged;   /* its body, when that is in a file */
    struct needle_write *spoiled; /* the file did not give back what was put into it: the others are not to blame */
    char *buf;      /* heads, trails, small records */
    size_t buf_used;
    struct iovec *iov;
    enum append_route route;
    struct direct_run run;

    uint64_t write_ns;     /* how long its turns took */
    uint64_t turn_end_ns;
    int sync_rc;
    uint64_t sync_ns;      /* how long it took */
    struct work work;      /* the sync, which is for those ahead of it, too */
    struct writer_cmd cmd; /* "the sync is done" */
};

/* ---- append_batch.c; writer thread ---- */
int append_batch_new(struct append_queue *q, struct rollback_log *rollbacks, struct direct *direct, struct append_batch **out);
void append_batch_free(struct append_batch *b);
/* Takes from the volume's waiting writes as many as fit and may go together, assigns places and times; those that are refused
 * are answered.  False when nothing is left to do for it. */
bool append_batch_fill(struct append_batch *b, struct volume *v);
/* Moves the writes of `behind` into the batch directly ahead of it, and leaves it empty.  Both are written, and wait for a sync. */
void append_batch_absorb(struct append_batch *b, struct append_batch *behind);
/* Any thread. */
[[nodiscard]] int append_batch_sync(struct append_batch *b);
/* A sync that began after the batch was written has ended. */
void append_batch_synced(struct append_batch *b, int rc, uint64_t took_ns);
/* The volume's last batch, with no write in flight: the file is cut back to where it began, and the writes are answered
 * (tombstones may go back into the queue). */
void append_batch_fail(struct append_batch *b, int rc);
/* The volume's first batch: publishes and answers. */
void append_batch_finish(struct append_batch *b);
/* Part of finish; in front of the sync only where a test proves that this loses data. */
void append_batch_publish(struct append_batch *b);

/* ---- batch_write.c; writer thread ---- */
/* Writes the next part, and moves b->state on when that was the last or has failed.  False: it waits for a write in flight. */
bool append_batch_write(struct append_batch *b);
/* If it has a run; no piece of that is under way. */
void append_batch_end_run(struct append_batch *b);

/* ---- append_queue.c, for those two ---- */
void append_queue_answer(struct append_queue *q, struct needle_write *w, int rc);
/* One buffer of CHUNK_BYTES for bodies that are staged in a file. */
char *append_queue_bounce(struct append_queue *q);
/* Returns the bytes of all batches under way in the directory. */
uint64_t append_queue_batch_bytes(const struct append_queue *q);
/* Whether nothing else has arrived during the last syncs, and only one batch is under way. */
bool append_queue_has_lone_client(const struct append_queue *q);
/* True when the key is marked already since the last clear; else marks it. */
bool append_queue_mark_key(struct append_queue *q, uint64_t key);
void append_queue_clear_keys(struct append_queue *q);

static inline struct needle_write *needle_write_of(struct writer_cmd *cmd)
{
    return (struct needle_write *)((char *)cmd - offsetof(struct needle_write, cmd));
}
/* Marks a place in the queue as that of a write. */
void append_queue_run_write(struct writer_cmd *cmd);

#endif
