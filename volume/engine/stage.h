/* Where an upload waits until it is whole: memory chunks up to -stageMB, beyond that an unlinked file of the location.
 *
 * A record enters the .dat only when its whole body is here, so an upload that ends short leaves no byte in a volume, and
 * chunked, multipart and gzip bodies need no special case.  The CRC is computed as bytes arrive.  Appending never blocks: when
 * pool or pacing are exhausted, or a spill to the file is in flight, DFS_EAGAIN is returned and on_ready is called later.
 *
 * Uploads cannot wait for each other in a circle: one that holds memory and cannot get more moves what it holds to its file and
 * goes on with the chunk that becomes free, and one that waits for its first chunk holds no admission.  Loop thread of the request,
 * but for reading what is complete. */
#ifndef DFS_VOLUME_ENGINE_STAGE_H
#define DFS_VOLUME_ENGINE_STAGE_H

#include <stdint.h>

#include "net/chunkq.h"

struct block_sums;
struct stage;
struct store;

/* Start of the content that stays in memory when the rest does not. */
#define STAGE_HEAD_BYTES 4096u

/* volume_id picks the location whose disk and window are used.  privileged: a replica write.  limit_bytes: more is DFS_ETOOBIG.
 * on_ready is called on `loop`, never inside a call of this header.  DFS_ENOVOLUME, DFS_ENOMEM. */
int stage_new(struct store *store, uint32_t volume_id, struct loop *loop, bool privileged, uint64_t limit_bytes,
              void (*on_ready)(void *arg), void *arg, struct stage **out);
/* The body's length is known (Content-Length): admission is asked for once, and a body that will not stay in memory goes to the
 * file at once.  Only a hint: any number of bytes may follow.  Before the first append. */
void stage_expect(struct stage *s, uint64_t bytes);
/* The tenant_id() whose turns the body takes at the disk; 0: the collection.  Before the first append. */
void stage_set_tenant(struct stage *s, uint64_t tenant);
/* 0: all taken.  DFS_EAGAIN: *taken bytes were; wait for on_ready.  DFS_ETOOBIG, DFS_ENOSPC, DFS_ENOMEM, DFS_EIO. */
[[nodiscard]] int stage_append(struct stage *s, struct bytes in, size_t *taken);
/* The same without a copy, where that can be now: memory for the next bytes in *p, and how much of it; 0: stage_append() is to
 * take them (and says what there is to wait for).  stage_filled() then tells how many were put there, before anything else is
 * asked of the stage; what goes wrong in it is told by the next call. */
size_t stage_room(struct stage *s, void **p);
void stage_filled(struct stage *s, size_t n);
/* Forget what was collected (another multipart part takes its place).  0. */
int stage_reset(struct stage *s);
uint64_t stage_bytes(const struct stage *s);
/* Unmasked CRC-32C of all bytes. */
uint32_t stage_crc(const struct stage *s);
/* The block sums of all bytes (cache/block_sums.h), or NULL without memory.  After stage_finish(); any thread. */
struct block_sums *stage_new_sums(const struct stage *s);
/* All of it in memory?  Then its pieces, for inspection (gzip, sniffing) and appending; else there is one piece, the first
 * STAGE_HEAD_BYTES. */
bool stage_in_memory(const struct stage *s);
size_t stage_pieces(const struct stage *s);
struct bytes stage_piece(const struct stage *s, size_t i);
/* The content is complete.  Not before every spill is done and the body let in: DFS_EAGAIN then, and on_ready, and call again.
 * DFS_ENOSPC, DFS_EIO: a spill failed. */
[[nodiscard]] int stage_finish(struct stage *s);
/* The content is in its volume, and the stage is kept only for others to read.  Lets further uploads in, as stage_free() does. */
void stage_note_stored(struct stage *s);
/* Whether it waits for a chunk or a turn that other uploads hold, and not for a call to the disk that takes long. */
bool stage_waits_for_uploads(const struct stage *s);
/* Whether it waits for its turn or for admission, so that stage_free() would spare the disk its body. */
bool stage_waits_for_admission(const struct stage *s);
/* Ends an upload's turn at the disk, if it has one, because the write now waits for something else. */
void stage_end_turn(struct stage *s);
/* The same because its client has given up. */
void stage_abandon_turn(struct stage *s);
/* How long the upload has waited for its turns in all. */
uint64_t stage_queued_ms(const struct stage *s);
/* The content from its first byte to its last, as it came: what comes back from a file is held against the CRC of what went into
 * it, and DFS_EIO is said with the last byte when it is not the same.  So a reader may rely on the bytes when it has read all of
 * them, and not before.  After stage_finish(); any thread that may block. */
struct stage_reader {
    const struct stage *stage;
    uint64_t pos;
    uint32_t crc;
};
static inline struct stage_reader stage_reader_of(const struct stage *s)
{
    return (struct stage_reader){.stage = s};
}
/* The next n bytes, which must be inside.  DFS_EIO. */
int stage_reader_next(struct stage_reader *r, void *buf, size_t n);
/* All of it at once: stage_bytes(). */
int stage_read_all(const struct stage *s, void *buf);

/* ---- reading a stage that is still growing ---- */

/* Whether the expected length is so large that the content goes to the file. */
bool stage_expects_file(const struct stage *s);
/* How often stage_reset() has been called. */
uint32_t stage_resets(const struct stage *s);
/* The length of the part that has been written to the file so far. */
uint64_t stage_spilled_bytes(const struct stage *s);
/* Reads the next n bytes of that part.  The checksum is compared when stage_reader_next() reads the last byte.  DFS_EIO.  Any
 * thread that may block, while the stage is pinned. */
int stage_reader_next_spilled(struct stage_reader *r, void *buf, size_t n);
/* Keeps the content of the file readable, even beyond stage_free(), until the same number of unpins. */
void stage_pin(struct stage *s);
void stage_unpin(struct stage *s);

/* Safe at any time, also with work in flight (freed when that is done); on_ready is not called afterwards.  NULL is fine. */
void stage_free(struct stage *s);

#endif
