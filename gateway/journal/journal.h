/* A journal: a named log with one writer, the holder, that survives that writer.  It consists of needles that are written once:
 * numbered records, the blobs of a checkpoint, and a root.  gateway/DESIGN.md has the rules.
 *
 * The journal does not interpret records or checkpoints; its user, such as a virtual disk, does.  Appends, blob writes and reads
 * wait out outages instead of failing.  All functions and callbacks run on the client's loop, and no callback runs inside a call
 * of the user.  The user owns each operation and keeps it, and what it points to, until done() or closed() is called. */
#ifndef DFS_GATEWAY_JOURNAL_JOURNAL_H
#define DFS_GATEWAY_JOURNAL_JOURNAL_H

#include <stdint.h>

#include "gateway/journal/register_client.h"
#include "needle/bytes.h"
#include "needle/fid.h"
#include "net/client/object_client.h"
#include "net/cluster/journal_limits.h"
#include "net/cluster/journal_register.h"

#define JOURNAL_ERROR_MAX 640u
#define JOURNAL_PAYLOAD_MAX ((1u << 20) + (16u << 10)) /* of a record: 1 MiB of data and its description */
#define JOURNAL_BLOB_MAX (32u << 20)                   /* of a blob */
#define JOURNAL_MANIFEST_MAX (240u << 20)              /* of a manifest */
#define JOURNAL_LARGE_BYTES (256u << 10)

/* What all journals of one loop share.  The caller fills it in, and it outlives them. */
struct journal_client {
    const struct object_client *objects;
    uint64_t holder;             /* see holder_id.h */
    char address[ADDR_TEXT_MAX]; /* shown as the holder's */
    uint32_t lease_ms;
    struct gateway_name gateway; /* only of an NBD gateway */
    bool runs_plans;             /* it takes and removes the snapshots of plans; a tool has no guarded clock for that */
};

/* A record or blob that a checkpoint may use.  The user stores all fields, and passes them to journal_retire() in the end. */
struct journal_needle {
    struct fid fid;
    uint32_t bytes; /* of the payload */
    uint64_t born;  /* the first checkpoint that can use it */
};

struct journal;

/* The user's side.  Opening calls load(), replay() for each record of the tail, checkpoint() if there was a tail, and opened().
 * A disk may also get checkpoints between two records of the tail.
 *
 * A tool that only changes pins or finishes a removal sets nothing but opened() and closed().  The journal then leaves checkpoint
 * and tail as they are, and accepts no appends.  A removed journal is opened by its id, and its manifest is empty. */
struct journal_ops {
    /* Loads the checkpoint with this manifest, which is valid during the call, and then calls journal_loaded(). */
    void (*load)(void *arg, struct bytes manifest);
    /* Applies a record of the tail.  Its needle may vanish, so the user copies what it needs.  An error fails the opening. */
    int (*replay)(void *arg, struct bytes payload);
    /* The journal accepts appends, and reads may be served. */
    void (*opened)(void *arg);
    /* Begins a checkpoint of the state after exactly those records that have been replayed or acknowledged so far.  The user writes
     * blobs, retires needles, and ends with journal_checkpoint_finish().  Appends continue meanwhile; checkpoints never overlap. */
    void (*checkpoint)(void *arg);
    /* That checkpoint is committed. */
    void (*committed)(void *arg);
    /* journal_can_append(), journal_has_lease() or journal_is_full() may have changed. */
    void (*progress)(void *arg);
    /* A JOURNAL_REQUEST_RESIZE, _RELEASE, _SUCCESSOR or _PURGE has arrived; the journal handles the other requests itself. */
    void (*request)(void *arg, const struct journal_request *request);
    /* Whether a new pin of that name may be taken now.  Otherwise its request is dropped, and its tool repeats it.  May be NULL. */
    bool (*admits_pin)(void *arg, const char *name);
    /* The leader has responded to a RENEW or a TAKE with these excluded_gateways (net/cluster/journal_message.h).  `rejection` is
     * its error, or "".  May be NULL. */
    void (*verdict)(void *arg, const char *excluded_gateways, const char *rejection);
    /* Fills in clients, size_bytes, live_bytes and stored_bytes, and `waiting` if the user has a reason of its own. */
    void (*report)(void *arg, struct journal_report *report);
    /* The last callback; the journal is freed afterwards, and operations that have not ended get no done().  0: after
     * journal_close().  DFS_ESTALE: another holder has taken the journal.  DFS_ECANCELLED: after journal_abort().  While opening:
     * DFS_ENOTFOUND, DFS_EBUSY (the error names the holder), DFS_ECORRUPT, DFS_EVERSION, DFS_EDENIED, DFS_ELOADING.
     * DFS_EUNAVAILABLE: a removed journal keeps its register, because some of its needles cannot be deleted now.  DFS_ENOMEM. */
    void (*closed)(void *arg, int rc, const char *error);
};

