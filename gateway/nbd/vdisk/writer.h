/* Turns a disk's writes and trims into records, and applies each record when the journal acknowledges it.  The client's loop. */
#ifndef DFS_GATEWAY_NBD_VDISK_WRITER_H
#define DFS_GATEWAY_NBD_VDISK_WRITER_H

#include "gateway/nbd/vdisk/context.h"
#include "gateway/nbd/vdisk/reader.h"

enum write_stall { STALL_NONE, STALL_STORE_FULL, STALL_MEMORY, STALL_LOADING };

struct vdisk_writer {
    struct vdisk_context *context;
    struct vdisk_reader *reader;
    struct vdisk_queue waiting;               /* requests with bytes that are in no record yet */
    TAILQ_HEAD(record_list, record) records;  /* not yet acknowledged, the oldest first */
    struct record *unsent;                    /* the last of them, if the journal has not taken it yet */
    LIST_HEAD(, partial_block) partials;
    enum write_stall stall;
    uint64_t stalled_since_ms;
    uint64_t last_end;                           /* the offset behind the last write */
    uint64_t small_until_ms;                     /* the last small write counts as recent until then */
    uint64_t commits_until_ms, streams_until_ms; /* the guest counts as doing that until then */
};

/* A writer without requests.  It needs no release once it is idle. */
void vdisk_writer_init(struct vdisk_writer *w, struct vdisk_context *context, struct vdisk_reader *reader);
/* Queues a VDISK_WRITE or VDISK_ZERO of at least one byte.  It ends with vdisk_finish(). */
void vdisk_writer_submit(struct vdisk_writer *w, struct vdisk_request *r);
/* Ends the request with `rc`, if some of it is in no record yet. */
void vdisk_writer_cancel(struct vdisk_writer *w, struct vdisk_request *r, int rc);
/* Ends all requests with `rc` and frees the records.  Only after the journal has ended. */
void vdisk_writer_cancel_all(struct vdisk_writer *w, int rc);

/* Appends the next record, if the journal can take one. */
void vdisk_writer_step(struct vdisk_writer *w);
/* Whether it has no request and no record. */
bool vdisk_writer_is_idle(const struct vdisk_writer *w);
/* Sets `waiting` and `waiting_ms` if writes are stalled for a reason that the writer knows. */
void vdisk_writer_report(const struct vdisk_writer *w, struct journal_report *report);

#endif
