/* The state of an upload, which upload.c shares with chunk_admission.c.  Private to those two; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_UPLOAD_H
#define DFS_GATEWAY_S3_DATA_UPLOAD_H

#include "gateway/s3/data/context.h"
#include "gateway/s3/data/destination.h"
#include "gateway/service/chunk_put.h"
#include "needle/s3_chunk.h"

#define UPLOAD_WINDOW_MAX 8u /* chunks under way */

/* A chunk of the part.  It is in the request's arena. */
struct listed_chunk {
    S3__Chunk chunk;
    struct granted_id id;
    struct listed_chunk *next;
};

enum slot_state { SLOT_FREE, SLOT_WAITING, SLOT_FILLING, SLOT_FILLED, SLOT_ENCRYPTING, SLOT_READY, SLOT_WRITING, SLOT_WRITTEN };

struct chunk_buffer {
    struct memory_lease lease;
    struct slot *slot;
    uint32_t room; /* bytes of content */
};

/* A chunk that is under way. */
struct slot {
    struct upload *upload;
    enum slot_state state;
    uint32_t chunk_index; /* in the part, unless the slot is free */
    struct chunk_buffer buffers[2];
    struct chunk_buffer *buffer, *larger; /* the one with the content, and the one that SLOT_WAITING waits for */
    uint64_t granted_ms, sent_ms;
    uint32_t capacity, filled, hashed; /* bytes of content */
    uint64_t nonce;
    int cipher_rc;
    struct s3_block_sums sums; /* of the needle */
    struct listed_chunk *listed;
    struct work encryption;
    struct s3_turn turn;
    struct chunk_put put;
};

/* It outlives its request until no thread uses it. */
struct upload {
    struct s3_cleanup cleanup;
    struct s3_request *request; /* NULL once that has ended */
    struct s3_data *data;
    s3_part_step *next;
    S3__Part *part; /* once it is complete */
    const struct s3_destination *destination;
    struct body_reader *source; /* of a copy */
    struct http_piece unused;   /* of the source's last piece */
    uint64_t bytes, bytes_max;
    bool is_limited;      /* it waits for the limits */
    uint32_t chunk_count; /* that have been filled */
    uint32_t hashed_chunks;
    uint32_t jobs; /* on other threads */
    struct listed_chunk *chunks, **last_chunk;
    enum stored_form form; /* that of the destination, which a thread may outlive */
    bool is_slow, is_blocked, is_hashing, has_all, is_verified, has_stopped;
    struct s3_body_key key;
    uint64_t next_nonce;
    struct digests digests;
    struct hash_job hash;
    struct loop_timer review;
    uint32_t window, slot_count;
    struct slot *slots[UPLOAD_WINDOW_MAX]; /* they are large, so each is allocated when it is first needed */
};

/* NULL if the chunk is not under way. */
static inline struct slot *slot_of_chunk(struct upload *u, uint32_t chunk_index)
{
    for (uint32_t i = 0; i < u->slot_count; i++)
        if (u->slots[i]->state != SLOT_FREE && u->slots[i]->chunk_index == chunk_index)
            return u->slots[i];
    return NULL;
}

/* NULL unless the open chunk has a buffer, and waits for no other. */
static inline struct slot *filling_slot(struct upload *u)
{
    struct slot *s = slot_of_chunk(u, u->chunk_count);

    return s != NULL && s->state == SLOT_FILLING ? s : NULL;
}

/* Checks that the slot may move to that state. */
void upload_set_state(struct slot *s, enum slot_state next);
/* Nothing is added to the chunk any more. */
void upload_close_chunk(struct slot *s);
/* Stops the upload, and responds. */
void upload_fail(struct upload *u, enum s3_error error);
/* Advances, and asks for more content if there is room for it again.  Between s3_enter() and s3_leave(). */
void upload_continue(struct upload *u);

#endif
