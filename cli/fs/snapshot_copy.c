/* Walks a tree a page at a time, and reaches each directory of the copy only by its descriptor.  In a directory that existed, a
 * file gets its name only when it is whole.  A new directory or file is private until it is complete.  It also has the sticky bit
 * meanwhile, which has no other use in such a mode, and tells a later run to finish it. */
#include "cli/fs/snapshot_copy.h"

#include <fcntl.h>
#include <search.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "cli/files/kept_file.h"
#include "gateway/fs/store/rows.h"
#include "needle/crc.h"
#include "needle/order.h"

#define TOOL                 "get"
#define BLOCK_BYTES          4096u /* the smallest hole */
#define UNFINISHED_FILE      (S_ISVTX | 0600)
#define UNFINISHED_DIRECTORY (S_ISVTX | 0700)

struct item {
    int dir_fd;
    bool is_in_new_directory;
    const char *name;
    const Fs__Inode *inode;
    bool has_head;
    struct bytes head; /* the first bytes of a file */
};

/* The first copy of a file that has several names. */
struct linked_file {
    uint64_t id; /* first: the key */
    dev_t device;
    ino_t number;
    char path[]; /* from the top */
};

struct shown_path {
    char text[512];
};

/* The path of the present entry from the top, which is empty for the top itself. */
static const char *relative_path(const struct snapshot_copy *c)
{
    const char *rest = c->access.path + c->top_length;

    return rest + (rest[0] == '/');
}

/* The present entry below `top`, for a message. */
static struct shown_path show(const struct snapshot_copy *c, const char *top)
{
    struct shown_path out;

    snprintf(out.text, sizeof out.text, "%.200s%s%.300s", top, relative_path(c)[0] != '\0' ? "/" : "", relative_path(c));
    return out;
}

static int fail_to_read(const struct snapshot_copy *c, const char *why)
{
    return tool_complain(TOOL, "cannot copy '%s': %s", show(c, c->text).text, why);
}

static int fail_to_write(struct snapshot_copy *c)
{
    int error = errno;

    c->is_stopped |= error == ENOSPC || error == EDQUOT || error == EROFS;
    return tool_complain(TOOL, "cannot write '%s': %s", show(c, c->destination).text, strerror(error));
}

/* Reads a directory after that name, or a file from that offset.  All reads are from the snapshot of the first. */
static int fetch(struct snapshot_copy *c, const char *after, uint64_t offset, struct arena *arena, Fs__Result **out)
{
    Fs__Browse *browse = FS_MESSAGE(Browse, browse, .path = fs_binary(bytes_str(c->access.path)), .wants_layout = true,
                                    .after = fs_binary(bytes_str(after)), .offset = offset);
    const Fs__UserRequest *request =
        FS_MESSAGE(UserRequest, user_request, .browse = browse, .snapshot = c->access.snapshot, .snapshot_tag = c->tag);
    int rc = user_access_call(&c->access, request, arena, out);

    c->is_stopped |= rc != 0 && rc != EACCES && rc != EIO && rc != ENOENT && rc != ENOTDIR;
    if (rc != 0)
        return fail_to_read(c, c->access.error);
    if ((*out)->n_inodes != 1 || (*out)->n_snapshots != 1)
        return fail_to_read(c, "cannot decode the response");
    if (c->tag != 0 && (*out)->snapshots[0]->tag != c->tag)
        return fail_to_read(c, "another snapshot has taken the name meanwhile");
    c->tag = (*out)->snapshots[0]->tag;
    return 0;
}

/* ---- contents and attributes ---- */

/* The length of the first blocks of a part that are all zeros, or that all are not. */
static size_t run_bytes(struct bytes part, uint64_t offset, bool of_zeros)
{
    size_t at = 0;

    for (size_t n; at < part.n; at += n) {
        n = min_u64(part.n - at, BLOCK_BYTES - (offset + at) % BLOCK_BYTES);
        if ((part.p[at] == '\0' && memcmp(part.p + at, part.p + at + 1, n - 1) == 0) != of_zeros)
            break;
    }
    return at;
}

