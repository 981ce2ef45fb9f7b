/* One upload: from the request's head to a finished stage and the needle's texts.  Raw bodies and forms alike.
 *
 * What it decides, it decides once, on the first server: name, type, compression, times.  A replica (type=replicate) takes all of
 * that as it comes.  Lives in the request's memory; loop thread. */
#ifndef DFS_VOLUME_WRITE_UPLOAD_H
#define DFS_VOLUME_WRITE_UPLOAD_H

#include "net/http/multipart.h"
#include "volume/http/disk_wait.h"
#include "volume/http/handlers.h"
#include "volume/replica/replica_params.h"

/* A form may be so much longer than the file in it. */
#define UPLOAD_FORM_SLACK (1u << 20)

struct upload {
    struct http_req *r;
    struct vs_loop *l;
    struct fid_path path;
    struct bytes last_element; /* of the path: the name of a raw upload */

    /* from the query */
    bool replicate, manifest;
    struct replica_params terms;
    bool has_replicas; /* a client writes to a replicated volume */
    uint64_t ts_s;
    uint64_t mtime_s; /* takes the place of ts_s where that cannot shorten a TTL; 0: none */
    struct ttl ttl;
    bool renews; /* its collection has a TTL, which must start again even if the content is unchanged */
    int stored_flags; /* what the first server stored, or -1 (X-Dfs-Flags) */

    /* the body */
    struct stage *stage;
    struct multipart *form;
    const char *stray;  /* a field of the form that says what only the query can */
    bool too_big;       /* the content is larger than a file may be */
    bool gzip;          /* the bytes are gzip already */
    bool encoded;       /* or encoded otherwise, which only clients undo */
    struct bytes encoding; /* as they call it */
    void *room;         /* where bytes are being received */
    bool paused;        /* waiting for the stage, the request is held */
    struct disk_wait wait; /* while it is paused */
    uint64_t paused_ns; /* since when, while the body comes; or 0 */
    void (*on_stage_ready)(struct upload *u); /* instead of reading on */
    uint64_t counted_bytes; /* in the server's uploads */
    bool has_queued;        /* among those; its turn resumes the request */
    bool has_awaited_clock; /* clock_wait.h */

    /* what is stored around the data */
    struct bytes name, mime, pairs;
    struct bytes cache_control; /* of the request's head */
    bool has_pairs_of_part;     /* a part of the form has added to those of the request */
    bool mime_given;
    struct bytes md5_text; /* Content-MD5 as sent */
    bool md5_wanted;
};

/* Reads path and query.  On failure the request has been answered. */
int upload_parse(struct upload *u, struct http_req *r, struct bytes path);
/* The same for an upload without an id.  The caller sets u->path.fid before upload_begin(). */
int upload_parse_submit(struct upload *u, struct http_req *r);
/* Then: checks volume and limits, reads the head, opens the stage.  On failure the request has been answered (or will be). */
int upload_begin(struct upload *u);
/* The same for a group of replicated puts, whose handler takes the body and opens the stages. */
int upload_begin_group(struct upload *u);
/* The handler's on_body. */
int upload_feed(struct upload *u, struct bytes in, size_t *taken);
/* The same for bytes that are received where the stage keeps them: see struct http_direct. */
size_t upload_room(struct upload *u, void **p);
size_t upload_filled(struct upload *u, size_t n);
/* Predicts how many bytes of the file follow the first `taken` bytes of the body, all of which have been fed or filled.  It assumes
 * that a form has nothing after the file.  Returns 0 if it cannot tell at this position. */
uint64_t upload_predicted_rest(const struct upload *u, uint64_t taken);
/* The body is here.  0: complete.  DFS_EAGAIN: on_stage_ready will be called, then call again.  Else the request has been
 * answered. */
int upload_end(struct upload *u);
/* Responds to an upload that could not be stored, like vs_reply_write_failed().  A backfilling replica that has no space for a
 * replicated put tells the primary that it may go on. */
void upload_reply_failed(struct upload *u, int rc, uint64_t last_ns);
/* The same as data, for one put of a group.  Returns the status. */
int upload_refusal(struct upload *u, int rc, const char **reason, char *text, size_t cap);
/* What the body may have at most, as it is sent and inflated. */
uint64_t upload_limit_bytes(const struct upload *u);
/* Responds that the content exceeds that, and says what to do.  `what` is the subject of the message. */
void upload_reply_too_big(const struct upload *u, const char *what);
/* Frees what is not the request's. */
void upload_release(struct upload *u);

#endif
