/* Walks a volume as root while other pods may change it.  So each file is opened once, without following a link, and is then used
 * only through its descriptor. */
#include "cli/csi/fs_group.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define DEPTH_MAX      256u
#define FILE_BITS      (S_IRUSR | S_IWUSR | S_IRGRP | S_IWGRP)
#define DIRECTORY_BITS (S_IRWXU | S_IRWXG | S_ISGID)

static int change_tree(int dir_fd, const char *name, gid_t group, unsigned depth);

static int change_entries(DIR *dir, gid_t group, unsigned depth)
{
    int error = 0;

    while (error == 0) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (entry == NULL)
            return errno;
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            error = change_tree(dirfd(dir), entry->d_name, group, depth + 1);
    }
    return error;
}

static int change_children(const char *path, gid_t group, unsigned depth)
{
    if (depth == DEPTH_MAX)
        return ENAMETOOLONG;
    DIR *dir = opendir(path);
    if (dir == NULL)
        return errno;
    int error = change_entries(dir, group, depth);
    closedir(dir);
    return error;
}

/* A directory comes after its children, so that the root shows whether the walk was completed. */
static int change_inode(int fd, gid_t group, unsigned depth)
{
    char path[sizeof "/proc/self/fd/-2147483648"];
    struct stat st;
    mode_t bits = FILE_BITS;

    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    if (fstat(fd, &st) != 0)
        return errno;
    if (S_ISLNK(st.st_mode))
        return 0;
    if (S_ISDIR(st.st_mode)) {
        int error = change_children(path, group, depth);

        if (error != 0)
            return error;
        bits = DIRECTORY_BITS;
    }
    if ((st.st_mode & bits) != bits && chmod(path, (st.st_mode & ALLPERMS) | bits) != 0)
        return errno;
    if (st.st_gid != group && chown(path, (uid_t)-1, group) != 0)
        return errno;
    return 0;
}

static int change_tree(int dir_fd, const char *name, gid_t group, unsigned depth)
{
    int fd = openat(dir_fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    int error = errno;

    if (fd != -1) {
        error = change_inode(fd, group, depth);
        close(fd);
    }
    bool is_gone = error == ENOENT || error == ESTALE;
    bool is_forbidden = error == EPERM || error == EACCES;
    return is_gone || is_forbidden ? 0 : error;
}

int fs_group_apply(const char *path, gid_t group)
{
    struct statvfs fs;
    struct stat root;

    if (statvfs(path, &fs) != 0 || stat(path, &root) != 0)
        return errno;
    if ((fs.f_flag & ST_RDONLY) != 0 || (root.st_gid == group && (root.st_mode & DIRECTORY_BITS) == DIRECTORY_BITS))
        return 0;
    return change_tree(AT_FDCWD, path, group, 0);
}
