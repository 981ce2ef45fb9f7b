/* Streams a range of one chunk through a small buffer, decrypts it, and waits out outages.  If a replica fails, the read continues
 * at another where it has stopped.  It begins with the file of this process's volume server, if local_get.h can use that.
 * The chunk of a file may also be a part of a needle with block checksums, or need no read at all.
 * Private to this directory; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_CHUNK_GET_H
#define DFS_GATEWAY_S3_DATA_CHUNK_GET_H

#include "gateway/s3/data/context.h"
#include "gateway/s3/data/local_get.h"

enum chunk_form {
    CHUNK_NEEDLE, /* a whole one, which may be encrypted */
    CHUNK_BLOCKS, /* a part of a needle of gateway/fs/base/format.h */
    CHUNK_INLINE,
    CHUNK_HOLE,
};

/* Its owner zeroes it once. */
struct chunk_get {
    struct s3_request *request;
    const struct s3_body_key *key; /* borrowed */
    /* After DFS_EAGAIN, chunk_get_next() may now return something else.  The owner may end the read in here. */
    void (*ready)(void *arg);
    void *arg;

    /* private */
    struct s3_data *data;
    enum chunk_form form;
    struct fid fid;
    uint64_t nonce;
    uint32_t size, needle_bytes;
    uint32_t offset, left; /* the content that the owner has yet to get */
    uint32_t from, at, to; /* in the needle: the range to read, and the next byte to arrive */
    struct memory_lease window;
    uint32_t handed, released, filled; /* in the window: the owner has had, may have, and will later have the bytes before these */
    uint32_t crc, promised_crc;
    uint32_t mismatches;
    struct bytes split_block; /* in the window: the beginning of the block in which the last local piece has ended */
    int rc;
    bool has_promise, has_handed, is_paused, is_awaited, is_local;
    bool is_unverified; /* the volume server reads only the blocks that are asked for, and leaves their checksums to this side */
    struct s3_turn turn;
    uint64_t pause_began_ms, paused_ms; /* the latter: in all earlier pauses */
    struct local_get local;
    struct object_op op;
    struct loop_timer stall;
};

/* Whether memory and the load allow a read that is not needed yet. */
bool chunk_get_may_prefetch(const struct s3_data *d);
/* Whether the sizes of a chunk agree with each other. */
bool chunk_is_valid(const S3__Chunk *chunk);
/* Starts to read `length` > 0 bytes of content from `offset` on, which lie inside the valid chunk.  It never waits for memory. */
void chunk_get_start(struct s3_data *d, struct chunk_get *g, const S3__Chunk *chunk, uint32_t offset, uint32_t length);
/* 0: *out is the next piece, which is valid until the next call.  The last piece comes only after the checksum has been verified.
 * 1: the range has ended.  DFS_EAGAIN: ready() will be called.  DFS_ENOTFOUND: no replica has the chunk.  DFS_EUNAVAILABLE:
 * there was no progress for S3_OUTAGE_MS.  DFS_ECORRUPT, DFS_EDENIED, DFS_ENOMEM. */
int chunk_get_next(struct chunk_get *g, struct http_piece *out);
/* A prefetched read waits for the chunk before it, and not for a stalled client, so its pause counts from now. */
void chunk_get_extend_pause(struct chunk_get *g);
/* Ends the read in any state.  It may then be started again. */
void chunk_get_end(struct chunk_get *g);

#endif
