/* Lets a process use more files than it may have descriptors.
 *
 * The owner of an open file exchanges its descriptor for a handle, which disk.h accepts, but no system call does.  The
 * cache closes the least recently used files, and opens them again by name when they are needed.
 *   - A file is flushed before it is closed, since the kernel may forget the errors of a closed file.  If that fails, so does the
 *     owner's next flush.  All writes must therefore go through the handle.
 *   - A loop never opens or closes a file: its calls on a closed one fail with DFS_EAGAIN.
 *   - A thread closes only files of the device that it is about to use, so a hanging disk delays no other.
 *   - A file that this process renames, replaces or removes stays open.  If another process does that to a closed file, calls
 *     fail with DFS_EBUSY until it is back.
 * Any thread. */
#ifndef DFS_NET_SYS_FILE_CACHE_H
#define DFS_NET_SYS_FILE_CACHE_H

#include <stdint.h>
#include <sys/stat.h>

#define FILE_CACHE_FIRST_HANDLE (1 << 30)

/* Tells a handle from a descriptor, and from -1. */
static inline bool file_cache_is_handle(int fd)
{
    return fd >= FILE_CACHE_FIRST_HANDLE;
}

/* Sets how many files stay open; the devices get equal shares.  Files with a call in progress may exceed it. */
void file_cache_set_capacity(uint32_t files);
/* Replaces the descriptor *fd, which nobody else may use any more, by a handle for disk_close().  After an error the descriptor
 * stays valid: DFS_EBUSY if `path` does not name its file, DFS_ENOMEM, DFS_EIO.  It may block. */
int file_cache_add(const char *path, int *fd);
/* Whether fd is a handle whose file is closed at the moment.  Does not block. */
bool file_cache_is_closed(int fd);
/* Opens such a file, and ignores any other.  DFS_EBUSY, DFS_ENOFILES or an error of the disk.  It may block. */
int file_cache_reopen(int fd);
/* Whether rc, from a call of disk.h on an open file, means that the cache has not found the file under its name again. */
bool file_cache_lost_file(int rc);
/* Whether such a call has failed for that reason or for lack of descriptors.  It has then read and written nothing. */
bool file_cache_failed_to_reopen(int rc);
/* Whether renamed and removed files, which only their owners can close, take over half of the capacity.  Does not block. */
bool file_cache_keeps_too_many(void);

/* ---- for disk.c; errors are also left in errno ---- */

enum file_use {
    FILE_READ,
    FILE_READ_CACHED, /* does not wait for a closed file */
    FILE_WRITE,
    /* A closed file needs none of these. */
    FILE_WRITEBACK,
    FILE_FLUSH,
    FILE_ADVISE_RANDOM, /* the cache repeats it at each opening */
};

#define FILE_CACHE_NEEDLESS (-2)

/* Returns a descriptor that is valid until file_cache_release(); or -1; or FILE_CACHE_NEEDLESS if the call counts as done. */
int file_cache_acquire(int handle, enum file_use use);
/* Preserves errno. */
void file_cache_release(int handle, enum file_use use);
/* disk_fstat() by the file's name, which does not open it. */
int file_cache_stat(int handle, struct stat *out);
/* The name is about to change, so its file, if it has a handle, is not closed again.  DFS_ENOFILES.  It may block. */
int file_cache_keep_open(const char *path);
/* Ends the handle, and closes the file without a flush.  It may block. */
void file_cache_remove(int handle);

#endif
