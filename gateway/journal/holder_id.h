/* The id under which a process holds journals.  The masters let a holder take a journal over from itself without waiting for the
 * lease, so two live processes must never have the same id.  Any thread. */
#ifndef DFS_GATEWAY_JOURNAL_HOLDER_ID_H
#define DFS_GATEWAY_JOURNAL_HOLDER_ID_H

#include <stdint.h>

/* Creates and locks the file, and keeps a random id in it.  The next process that locks the same file under the same running kernel
 * gets the same id, and the lock proves that this one has ended.  The caller keeps *fd open while it holds any journal, and then
 * passes it to disk_close().  Blocks.  DFS_EBUSY: another process has the lock; the errors of disk_lock(). */
int holder_id_lock(const char *path, int *fd, uint64_t *id);
/* Identifies the open file and the running kernel.  0 if that fails.  Blocks. */
uint64_t holder_id_fingerprint(int fd);
/* An id for a process that has no lock file.  Its successor must wait for the lease. */
uint64_t holder_id_random(void);

#endif