struct journal_open_options {
    const char *name; /* copied */
    uint64_t id;      /* instead of the name, if not 0 */
    bool force;       /* stop the renewals of a live holder, and wait for its lease; otherwise only a silent holder is waited for */
    enum attachment_event attachment; /* what the TAKE does to that of a disk; the opening may fail with DFS_EDENIED */
    bool accept_loss; /* a corrupt or unavailable record ends the tail, and a removal skips what it cannot delete */
    bool skips_manifest; /* only for a removal: load() gets an empty manifest, because the real one may be lost */
    /* If not 0, one more than the epoch that the caller saw.  The opening fails with DFS_EBUSY if anyone has taken the journal
     * since, so it can depose no other holder than the one that the caller knows of; and if it no longer has a given `name`. */
    uint64_t next_epoch;
    /* Only for a removal: its commit also sets an undo pin on the checkpoint before it (root.h).  The opening fails with DFS_EAGAIN
     * if the journal may have a tail, and with DFS_ETOOBIG if it has JOURNAL_PINS_MAX pins. */
    bool sets_undo_pin;
};

/* Takes the journal and recovers it.  Returns 0 if closed() will be called in the end; DFS_ENOMEM, DFS_EINVAL. */
int journal_open(const struct journal_client *client, const struct journal_open_options *options, const struct journal_ops *ops,
                 void *arg, struct journal **out);
/* Ends load().  An error fails the opening. */
void journal_loaded(struct journal *j, int rc, const char *error);
/* Waits for the appends, commits a last checkpoint, deletes the garbage, releases the journal and calls closed().  A map leaves
 * the garbage that takes more than half a second to its next holder. */
void journal_close(struct journal *j);
/* Like journal_close(), but removes the name and deletes all that no pin keeps.  The user's last checkpoint() retires every needle
 * that it has, and finishes with an empty manifest.  The register goes when the last pin does, and so does a
 * clone's pin in its parent.  Call it before load(), or after opened(). */
void journal_remove(struct journal *j);
/* Gives the journal this name with its next commit.  If the name is in use by then, the journal ends with DFS_EEXIST. */
void journal_rename(struct journal *j, const char *name);
/* Stops at once, as a crash would, and calls closed().  Allowed in every state. */
void journal_abort(struct journal *j);
/* Cancels everything and frees the journal, without closed().  Not allowed inside one of its callbacks. */
void journal_free(struct journal *j);

/* Known from load() on. */
uint64_t journal_id(const struct journal *j);
uint64_t journal_epoch(const struct journal *j);
/* As of the TAKE or of the last renewal. */
const struct attachment *journal_attachment(const struct journal *j);
/* The limit of a disk, as of the last renewal. */
struct rate_limit journal_limit(const struct journal *j);
/* Reads the clock.  A user checks this after it has read its state and before it responds to a read. */
bool journal_has_lease(const struct journal *j);
/* Whether the journal has waited for the masters or the volume servers for a second or more, or the store is full. */
bool journal_is_stalled(const struct journal *j);
/* Whether the store is out of space.  The journal then writes to the reserve, so the user appends only records that free space. */
bool journal_is_full(const struct journal *j);
/* Whether the next record below JOURNAL_LARGE_BYTES goes to journal directories (-journalDir).  This may change at any time. */
bool journal_is_on_ssd(const struct journal *j);
/* While the small records of a disk are spread over several volumes, how many of them may be in flight; otherwise 0.  The user
 * should then divide its writes among so many records. */
uint32_t journal_spread_records(const struct journal *j);
/* The estimated free space for the content of its user, as in space.h: 0 while the store is full, and UINT64_MAX if the
 * masters have not reported it. */
