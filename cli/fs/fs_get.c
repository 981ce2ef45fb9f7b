/* Copies a file out of a snapshot in parts.  The copy gets its name only when it is whole, and belongs to the caller. */
#include "cli/fs/fs_get.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "cli/files/kept_file.h"
#include "cli/fs/user_access.h"
#include "net/sys/rand.h"

#define TOOL "get"

struct copy {
    const struct tool_options *o;
    const char *text;
    struct user_access access;
    int fd;
    bool may_have_holes; /* the descriptor is that of a new regular file */
    bool has_written;    /* also if only the beginning of the first part has reached the descriptor */
    mode_t mode;
    struct timespec mtime;
    uint64_t offset, tag;
};

static int fail_to_read(const struct copy *c, const char *why)
{
    return tool_complain(TOOL, "cannot copy '%.200s': %s", c->text, why);
}

static int fail_to_write(const char *path)
{
    return tool_complain(TOOL, "cannot write '%.200s': %s", path, strerror(errno));
}

static bool write_part(struct copy *c, struct bytes part)
{
    if (c->may_have_holes && part.p[0] == '\0' && memcmp(part.p, part.p + 1, part.n - 1) == 0)
        return lseek(c->fd, (off_t)part.n, SEEK_CUR) != -1;
    for (ssize_t n; part.n != 0; part = bytes_of(part.p + n, part.n - (size_t)n)) {
        if ((n = write(c->fd, part.p, part.n)) == -1)
            return false;
        c->has_written = true;
    }
    return true;
}

/* Returns the exit status, and sets *is_whole at the end of the file. */
static int copy_part(struct copy *c, struct arena *arena, const char *destination, bool *is_whole)
{
    Fs__Browse *browse =
        FS_MESSAGE(Browse, browse, .path = fs_binary(bytes_str(c->access.path)), .wants_layout = true, .offset = c->offset);
    const Fs__UserRequest *request = FS_MESSAGE(UserRequest, user_request, .browse = browse, .snapshot = c->access.snapshot);
    Fs__Result *result;

    if (user_access_call(&c->access, request, arena, &result) != 0)
        return fail_to_read(c, c->access.error);
    if (result->n_inodes != 1 || result->n_snapshots != 1)
        return fail_to_read(c, "cannot decode the response");
    const Fs__Inode *inode = result->inodes[0];

    if (!S_ISREG(inode->mode))
        return fail_to_read(c, "it is not a regular file; `dfs ls` lists a directory of a snapshot");
    if (c->offset != 0 && result->snapshots[0]->tag != c->tag)
        return fail_to_read(c, "another snapshot has taken the name meanwhile");
    if (result->value.len != 0 && !write_part(c, fs_bytes(result->value)))
        return fail_to_write(destination);
    c->tag = result->snapshots[0]->tag;
    c->mode = inode->mode & ACCESSPERMS;
    c->mtime = (struct timespec){.tv_sec = inode->mtime_s, .tv_nsec = inode->mtime_ns};
    c->offset += result->value.len;
    *is_whole = c->offset >= inode->size;
    return *is_whole || result->value.len != 0 ? 0 : fail_to_read(c, "cannot decode the response");
}

static int copy_content(struct copy *c, const char *destination)
{
    bool is_whole = false;
    int status = 0;

    while (status == 0 && !is_whole) {
        struct arena arena = {0};

        status = copy_part(c, &arena, destination, &is_whole);
        arena_release(&arena);
    }
    return status;
}

/* As with cp, the umask applies.  Some file systems do not let the mode or the time be set, which does not fail the copy. */
static bool complete(const struct copy *c)
{
    mode_t mask = umask(0);

    umask(mask);
    if (ftruncate(c->fd, (off_t)c->offset) != 0)
        return false;
    (void)fchmod(c->fd, c->mode & ~mask);
    (void)futimens(c->fd, (const struct timespec[]){{.tv_nsec = UTIME_OMIT}, c->mtime});
    return fsync(c->fd) == 0;
}

