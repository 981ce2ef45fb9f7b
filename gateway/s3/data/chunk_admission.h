/* Decides when the chunks of an upload may take bytes and be written: by the limits of its tenant, its window, the buffers that are
 * free, and the health of its destination.
 *
 * Two chunks are under way, or more while the writes wait for a long link and memory is ample.  A chunk may begin in a small
 * buffer, and move to larger ones as its bytes arrive.  It can be preempted while it waits for those, and once filled it needs
 * nothing that another request holds, so waiting for a buffer cannot deadlock.  Private to upload.c; the gateway's loop. */
#ifndef DFS_GATEWAY_S3_DATA_CHUNK_ADMISSION_H
#define DFS_GATEWAY_S3_DATA_CHUNK_ADMISSION_H

#include "gateway/s3/data/upload.h"

/* Sets the window, and initializes the timer `review`, which the upload cancels and releases. */
void chunk_admission_init(struct upload *u);
/* Returns how many of the bytes that have arrived may be put behind the others in the chunk *out.  After 0, the upload has failed,
 * or upload_continue() will be called. */
uint32_t chunk_admit(struct upload *u, size_t arrived, struct slot **out);
/* Whether the open chunk can take bytes, or a new one may begin.  If not, an event of some slot will follow. */
bool chunk_admission_is_open(struct upload *u);
/* The chunk has taken so many further bytes, which its own counts already include. */
void chunk_admission_note_filled(struct slot *s, uint32_t bytes);
/* Returns true if the write of the chunk may begin now.  Otherwise granted() follows, as for s3_turn_take(). */
bool chunk_admit_write(struct slot *s, void (*granted)(struct s3_turn *turn));
/* That write has ended. */
void chunk_admission_note_written(struct slot *s);

#endif
