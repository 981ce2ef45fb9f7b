/* One read in progress: internal to what answers GET and HEAD, from handlers_read.c on to the files named below.
 *
 * A read that is answered from memory at once lives for one call and goes back to its loop's spare list.  Otherwise it belongs
 * to the request (held) until the answer's head is out, then to the answer's source.  An engine call or work item in flight
 * keeps it alive as an orphan when the client goes away.  Loop thread. */
#ifndef DFS_VOLUME_READ_READ_OP_H
#define DFS_VOLUME_READ_READ_OP_H

#include "net/sys/rand.h"
#include "volume/http/disk_wait.h"
#include "volume/http/handlers.h"
#include "volume/read/read_eligibility.h"

#define READ_SPARES_MAX 64u
/* Text up to this is inflated on the loop, into vs_loop.text. */
#define READ_TEXT_BYTES (64u * 1024u)

/* Marks the response to a relayed read of a doubted record, so that the other server prefers any other replica. */
#define DOUBTED_HEADER "X-Dfs-Doubted"
/* The reason with which such a read is rejected if the doubt is about more than the response's headers. */
#define DOUBTED_REASON "doubted"

struct coded_read;
struct gunzip;
struct manifest_read;
struct image_read;

/* The request headers that matter, found in one pass. */
struct read_wants {
    struct bytes range, if_range, if_match, if_none_match, if_modified_since, if_unmodified_since;
    bool gzip;       /* taken, and liked no less than the plain form */
    bool more_lines; /* of If-Match or If-None-Match, than the first */
};

/* In what form a file goes out. */
enum read_form {
    READ_AS_STORED, /* as the bytes lie in the record, without a word of gzip */
    READ_GZIP,      /* the stored gzip, with Content-Encoding */
    READ_INFLATED,
};
enum read_verdict { READ_WANTED, READ_NOT_MODIFIED, READ_PRECONDITION_FAILED };

struct read_op {
    struct http_req *r;
    struct vs_loop *l;
    struct read_wants wants;
    struct http_params *params; /* NULL without a query */
    struct bytes url_name, ext; /* from the path */
    bool head, raw_manifest, attachment;
    bool relayed; /* by another server: it goes no further */
    bool is_resumed; /* and it is the rest of that server's response: peer_resume.h */
    bool stale;   /* the copy may have missed something: a file is marked, and one that is not there is no 404 */
    bool allows_stale; /* otherwise such a file is not sent */
    bool peers_asked; /* and none of them could serve the read */
    bool peers_concur; /* they have all responded, and none has a better record than the doubted one here */
    bool started; /* nr holds something */
    bool pending; /* the engine or a worker has it */
    bool held;    /* so is the request */
    bool in_body; /* a source has it: what arrives is asked for by next() */
    bool orphan;  /* nobody waits any more: release when pending ends */

    struct needle_read nr;
    struct disk_wait wait; /* until nr has its first result */
    void (*after_read)(struct read_op *op, int rc); /* what goes on when nr brings something; NULL = the answer */

    /* the body */
    struct http_source src;
    int (*fetch)(struct read_op *op, uint64_t off, uint64_t want, struct http_piece *out);
    struct http_range ranges[HTTP_RANGES_MAX];
    uint32_t range_count, range_i;
    uint64_t range_pos;
    bool multi, part_head_out, trailer_out;
    uint64_t length;         /* of the whole representation */
    struct bytes type;       /* of it, for part heads */
    struct bytes encoding;   /* the same; empty: none */
    char boundary[RAND_TEXT_BYTES + 1];
    char part_head[RAND_TEXT_BYTES + 512];
    char *copy;              /* of small data that outlives the step */
    bool lasts;              /* the data does so by itself: the read waited, and has it in memory of its own */
    struct coded_read *coded; /* the record is in shards: coded_read.h */
    struct peer_resume *resume; /* the rest of the data comes from a peer: peer_resume.h */
    struct gunzip *gz;
    struct manifest_read *mf;
    struct image_read *image; /* the request asked for another size: image_response.h */
    struct legacy_read *legacy; /* the record comes from SeaweedFS's shards, not from the engine */
    uint64_t counted_bytes;  /* in the server's downloads */

    struct read_op *next_spare;
};

/* Frees or keeps for later; takes everything with it.  Not while pending. */
void read_op_release(struct read_op *op);
/* The request is not needed any more: release now, or when what is pending ends. */
void read_op_abandon(struct read_op *op);
/* What was pending has come: goes on with the body's source, or with next(op, rc), or releases an orphan. */
void read_op_arrived(struct read_op *op, int rc, void (*next)(struct read_op *op, int rc));
/* Keeps the request while the op waits, until read_op_arrived() or the op's release. */
void read_op_hold(struct read_op *op);

/* The header with which another read on behalf of op may find deleted files too, or "". */
static inline const char *read_key_line(const struct read_op *op, char out[CLUSTER_KEY_LINE_MAX])
{
    return op->nr.read_deleted ? cluster_key_line(op->l->data->cluster_key, out) : "";
}

/* Starts the request over. */
void read_again(struct http_req *r);

/* No full member has answered in its place: this replica decides, as one that may be stale. */
void read_stale(struct http_req *r);

/* No peer has answered in place of a doubted record: the request starts over, and the local record decides. */
void read_after_doubt(struct http_req *r, bool peers_concur);