/* A part without a pointer stands for zeros. */
static bool write_part(struct snapshot_copy *c, int fd, struct bytes part, bool may_have_holes)
{
    static char zeros[1u << 16];
    uint64_t end = c->written_bytes + part.n;

    for (ssize_t n; part.n != 0; part = bytes_of(part.p != NULL ? part.p + n : NULL, part.n - (size_t)n)) {
        struct bytes next = part.p != NULL ? part : bytes_of(zeros, min_u64(part.n, sizeof zeros));
        size_t hole_bytes = !may_have_holes ? 0 : part.p != NULL ? run_bytes(part, end - part.n, true) : part.n;

        if (hole_bytes != 0)
            n = lseek(fd, (off_t)hole_bytes, SEEK_CUR) != -1 ? (ssize_t)hole_bytes : -1;
        else
            n = write(fd, next.p, may_have_holes ? run_bytes(next, end - part.n, false) : next.n);
        if (n == -1)
            return false;
        c->has_written = true;
    }
    c->written_bytes = end;
    return true;
}

static int write_content(struct snapshot_copy *c, const struct item *e, int fd, bool may_have_holes)
{
    c->written_bytes = 0;
    int status = write_part(c, fd, e->head, may_have_holes) ? 0 : fail_to_write(c);

    for (bool is_permitted = e->has_head; status == 0 && (!is_permitted || c->written_bytes < e->inode->size);
         is_permitted = true) {
        struct arena arena = {0};
        Fs__Result *part;

        status = fetch(c, "", c->written_bytes, &arena, &part);
        if (status == 0 && part->value.len == 0 && e->inode->size != 0)
            status = fail_to_read(c, "cannot decode the response");
        if (status == 0 && !write_part(c, fd, fs_bytes(part->value), may_have_holes))
            status = fail_to_write(c);
        const Fs__Layout *hole = status == 0 ? part->layout : NULL;

        if (hole != NULL && hole->start == c->written_bytes && hole->start < hole->end && hole->end <= e->inode->size &&
            !write_part(c, fd, bytes_of(NULL, hole->end - hole->start), may_have_holes))
            status = fail_to_write(c);
        arena_release(&arena);
    }
    off_t size = (off_t)c->written_bytes;
    return status == 0 && may_have_holes && lseek(fd, 0, SEEK_END) != size && ftruncate(fd, size) != 0 ? fail_to_write(c) : status;
}

#define TIMES_OF(inode) ((const struct timespec[]){{(inode)->atime_s, (inode)->atime_ns}, {(inode)->mtime_s, (inode)->mtime_ns}})

/* As with cp, the umask applies to a single file, and as with cp -a, a tree keeps its owners if the caller may give them.  Another
 * group, or one whose bits were the mask of an ACL, gets no more than everybody.  Some file systems reject these calls, which does
 * not fail the copy. */
static void set_permissions(const struct snapshot_copy *c, int fd, const Fs__Inode *inode)
{
    bool keeps_owner = c->is_tree && fchown(fd, inode->uid, inode->gid) == 0;
    mode_t mode = inode->mode & ALLPERMS, mask = umask(0);

    umask(mask);
    if (!c->is_tree)
        mode &= ~mask;
    else if (inode->has_access_acl || (!keeps_owner && fchown(fd, (uid_t)-1, inode->gid) != 0))
        mode &= ~(mode_t)S_IRWXG | (mode & S_IRWXO) << 3;
    if (!keeps_owner && !S_ISDIR(inode->mode))
        mode &= ACCESSPERMS;
    (void)fchmod(fd, mode);
}

/* ---- all but directories ---- */

static int create_file(struct snapshot_copy *c, const struct item *e, const char *name)
{
    bool is_regular = S_ISREG(e->inode->mode);

    if (!is_regular && mkfifoat(e->dir_fd, name, UNFINISHED_FILE) != 0)
        return fail_to_write(c);
    int fd = openat(e->dir_fd, name, (is_regular ? O_WRONLY | O_CREAT | O_EXCL : O_RDONLY | O_NONBLOCK) | O_NOFOLLOW | O_CLOEXEC,
                    UNFINISHED_FILE);

    if (fd == -1)
        return fail_to_write(c);
    int status = is_regular ? write_content(c, e, fd, true) : 0;

    (void)futimens(fd, TIMES_OF(e->inode));
    if (status == 0)
        set_permissions(c, fd, e->inode);
    if (status == 0 && is_regular && !e->is_in_new_directory && fsync(fd) != 0) /* it may replace a file */
        status = fail_to_write(c);
    if (close(fd) != 0 && status == 0)
        status = fail_to_write(c);
    if (status != 0)
        (void)unlinkat(e->dir_fd, name, 0);
    return status;
}