static int copy_into(struct copy *c, int dir_fd, const char *name, const char *path)
{
    char part[32];

    snprintf(part, sizeof part, ".dfs-download-%016llx", (unsigned long long)rand_u64());
    c->fd = openat(dir_fd, part, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    c->may_have_holes = true;
    if (c->fd == -1)
        return fail_to_write(path);
    int status = copy_content(c, path);

    if (status == 0 && (!complete(c) || (!c->o->overwrite && kept_file_rename(TOOL, dir_fd, name, path) != 0) ||
                        renameat(dir_fd, part, dir_fd, name) != 0))
        status = fail_to_write(path);
    close(c->fd);
    if (status != 0)
        (void)unlinkat(dir_fd, part, 0);
    return status;
}

/* A link, device or pipe is written to.  A link's file is truncated last, so that a mistyped source leaves it as it is. */
static int copy_through(struct copy *c, const char *path)
{
    c->fd = open(path, O_WRONLY | O_CLOEXEC);
    if (c->fd == -1)
        return fail_to_write(path);
    int status = copy_content(c, path);

    if ((status == 0 || c->has_written) && ftruncate(c->fd, (off_t)c->offset) != 0 && errno != EINVAL) /* which a pipe gives */
        status = fail_to_write(path);
    return close(c->fd) == 0 || status != 0 ? status : fail_to_write(path);
}

static int copy_to_path(struct copy *c, const char *path)
{
    const char *name = basename(path);
    char directory[PATH_MAX];

    snprintf(directory, sizeof directory, "%.*s.", (int)(name - path), path);
    int dir_fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);

    if (dir_fd == -1)
        return fail_to_write(path);
    int status = copy_into(c, dir_fd, name, path);

    close(dir_fd);
    return status;
}

static int copy_file(struct copy *c)
{
    const char *output = c->o->output;
    char path[2 * PATH_MAX];
    struct stat st;

    if (strcmp(output, "-") == 0)
        return copy_content(c, "the standard output");
    if (output[0] != '\0')
        return lstat(output, &st) == 0 && !S_ISREG(st.st_mode) ? copy_through(c, output) : copy_to_path(c, output);
    (void)mkdir(c->o->into, 0777); /* its absence is reported below */
    snprintf(path, sizeof path, "%s/%s", c->o->into[0] != '\0' ? c->o->into : ".", basename(c->access.path));
    int status = copy_to_path(c, path);

    if (status == 0)
        puts(basename(path));
    return status;
}

static const char *check_arguments(const struct tool_options *o, int argc, char **argv)
{
    if (argc == 0 || o->list[0] != '\0')
        return "name the files to copy out of the snapshot, without a -list";
    if (o->output[0] != '\0' && (strcmp(o->into, ".") != 0 || (argc != 1 && strcmp(o->output, "-") != 0)))
        return "-o FILE takes exactly one file, and no -dir";
    for (int i = 0; i < argc; i++) {
        const char *why = user_access_check(o, argv[i]);

        if (why != NULL)
            return why;
        if (o->snapshot[0] == '\0' && !user_access_names_snapshot(argv[i]))
            return "name a snapshot, as fs://NAME@SNAP/PATH or with -snapshot";
    }
    return NULL;
}

/* It stops at the first failure, so that a joined output never has a gap. */
int tool_get_from_snapshot(const struct tool_options *o, int argc, char **argv)
{
    const char *why = check_arguments(o, argc, argv);
    int status = why != NULL ? tool_usage(TOOL, why) : 0;

    for (int i = 0; i < argc && status == 0; i++) {
        struct copy c = {.o = o, .text = argv[i], .fd = STDOUT_FILENO};

        status = user_access_open(&c.access, TOOL, o, argv[i]) == 0 ? copy_file(&c) : fail_to_read(&c, c.access.error);
        user_access_close(&c.access);
    }
    return status;
}
