/* Blocking input and output on descriptors that a command has inherited, which may be pipes in non-blocking mode.  Any thread. */
#ifndef DFS_NET_SYS_STREAM_H
#define DFS_NET_SYS_STREAM_H

#include <sys/types.h>

#include "needle/bytes.h"

/* Whether a read would return at once.  Waits at most timeout_ms for that, and only until a signal is handled. */
bool stream_is_readable(int fd, int timeout_ms);
/* Waits for input, and reads at most n bytes.  Returns their number, 0 at the end, or -1 with errno. */
ssize_t stream_read(int fd, void *out, size_t n);
/* Reads a file or a pipe to its end, but at most n bytes.  Returns as stream_read(). */
ssize_t stream_read_to_end(int fd, char *out, size_t n);
/* The same for a path, where - is standard input. */
ssize_t stream_read_path(const char *path, char *out, size_t n);
/* Writes all bytes.  Returns 0, or -1 with errno. */
int stream_write(int fd, struct bytes in);
/* If the errno of a failed write says that the reader has closed the pipe, ends the process silently by SIGPIPE, as `cat` ends.
 * The kernel does not do that here, because event loops ignore the signal. */
void stream_exit_if_closed(int error);

#endif
