/* Checks the arguments, and finds the destination of each copy. */
#include "cli/fs/fs_get.h"

#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "cli/fs/snapshot_copy.h"

#define TOOL "get"

static int fail_to_write(const char *path)
{
    return tool_complain(TOOL, "cannot write '%.200s': %s", path, strerror(errno));
}

/* A link, device or pipe is written to.  A link's file is truncated last, so that a mistyped source leaves it as it is. */
static int copy_through(struct snapshot_copy *c, const char *path)
{
    int fd = open(path, O_WRONLY | O_CLOEXEC);

    if (fd == -1)
        return fail_to_write(path);
    int status = snapshot_copy_to_stream(c, fd, path);

    if ((status == 0 || c->has_written) && ftruncate(fd, (off_t)c->written_bytes) != 0 && errno != EINVAL) /* which a pipe gives */
        status = fail_to_write(path);
    return close(fd) == 0 || status != 0 ? status : fail_to_write(path);
}

static int copy_into(struct snapshot_copy *c, const char *directory, const char *name, const char *path)
{
    int dir_fd = open(directory, O_PATH | O_DIRECTORY | O_CLOEXEC);

    if (dir_fd == -1)
        return fail_to_write(path);
    int status = snapshot_copy_to_name(c, dir_fd, name, path);

    close(dir_fd);
    return status;
}

/* Splits a path, which it changes, into its directory and its last name. */
static const char *split_path(char *path, const char **directory)
{
    for (size_t n = strlen(path); n > 1 && path[n - 1] == '/'; n--)
        path[n - 1] = '\0';
    char *slash = strrchr(path, '/');

    *directory = slash == NULL ? "." : slash == path ? "/" : path;
    if (slash == NULL)
        return path;
    *slash = '\0';
    return slash + 1;
}

static int copy_to_output(struct snapshot_copy *c, const char *output)
{
    char path[PATH_MAX + 1];
    const char *directory;
    struct stat st;

    if (strcmp(output, "-") == 0)
        return snapshot_copy_to_stream(c, STDOUT_FILENO, "the standard output");
    if (stat(output, &st) == 0 && S_ISDIR(st.st_mode))
        return copy_into(c, output, ".", output);
    if (lstat(output, &st) == 0 && !S_ISREG(st.st_mode))
        return copy_through(c, output);
    snprintf(path, sizeof path, "%s", output);
    const char *name = split_path(path, &directory);

    return copy_into(c, directory, name, output);
}

/* The root of a mount or of an address has the name of that. */
static int copy_under_own_name(struct snapshot_copy *c, const char *into)
{
    char source[PATH_MAX], path[2 * PATH_MAX];
    const char *unused;

    snprintf(source, sizeof source, "%s", c->access.path[0] != '\0' ? c->access.path : c->access.top);
    const char *name = split_path(source, &unused);

    (void)mkdir(into, 0777); /* its absence is reported below */
    snprintf(path, sizeof path, "%s/%s", into, name);
    int status = copy_into(c, into, name, path);

    if (status == 0)
        puts(name);
    return status;
}

static const char *check_arguments(const struct tool_options *o, int argc, char **argv)
{
    if (argc == 0 || o->list[0] != '\0')
        return "name the files or directories to copy out of the snapshot, without a -list";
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
    bool is_stopped = status != 0;

    for (int i = 0; i < argc && !is_stopped; i++) {
        struct snapshot_copy c = {.text = argv[i], .overwrites = o->overwrite};
        int rc = user_access_open(&c.access, TOOL, o, argv[i]);

        if (rc != 0)
            status = tool_complain(TOOL, "cannot copy '%.200s': %s", argv[i], c.access.error);
        else if (o->output[0] != '\0')
            status = copy_to_output(&c, o->output);
        else
            status |= copy_under_own_name(&c, o->into[0] != '\0' ? o->into : ".");
        is_stopped = rc != 0 || c.is_stopped || (status != 0 && o->output[0] != '\0'); /* a stream must have no gap */
        user_access_close(&c.access);
    }
    return status;
}