uint64_t journal_room_bytes(const struct journal *j);
/* With less room than this the store is nearly full.  0 if the masters have not reported it. */
uint64_t journal_margin_bytes(const struct journal *j);
/* The size of the tail at which a checkpoint begins.  The reserve of a full store holds several times as much. */
uint64_t journal_tail_limit_bytes(const struct journal *j);
/* Whether the tail has twice that size.  Records with new data should then wait for progress(). */
bool journal_tail_is_long(const struct journal *j);
/* The `born` of a needle that a record appended from now on begins to use. */
uint64_t journal_born(const struct journal *j);
/* The pins in the committed root. */
uint32_t journal_pin_count(const struct journal *j);
/* Drops the pins whose names begin with `prefix` and that are at least this old. */
void journal_expire_pins(struct journal *j, const char *prefix, uint64_t age_s);
/* Handles a request as if a tool had sent it.  journal_close() waits for its effect. */
void journal_apply_request(struct journal *j, const struct journal_request *request);

/* An append or a blob write. */
struct journal_write {
    const struct bytes *pieces; /* the payload; at most JOURNAL_PIECES_MAX */
    uint32_t piece_count;
    /* Only for a record of at least JOURNAL_LARGE_BYTES: its needle becomes the user's at done(), like a blob.  Any other record is
     * deleted after the checkpoint that covers it. */
    bool keep;
    void *arg;
    void (*done)(struct journal_write *w); /* the payload is durable, under `needle`; for appends in their order */
    struct journal_needle needle;
    /* Only for a blob: if the reserve has no room for it, done() is called with is_rejected set, and nothing is stored. */
    bool is_optional;
    bool is_rejected;
};
#define JOURNAL_PIECES_MAX 4u

/* Whether a record of that payload size can start now.  Otherwise the user collects more for it, and waits for progress(). */
bool journal_can_append(const struct journal *j, uint32_t bytes);
/* Appends the next record; journal_can_append() must be true.  DFS_ENOMEM. */
[[nodiscard]] int journal_append(struct journal *j, struct journal_write *w);

/* Asks for a checkpoint soon.  The journal also starts them itself: by the size of the tail, when idle, and for pins. */
void journal_want_checkpoint(struct journal *j);
/* These five are allowed between checkpoint() and journal_checkpoint_finish().  DFS_ENOMEM, DFS_ETOOBIG. */
[[nodiscard]] int journal_write_blob(struct journal *j, struct journal_write *w);
/* Declares an upper bound on the large blobs that the checkpoint must still write; 0 once they are stored.  A full store accepts
 * each of them only if the rest fit too, so that concurrent checkpoints cannot use up the reserve before one has finished. */
void journal_expect_blobs(struct journal *j, uint64_t bytes);
/* The checkpoint no longer uses this needle of this journal.  It is deleted after the commit, once no pin keeps it and the reads
 * that began before the commit have ended. */
[[nodiscard]] int journal_retire(struct journal *j, const struct journal_needle *needle);
/* The same for 1 to 16,384 consecutive ids that the user has written itself.  `born` is what journal_born() returned when the
 * user began to use them.  It is 0 if no checkpoint has used them; no pin keeps those, and they are deleted again a day later.
 * `bytes` is the sum of their payloads, or 0 if that is not known; it is only reported. */
[[nodiscard]] int journal_retire_ids(struct journal *j, const struct fid *first, uint32_t count, uint64_t born, uint32_t bytes);
/* Call it after all blobs are done.  The manifest is copied. */
[[nodiscard]] int journal_checkpoint_finish(struct journal *j, struct bytes manifest);

/* A read of a part of a needle's payload. */
struct journal_read {
    struct fid fid;
    uint32_t offset, length;
    void *buffer;
    /* False: the server reads only the range, and the user checks a checksum of its own.  True: the server checks the whole needle,
     * finds a sound replica and starts the repair of a corrupt one. */
    bool verify;
    const char *tenant; /* net/load/tenant.h; borrowed.  NULL: that of the journal */
    struct read_batch *batch; /* net/client/read_batch.h; only for a small read without `verify`.  Otherwise NULL */
    void *arg;
    void (*done)(struct journal_read *r, int rc); /* DFS_ENOTFOUND, DFS_ECORRUPT: on every replica */
    /* May be NULL.  As verify() and is_verified of fetch.h: it runs on a worker loop, or not at all. */
    bool (*check)(struct journal_read *r);
    bool is_checked;

    /* private */
    struct journal_read_state *state;
};

/* j: the journal whose garbage collection must wait for the read, or NULL when a pin keeps the needle.  DFS_ENOMEM. */
int journal_read_start(const struct journal_client *client, struct journal *j, struct journal_read *r);
/* Ends the read without done().  Does nothing if it is not running. */
void journal_read_cancel(struct journal_read *r);

#endif
