/* The limits and times of buffered changes (Batch in net/pb/fs.proto), on which both holders and mounts rely. */
#ifndef DFS_GATEWAY_FS_BASE_BUFFERING_H
#define DFS_GATEWAY_FS_BASE_BUFFERING_H

/* A result may lower these two.  The bytes are those of the packed calls and of their needles. */
#define FS_BACKLOG_CHANGES_MAX 4096u
#define FS_BACKLOG_BYTES_MAX   (4u << 20)

#define FS_BATCH_CALLS_MAX 256u
#define FS_BATCH_BYTES_MAX (256u << 10) /* of the packed calls; any single Commit fits */

/* A mount ends a period in which it has buffered nothing for so long, so that nobody waits for it if it then dies. */
#define FS_PERIOD_IDLE_MS 2000u

/* Other clients wait for an exclusive lease until its mount has been silent for the first time, and at most for the second, which
 * counts only while the holder can commit. */
#define FS_BUFFERING_SILENCE_MS 10000u
#define FS_BUFFERING_RECALL_MS  30000u

#endif
