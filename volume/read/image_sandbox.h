/* Confines the process that decodes an image. Only that single-threaded process may call this, and it cannot be reversed. */
#ifndef DFS_VOLUME_READ_IMAGE_SANDBOX_H
#define DFS_VOLUME_READ_IMAGE_SANDBOX_H

#include <stdint.h>

/* Makes this process the first choice of the kernel's OOM killer, instead of inheriting the server's protection. */
void image_sandbox_raise_oom_score(void);

/* Limits the process: from now on it can map heap_bytes more, write a file of file_bytes, use IMAGE_SECONDS_MAX of processor time,
 * and make only the system calls that computing needs.  Returns false if the system calls cannot be restricted: the kernel or the
 * container rejects seccomp, or there is no filter for this architecture. */
bool image_sandbox_enter(uint64_t heap_bytes, uint64_t file_bytes);

#endif