static int create_symbolic_link(struct snapshot_copy *c, const struct item *e, const char *name)
{
    char target[FS_TARGET_MAX + 1];

    snprintf(target, sizeof target, "%.*s", (int)e->inode->target.len, (const char *)e->inode->target.data);
    if (symlinkat(target, e->dir_fd, name) != 0)
        return fail_to_write(c);
    (void)utimensat(e->dir_fd, name, TIMES_OF(e->inode), AT_SYMLINK_NOFOLLOW);
    if (c->is_tree && fchownat(e->dir_fd, name, e->inode->uid, e->inode->gid, AT_SYMLINK_NOFOLLOW) != 0 && errno == EDQUOT)
        return fail_to_write(c);
    return 0;
}

/* Returns false if the file must be copied instead.  Somebody may have replaced a directory in the path of the first copy. */
static bool link_to_first_copy(const struct snapshot_copy *c, const struct item *e, const char *name)
{
    struct linked_file *const *found = tfind(&e->inode->id, &c->linked, order_by_u64);
    struct stat st;

    if (found == NULL || linkat(c->top_fd, (*found)->path, e->dir_fd, name, 0) != 0)
        return false;
    if (fstatat(e->dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && st.st_dev == (*found)->device && st.st_ino == (*found)->number)
        return true;
    (void)unlinkat(e->dir_fd, name, 0);
    return false;
}

static int note_first_copy(struct snapshot_copy *c, const struct item *e)
{
    size_t path_bytes = strlen(relative_path(c)) + 1;
    struct stat st;

    if (fstatat(e->dir_fd, e->name, &st, AT_SYMLINK_NOFOLLOW) != 0)
        return fail_to_write(c);
    struct linked_file *file = malloc(sizeof *file + path_bytes);

    if (file == NULL)
        return fail_to_write(c);
    *file = (struct linked_file){.id = e->inode->id, .device = st.st_dev, .number = st.st_ino};
    memcpy(file->path, relative_path(c), path_bytes);
    struct linked_file **found = tsearch(file, &c->linked, order_by_u64);

    if (found == NULL || *found != file)
        free(file);
    return found != NULL ? 0 : fail_to_read(c, strerror(ENOMEM));
}

/* Moves two files of equal size past the hole that both have at their position. */
static bool skip_common_hole(const int fds[2])
{
    off_t at = lseek(fds[0], 0, SEEK_CUR), next = lseek(fds[0], 0, SEEK_END);

    for (int i = 0; i < 2; i++) {
        off_t data = lseek(fds[i], at, SEEK_DATA);

        if (data != -1 || errno != ENXIO)
            next = data == -1 ? at : data < next ? data : next;
    }
    return lseek(fds[0], next, SEEK_SET) != -1 && lseek(fds[1], next, SEEK_SET) != -1;
}

static bool have_same_bytes(int dir_fd, const char *const names[2], bool are_links)
{
    static char parts[2][1u << 16];
    ssize_t n[2];
    int fds[2];
    bool is_same;

    for (int i = 0; i < 2; i++)
        fds[i] = are_links ? -1 : openat(dir_fd, names[i], O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC);
    do {
        for (int i = 0; i < 2; i++)
            n[i] = are_links ? readlinkat(dir_fd, names[i], parts[i], sizeof parts[i]) : read(fds[i], parts[i], sizeof parts[i]);
        is_same = n[0] != -1 && n[0] == n[1] && memcmp(parts[0], parts[1], (size_t)n[0]) == 0;
    } while (is_same && !are_links && n[0] != 0 && (is_same = skip_common_hole(fds)));
    for (int i = 0; i < 2; i++)
        if (fds[i] != -1)
            close(fds[i]);
    return is_same;
}

static bool is_unchanged(const struct item *e, const char *part)
{
    struct stat old, copy;

    if (fstatat(e->dir_fd, e->name, &old, AT_SYMLINK_NOFOLLOW) != 0 || fstatat(e->dir_fd, part, &copy, AT_SYMLINK_NOFOLLOW) != 0)
        return false;
    if ((old.st_mode != copy.st_mode && old.st_mode != e->inode->mode) || old.st_size != copy.st_size ||
        old.st_mtim.tv_sec != copy.st_mtim.tv_sec || old.st_mtim.tv_nsec != copy.st_mtim.tv_nsec)
        return false;
    return old.st_size == 0 || have_same_bytes(e->dir_fd, (const char *[]){e->name, part}, S_ISLNK(old.st_mode));
}

/* Returns 0, or -1 with errno. */
static int keep_present_file(const struct snapshot_copy *c, const struct item *e)
{
    return kept_file_rename(TOOL, e->dir_fd, e->name, show(c, c->destination).text);
}

/* A file that has not changed stays, with its owner, ACL and other names.  The temporary name is the same in each run, which
 * thereby removes what an interrupted one has left.  A symbolic link always needs it, because it has no mode for a mark. */
static int copy_file(struct snapshot_copy *c, const struct item *e)
{
    char part[32];
    const char *name = e->is_in_new_directory && !S_ISLNK(e->inode->mode) ? e->name : part;
    struct stat st;
    bool exists = !e->is_in_new_directory && fstatat(e->dir_fd, e->name, &st, AT_SYMLINK_NOFOLLOW) == 0;
    int status = 0;

    if (exists && S_ISDIR(st.st_mode)) {
        errno = EISDIR;
        return fail_to_write(c);
    }
    if (exists && (st.st_mode & ALLPERMS) == UNFINISHED_FILE && st.st_uid == geteuid() && st.st_mode != e->inode->mode)
        (void)unlinkat(e->dir_fd, e->name, 0);
    snprintf(part, sizeof part, ".dfs-download-%08x%08x", crc32c(0, e->name, strlen(e->name)), geteuid());
    if (!e->is_in_new_directory)
        (void)unlinkat(e->dir_fd, part, 0);
    if (!link_to_first_copy(c, e, name))
        status = S_ISLNK(e->inode->mode) ? create_symbolic_link(c, e, name) : create_file(c, e, name);
    if (status == 0 && name == part && !is_unchanged(e, part) &&
        ((!c->overwrites && keep_present_file(c, e) != 0) || renameat(e->dir_fd, part, e->dir_fd, e->name) != 0))
        status = fail_to_write(c);
    if (name == part)
        (void)unlinkat(e->dir_fd, part, 0);
    return status == 0 && e->inode->links > 1 ? note_first_copy(c, e) : status;
}

/* ---- directories ---- */

static int copy_entry(struct snapshot_copy *c, const struct item *e);

/* Adds the entry's name to the path while it is copied. */
static int copy_child(struct snapshot_copy *c, struct item *e, struct bytes name)
{
    char *path = c->access.path;
    size_t length = strlen(path), start = length + (length != 0);

    if (start + name.n >= sizeof c->access.path)
        return fail_to_read(c, "the path of an entry is too long");
    snprintf(path + length, sizeof c->access.path - length, "%s%.*s", length != 0 ? "/" : "", (int)name.n, name.p);
    e->name = path + start;
    int status = copy_entry(c, e);

    path[length] = '\0';
    return status;
}

static int copy_page(struct snapshot_copy *c, int fd, bool is_new, const Fs__Result *page)
{
    size_t offset = 0;
    int status = 0;

    for (size_t i = 0; i < page->n_entries && !c->is_stopped; i++) {
        const Fs__DirectoryEntry *child = page->entries[i];
        struct item e = {.dir_fd = fd, .is_in_new_directory = is_new, .inode = child->inode, .has_head = child->has_content};

        if (e.inode == NULL || fs_check_name(fs_bytes(child->name)) != 0 ||
            (child->has_content && e.inode->size > page->value.len - offset))
            return fail_to_read(c, "cannot decode the response");
        if (child->has_content && e.inode->size != 0)
            e.head = bytes_of(page->value.data + offset, e.inode->size);
        offset += e.head.n;
        status |= copy_child(c, &e, fs_bytes(child->name));
    }
    return status;
}

/* Returns a descriptor, or -1 with errno. */
static int open_directory(const struct snapshot_copy *c, const struct item *e, bool *is_new)
{
    struct stat st;

    if (!e->is_in_new_directory && fstatat(e->dir_fd, e->name, &st, AT_SYMLINK_NOFOLLOW) == 0 && !S_ISDIR(st.st_mode) &&
        (c->overwrites ? unlinkat(e->dir_fd, e->name, 0) : keep_present_file(c, e)) != 0)
        return -1;
    *is_new = mkdirat(e->dir_fd, e->name, UNFINISHED_DIRECTORY) == 0;
    return *is_new || errno == EEXIST ? openat(e->dir_fd, e->name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
}

/* Returns whether an earlier run of the caller has left the directory unfinished.  The caller's copy of a read-only one becomes
 * writable, because files cannot even be compared in it otherwise.  *earlier_mode is then set to the mode that it must get back. */
static bool resume_directory(int fd, const Fs__Inode *inode, mode_t *earlier_mode)
{
    struct stat st;

    if (fstatat(fd, "", &st, AT_EMPTY_PATH) != 0 || st.st_uid != geteuid())
        return false;
    if (st.st_mode == inode->mode && !(st.st_mode & S_IWUSR) && geteuid() != 0 && fchmod(fd, st.st_mode | S_IWUSR) == 0)
        *earlier_mode = st.st_mode;
    return (st.st_mode & (S_ISVTX | ACCESSPERMS)) == UNFINISHED_DIRECTORY;
}

/* One that existed keeps its permissions, which may have been narrowed since the snapshot. */
static int copy_directory(struct snapshot_copy *c, const struct item *e)
{
    char after[FS_NAME_MAX + 1] = "";
    bool has_more = true, is_new = false, is_unfinished = false;
    mode_t earlier_mode = 0;
    int fd = -1, status = 0;

    while (has_more && !c->is_stopped) {
        struct arena arena = {0};
        Fs__Result *page;
        int failure = fetch(c, after, 0, &arena, &page);

        if (failure == 0 && fd == -1 && (fd = open_directory(c, e, &is_new)) == -1)
            failure = fail_to_write(c);
        if (failure == 0 && after[0] == '\0')
            is_unfinished = is_new || resume_directory(fd, e->inode, &earlier_mode);
        if (relative_path(c)[0] == '\0')
            c->top_fd = fd;
        status |= failure != 0 ? failure : copy_page(c, fd, is_new, page);
        has_more = failure == 0 && page->has_more && page->n_entries != 0;
        if (has_more) {
            struct bytes last = fs_bytes(page->entries[page->n_entries - 1]->name);

            snprintf(after, sizeof after, "%.*s", (int)last.n, last.p);
        }
        arena_release(&arena);
    }
    if (fd == -1)
        return status;
    (void)futimens(fd, TIMES_OF(e->inode));
    if (is_unfinished && !c->is_stopped)
        set_permissions(c, fd, e->inode);
    if (earlier_mode != 0)
        (void)fchmod(fd, earlier_mode);
    close(fd);
    return status;
}

static int copy_entry(struct snapshot_copy *c, const struct item *e)
{
    uint32_t mode = e->inode->mode;

    if (S_ISDIR(mode))
        return copy_directory(c, e);
    if (S_ISREG(mode) || S_ISLNK(mode) || S_ISFIFO(mode))
        return copy_file(c, e);
    (void)fail_to_read(c, "it is a device or a socket");
    return c->is_tree && S_ISSOCK(mode) ? 0 : 1; /* a socket is of no use without its program */
}

/* ---- the top ---- */

/* `e` has no name for a stream. */
static int copy_top(struct snapshot_copy *c, struct item *e, int stream_fd, const char *destination)
{
    struct arena arena = {0};
    Fs__Result *first;

    c->destination = destination;
    c->top_length = strlen(c->access.path);
    int status = fetch(c, "", 0, &arena, &first);

    if (status == 0) {
        e->inode = first->inodes[0];
        e->has_head = true;
        e->head = fs_bytes(first->value);
        c->is_tree = S_ISDIR(e->inode->mode);
        if (e->name != NULL)
            status = copy_entry(c, e);
        else if (S_ISREG(e->inode->mode))
            status = write_content(c, e, stream_fd, false);
        else
            status = fail_to_read(c, "it is not a regular file, so it needs a name of its own");
    }
    tdestroy(c->linked, free);
    arena_release(&arena);
    return status;
}

int snapshot_copy_to_stream(struct snapshot_copy *c, int fd, const char *destination)
{
    return copy_top(c, &(struct item){0}, fd, destination);
}

int snapshot_copy_to_name(struct snapshot_copy *c, int dir_fd, const char *name, const char *destination)
{
    return copy_top(c, &(struct item){.dir_fd = dir_fd, .name = name}, -1, destination);
}
