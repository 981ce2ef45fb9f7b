/* Walks a volume as root while other pods may change it.  So each file is opened once, without following a link, and is then used
 * only through its descriptor.  One directory is open at a time, so the depth has no limit. */
#include "cli/csi/fs_group.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "gateway/fs/fuse/flags.h"
#include "needle/array.h"

#define FILE_BITS      (S_IRUSR | S_IWUSR | S_IRGRP | S_IWGRP)
#define DIRECTORY_BITS (S_IRWXU | S_IRWXG | S_ISGID)

/* A directory that is still to be entered, or one that the walk is in. */
struct directory {
    char *name;   /* NULL once it is entered */
    ino_t parent; /* from then on */
};

struct walk {
    gid_t group;
    dev_t device;
    ino_t root;
    int fd;                  /* of the present directory, with O_PATH */
    struct directory *stack; /* each entered directory is followed by those in it; the root is left out */
    size_t count, cap;
};

/* The name under which an O_PATH descriptor can be used. */
struct descriptor_path {
    char text[sizeof "/proc/self/fd/-2147483648"];
};

static struct descriptor_path path_of(int fd)
{
    struct descriptor_path path;

    snprintf(path.text, sizeof path.text, "/proc/self/fd/%d", fd);
    return path;
}

/* What is gone, and what the key may not change, is skipped. */
static int unless_skipped(int error)
{
    bool is_gone = error == ENOENT || error == ESTALE;
    bool is_forbidden = error == EPERM || error == EACCES;

    return is_gone || is_forbidden ? 0 : error;
}

/* ---- one inode ---- */

/* chown() clears the set-ID bits of a file, so the mode comes second. */
static int change_inode(const struct walk *w, int fd, const struct stat *st)
{
    const struct descriptor_path path = path_of(fd);
    mode_t bits = S_ISDIR(st->st_mode) ? DIRECTORY_BITS : FILE_BITS;
    bool sets_mode = (st->st_mode & bits) != bits;
    int error = 0;

    if (st->st_gid != w->group) {
        if (chown(path.text, (uid_t)-1, w->group) != 0)
            error = unless_skipped(errno);
        sets_mode |= (st->st_mode & (S_ISUID | S_ISGID)) != 0;
    }
    if (error == 0 && sets_mode && chmod(path.text, (st->st_mode & ALLPERMS) | bits) != 0)
        error = unless_skipped(errno);
    return error;
}

static int open_entry(const struct walk *w, const char *name, int *fd, struct stat *st)
{
    *fd = openat(w->fd, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (*fd == -1)
        return errno;
    if (fstat(*fd, st) == 0)
        return 0;
    int error = errno;
    close(*fd);
    return error;
}

/* ---- directories ---- */

static int push(struct walk *w, const char *name)
{
    if (!ARRAY_RESERVE(w->stack, w->cap, w->count + 1))
        return ENOMEM;
    char *copy = strdup(name);
    if (copy == NULL)
        return ENOMEM;
    w->stack[w->count++] = (struct directory){.name = copy};
    return 0;
}

static int visit_entry(struct walk *w, const char *name)
{
    struct stat st = {0};
    int fd;
    int error = open_entry(w, name, &fd, &st);

    if (error != 0)
        return unless_skipped(error);
    if (S_ISDIR(st.st_mode))
        error = push(w, name);
    else if (!S_ISLNK(st.st_mode) && st.st_dev == w->device)
        error = change_inode(w, fd, &st);
    close(fd);
    return error;
}

/* Changes the files in the present directory, and pushes its directories. */
static int visit_entries(struct walk *w)
{
    DIR *dir = opendir(path_of(w->fd).text);
    int error = 0;

    if (dir == NULL)
        return unless_skipped(errno);
    while (error == 0) {
        errno = 0;
        const struct dirent *entry = readdir(dir);
        if (entry == NULL) {
            error = unless_skipped(errno);
            break;
        }
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0)
            error = visit_entry(w, entry->d_name);
    }
    closedir(dir);
    return error;
}

/* Subvolumes lie directly below the root.  In doubt, a directory is taken for one. */
static bool belongs_to_volume(const struct walk *w, int fd, const struct stat *st, ino_t parent)
{
    if (!S_ISDIR(st->st_mode) || st->st_dev != w->device)
        return false;
    if (parent != w->root)
        return true;
    if (getxattr(path_of(fd).text, MOUNT_SUBVOLUME_XATTR, NULL, 0) != -1)
        return false;
    return errno == ENODATA || errno == EOPNOTSUPP;
}

/* Otherwise there would be no way back. */
static bool is_searchable(int fd)
{
    struct stat st;

    return fstatat(fd, "..", &st, 0) == 0 || unless_skipped(errno) != 0;
}

/* Enters the directory at the top of the stack, or drops it. */
static int descend(struct walk *w, const struct stat *present)
{
    struct directory *top = &w->stack[w->count - 1];
    struct stat st = {0};
    int fd;
    int error = open_entry(w, top->name, &fd, &st);

    free(top->name);
    *top = (struct directory){.parent = present->st_ino};
    if (error != 0) {
        w->count--;
        return unless_skipped(error);
    }
    if (!belongs_to_volume(w, fd, &st, present->st_ino) || !is_searchable(fd)) {
        w->count--;
        close(fd);
        return 0;
    }
    close(w->fd);
    w->fd = fd;
    return visit_entries(w);
}

/* Changes the present directory, and returns to its parent.  EAGAIN: it has another one by now. */
static int ascend(struct walk *w, const struct stat *present)
{
    struct stat st = {0};
    int fd;
    int error = change_inode(w, w->fd, present);

    if (error == 0)
        error = open_entry(w, "..", &fd, &st);
    if (error != 0)
        return error;
    close(w->fd);
    w->fd = fd;
    w->count--;
    return st.st_dev == w->device && st.st_ino == w->stack[w->count].parent ? 0 : EAGAIN;
}

/* A directory comes after its children, so that the root shows whether the walk was completed. */
static int change_tree(struct walk *w)
{
    int error = visit_entries(w);

    while (error == 0) {
        struct stat present;

        if (fstat(w->fd, &present) != 0)
            return errno;
        if (w->count == 0)
            return change_inode(w, w->fd, &present);
        if (w->stack[w->count - 1].name != NULL)
            error = descend(w, &present);
        else
            error = ascend(w, &present);
    }
    return error;
}

int fs_group_apply(const char *path, gid_t group)
{
    struct statvfs fs;
    struct stat root;

    if (statvfs(path, &fs) != 0 || stat(path, &root) != 0)
        return errno;
    if ((fs.f_flag & ST_RDONLY) != 0 || (root.st_gid == group && (root.st_mode & DIRECTORY_BITS) == DIRECTORY_BITS))
        return 0;
    struct walk w = {.group = group, .device = root.st_dev, .root = root.st_ino, .fd = open(path, O_PATH | O_CLOEXEC)};

    if (w.fd == -1)
        return errno;
    int error = change_tree(&w);
    for (size_t i = 0; i < w.count; i++)
        free(w.stack[i].name);
    free(w.stack);
    close(w.fd);
    return error;
}