/* Too few shards can be reached: a peer replica responds, or else the status is 503.  Takes op. */
void read_lacks_shards(struct read_op *op);

/* ---- read_postponed.c: a read that may be stale, and does not allow that ---- */

/* Calls go_on() after a pause.  Returns false, and does nothing, if the request must not wait any longer. */
bool read_postpone(struct http_req *r, void (*go_on)(struct http_req *r));
/* Responds that the only file at hand may be stale. */
void read_reject_stale(struct http_req *r);

/* ---- read_doubted.c ---- */

/* Whether the engine's result stands, for a read whose nr.is_doubted is set. */
enum doubt_verdict { DOUBT_ACCEPT, DOUBT_ASK_PEERS, DOUBT_REJECT, DOUBT_CORRUPT };
enum doubt_verdict read_doubted(const struct read_op *op, int rc);

/* ---- read_wants.c ---- */

/* What the head says of the answer that it wants; w is zeroed. */
void read_wants_scan(const struct http_head *h, struct read_wants *w);
/* The range that a request is known to read before its record is.  It is empty unless the request has no conditions and one range
 * "bytes=FIRST-LAST" of at most NEEDLE_READ_RANGE_MAX bytes. */
struct needle_range read_single_range(const struct read_wants *w);
/* The value that the request wants a header to have (response-content-type=...); empty: none that could be one. */
struct bytes read_override(const struct read_op *op, const char *param);
/* The entity tag of the plain form, or of the one that is gzip; points into out. */
#define READ_ETAG_MAX 15u
struct bytes read_etag(const struct read_op *op, bool gzip, char out[READ_ETAG_MAX]);
/* Whether a file that is stored as gzip goes out as that. */
bool read_takes_gzip(const struct read_op *op);
/* When the content was changed: never later than the answer's Date.  0: not known. */
uint64_t read_modified_s(const struct read_op *op);
/* gzip: the form that would be sent; when the content is not modified, the form that the client has. */
enum read_verdict read_conditions(const struct read_op *op, bool *gzip);
/* Whether the Range header, if there is one, is to be looked at. */
bool read_range_applies(const struct read_op *op, bool gzip);

/* ---- read_response.c ---- */

/* By what is stored and what the client takes. */
enum read_form read_form(const struct read_op *op);
/* The request's conditions.  True: they ended it (304, 412), op is gone. */
bool read_settled(struct read_op *op, bool gzip);
/* The needle (or its inflated form: `length`) as an answer: conditions, ranges, headers, body.  Takes op. */
void read_response(struct read_op *op, uint64_t length, bool gzip_encoding);
/* Responds with the range that op->nr has read without verifying it.  Takes op. */
void read_unverified_response(struct read_op *op);
/* Answers with what is stored, inflated for a client that takes no gzip: files, and what only claims to be a chunk manifest. */
void read_stored(struct read_op *op);
/* Body of op->ranges over op->fetch: hands op to a source.  Takes op. */
void read_body_start(struct read_op *op, uint64_t body_bytes);
/* The next piece of the stored data at `off`, as needle_read_piece() returns it.  The caller will go on to read up to `end`. */
int read_stored_piece(struct read_op *op, uint64_t off, uint64_t want, uint64_t end, struct http_piece *out);
/* Bytes of a multipart/byteranges body.  Draws its boundary, which no content can have been made for. */
uint64_t read_multipart_bytes(struct read_op *op);
/* Copies an in-memory needle, texts and data, so that it outlives this step of the loop; DFS_ENOMEM. */
int read_keep_data(struct read_op *op);
/* The answer's data instead of what is stored, there for this step of the loop. */
void read_set_data(struct read_op *op, struct bytes data);

/* gunzip.c: answers with the inflated bytes.  Takes op; its needle is loaded with data. */
void gunzip_answer(struct read_op *op);
void gunzip_free(struct gunzip *g);

/* manifest_read.c: answers with the content that the chunks make up.  Takes op; data in memory. */
void manifest_answer(struct read_op *op);
void manifest_read_free(struct manifest_read *g);
/* The client is gone.  True when nothing is in flight any more. */
bool manifest_read_stop(struct manifest_read *g);

/* read_limit.c: counts the answer among the downloads under way.  False: beyond the limit, op is taken. */
bool read_limit_acquire(struct read_op *op, uint64_t bytes);
/* No other server answers in its place: it waits. */
void read_limit_wait(struct http_req *r);

/* proxy.c: the needle is elsewhere, or cannot be had here.  Takes op.  Where no other server has an answer, it is that of
 * `why`; with PROXY_BUSY, read_limit_wait(); with PROXY_IN_DOUBT, read_stale(); with PROXY_DOUBTED_RECORD, read_after_doubt(). */
enum proxy_reason {
    PROXY_NOT_HERE, PROXY_BROKEN, PROXY_NO_SHARDS, PROXY_LOADING,
    PROXY_BUSY, PROXY_IN_DOUBT, PROXY_DOUBTED_RECORD /* from PROXY_BUSY on, the local replica is the last resort */
};
void proxy_response(struct read_op *op, uint32_t volume_id, enum proxy_reason why);
/* The same when the volume has other replicas and the request comes from no server that sends it on; else false, and op stays. */
bool proxy_to_replica(struct read_op *op, enum proxy_reason why);
void redirect_response(struct read_op *op, const struct fid *fid);

#endif
