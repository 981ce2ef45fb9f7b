/* Every file call on a server's data, be it volumes or a master's state, behind one table of operations: the seam where tests let
 * the n-th call fail, a write tear, a call take half a second, or un-synced bytes be lost.
 *
 * The functions below finish what they begin (no short reads or writes but at the end of a file, EINTR retried) and return 0 or a
 * DFS_E* code; errno then still holds the cause, for the caller's one log line.  No fsync is ever retried.  Any thread, except
 * where a loop thread is excluded: only disk_read_cached(), disk_resident() and sendfile on an open file never wait for the
 * device.  disk_ring.h lets a loop learn when the page cache has what disk_read_cached() has missed. */
#ifndef DFS_NET_SYS_DISK_H
#define DFS_NET_SYS_DISK_H

#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/types.h>
#include <sys/uio.h>

/* The system calls themselves: same arguments, same results, -1 and errno. */
struct disk_ops {
    int (*open)(const char *path, int flags, mode_t mode);
    int (*close)(int fd);
    ssize_t (*preadv2)(int fd, const struct iovec *iov, int count, off_t pos, int flags);
    ssize_t (*pwritev)(int fd, const struct iovec *iov, int count, off_t pos);
    int (*fdatasync)(int fd);
    int (*fsync)(int fd);
    int (*sync_file_range)(int fd, off_t pos, off_t bytes, unsigned flags);
    int (*fallocate)(int fd, int mode, off_t pos, off_t bytes);
    int (*ftruncate)(int fd, off_t bytes);
    int (*fadvise)(int fd, off_t pos, off_t bytes, int advice); /* returns an errno value, as posix_fadvise does */
    int (*fstat)(int fd, struct stat *out);
    int (*stat)(const char *path, struct stat *out);
    /* stat() of path, or fstat() of fd if path is NULL, that fills in only st_dev, st_ino, st_mode and st_size. */
    int (*stat_brief)(int fd, const char *path, struct stat *out);
    int (*statvfs)(const char *path, struct statvfs *out);
    int (*rename)(const char *from, const char *to);
    int (*link)(const char *from, const char *to);
    int (*unlink)(const char *path);
    int (*mkdir)(const char *path, mode_t mode);
    int (*rmdir)(const char *path);
    int (*mincore)(void *addr, size_t bytes, unsigned char *vec);
    void *(*map)(int fd, off_t pos, size_t bytes); /* shared, read only, MAP_FAILED */
    int (*unmap)(void *addr, size_t bytes);
    int (*flock)(int fd, int operation);
    /* Names in a folder but "." and "..", each closed by a zero, in one malloc'd block of *bytes bytes. */
    int (*list)(const char *folder, char **names, size_t *bytes);
};

/* Replace the table (tests; before any thread makes file calls); NULL puts the system calls back.  The table must outlive
 * its use. */
void disk_set_ops(const struct disk_ops *ops);
const struct disk_ops *disk_system_ops(void);

/* When a write finds a device (st_dev) full, fn is called on its thread; true = it has made some room, and the write goes on. */
void disk_on_full(bool (*fn)(dev_t dev));

#define DISK_FILE_MODE 0640
#define DISK_FOLDER_MODE 0750

/* O_CLOEXEC added; new files get DISK_FILE_MODE.  Reading leaves the access time as it is, where we may ask for that: nobody looks
 * at it, and changing it makes a read on a loop write to the file system's journal, which may have to wait. */
int disk_open(const char *path, int flags, int *fd);
/* A new file in that directory for reading and writing, which has no name and goes when it is closed. */
int disk_open_unnamed(const char *dir, int *fd);
void disk_close(int *fd); /* -1 is fine; becomes -1 */

/* Whole range or DFS_ESHORT at the end of the file (*got tells; may be NULL). */
int disk_read(int fd, void *buf, size_t n, uint64_t pos, size_t *got);
/* Past the page cache, from a file opened with O_DIRECT: what the disk has.  buf, n and pos are multiples of 4096; *got is less
 * than n at the end of the file.  DFS_EINVAL where the file system cannot. */
int disk_read_direct(int fd, void *buf, size_t n, uint64_t pos, size_t *got);
/* From the page cache only: DFS_EAGAIN when any byte of it is not there, with errno EAGAIN; another errno: the file system cannot
 * tell.  Never waits, but the kernel may begin to read what is missing. */
int disk_read_cached(int fd, void *buf, size_t n, uint64_t pos);
[[nodiscard]] int disk_write(int fd, const void *buf, size_t n, uint64_t pos);
/* The same for a range that has never been written. Long runs of zeros are skipped, except at the end, and so take no space. */
[[nodiscard]] int disk_write_sparse(int fd, const void *buf, size_t n, uint64_t pos);
[[nodiscard]] int disk_write_zeros(int fd, uint64_t pos, uint64_t n);
/* Consumes iov (it is changed).  Any count; split by IOV_MAX inside. */
[[nodiscard]] int disk_writev(int fd, struct iovec *iov, size_t count, uint64_t pos);

/* What place and length of a direct write to that file are multiples of, so that it shares neither a block nor a page with other
 * writes.  DFS_EUNSUPPORTED: the file system would use the cache anyway, or its blocks are odd or too large. */
#define DISK_DIRECT_BLOCK_MAX (128u << 10)
int disk_direct_block(int fd, uint32_t *bytes);

/* One call each, never repeated: an error means that written bytes may be lost, whatever a second call would say. */
[[nodiscard]] int disk_datasync(int fd);
[[nodiscard]] int disk_sync(int fd);
/* Starts writing a range back / waits for it; an error is a failed flush and must be treated as one. */
[[nodiscard]] int disk_writeback_start(int fd, uint64_t pos, uint64_t n);
[[nodiscard]] int disk_writeback_wait(int fd, uint64_t pos, uint64_t n);
void disk_drop_cache(int fd, uint64_t pos, uint64_t n);
/* Starts to load exactly that range into the page cache.  May wait for the device. */
void disk_prefetch(int fd, uint64_t pos, uint64_t n);
/* From now on, reads through this descriptor fetch only the pages that they ask for. Never waits for the device. */
void disk_disable_read_ahead(int fd);

/* fallocate(KEEP_SIZE).  DFS_EUNSUPPORTED where the file system cannot. */
int disk_preallocate(int fd, uint64_t pos, uint64_t n);
/* The same, and the file is at least pos + n long afterwards.  No byte of it changes. */
[[nodiscard]] int disk_extend(int fd, uint64_t pos, uint64_t n);
/* Frees the blocks of a range, which then reads as zeros; the length stays. DFS_EUNSUPPORTED where the file system cannot. */
[[nodiscard]] int disk_punch_hole(int fd, uint64_t pos, uint64_t n);
/* A hole returns only the aligned units of this size that it covers.  0: the file system may return nothing at all. */
uint64_t disk_hole_unit_bytes(int fd);
/* Whether the range is known to have no blocks. This is only a hint, so it bypasses the table. It moves the file offset. */
bool disk_is_hole(int fd, uint64_t pos, uint64_t n);
[[nodiscard]] int disk_truncate(int fd, uint64_t n);
int disk_size(int fd, uint64_t *n);
int disk_stat(const char *path, struct stat *out); /* DFS_ENOTFOUND */
int disk_fstat(int fd, struct stat *out);
/* The same two, but only st_dev, st_ino, st_mode and st_size are valid.  Use these between writes: since Linux 6.13, a query of a
 * file's times makes the next write update its inode, which the next flush may then have to write too. */
int disk_stat_brief(const char *path, struct stat *out);
int disk_fstat_brief(int fd, struct stat *out);
/* Whether anybody may write to it.  The kernel lets root write whatever the mode says, but a file that an operator has made
 * read-only is to stay as it is. */
static inline bool disk_mode_writable(const struct stat *st)
{
    return (st->st_mode & (S_IWUSR | S_IWGRP | S_IWOTH)) != 0;
}

struct disk_space {
    uint64_t total_bytes, free_bytes; /* free to us (f_bavail) */
};
int disk_space(const char *folder, struct disk_space *out);

/* Last after a power cut only once the folder has been synced. */
[[nodiscard]] int disk_rename(const char *from, const char *to);
[[nodiscard]] int disk_link(const char *from, const char *to);
int disk_unlink(const char *path); /* a missing file is 0 */
int disk_mkdir(const char *path);  /* an existing folder is 0 */
int disk_rmdir(const char *path);
/* fsync of the folder itself, after creating, renaming or removing in it. */
[[nodiscard]] int disk_sync_folder(const char *path);
/* Writes a small file so that after a crash it is the old or the new one, whole: tmp, fsync, rename, fsync of the folder. */
[[nodiscard]] int disk_replace_file(const char *path, const void *buf, size_t n);
/* The same for a secret: only the owner may read the file. */
[[nodiscard]] int disk_replace_private_file(const char *path, const void *buf, size_t n);
/* Reads a small file whole into malloc'd memory with a closing zero; DFS_ETOOBIG over `max`, DFS_EINVAL for what is no file. */
int disk_read_file(const char *path, size_t max, char **buf, size_t *n);
/* Creates the file if need be and locks it against other processes until *fd is closed; DFS_EBUSY when another holds it. */
int disk_lock(const char *path, int *fd);
/* The same where no file can be made: DFS_ENOTFOUND when there is none. */
int disk_lock_existing(const char *path, int *fd);
/* Calls fn for every name in the folder but "." and "..", in alphabetical order; its non-zero return ends the walk and is
 * returned.  The names are read before the first call: fn may create and remove files. */
int disk_list(const char *folder, int (*fn)(const char *name, void *arg), void *arg);

/* A shared, read-only mapping, or NULL.  Read through it only under bus_guard_call(). */
void *disk_map(int fd, uint64_t pos, size_t n);
void disk_unmap(void *p, size_t n);
int disk_mincore(void *p, size_t n, unsigned char *vec);

/* How many calls of this process have failed with EIO.  Any thread. */
uint64_t disk_io_errors(void);
/* Adds one that was made outside this module, such as sendfile().  Any thread. */
void disk_count_io_error(void);

/* Pages of a file that are in memory, without touching them: a mapping that is never dereferenced.  fd is borrowed until
 * disk_residency_free(). */
struct disk_residency;
int disk_residency_new(int fd, struct disk_residency **out);
/* Whether [pos, pos+n) is wholly in the page cache; false when it cannot be told (r is NULL, too).  Never waits for the device. */
bool disk_resident(struct disk_residency *r, uint64_t pos, uint64_t n);
/* The same at half the cost, but only as a hint: to a process that neither owns the file nor may write to it, the kernel reports
 * every page as resident. */
bool disk_said_resident(struct disk_residency *r, uint64_t pos, uint64_t n);
void disk_residency_free(struct disk_residency *r);

#endif
