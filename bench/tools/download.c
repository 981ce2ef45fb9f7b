/* dfs download: each id into a file of the folder, under the name it was stored with, or its id.
 *
 * The name comes from outside: only its last element counts, control bytes are replaced, and the file is made beside under a
 * name of ours and moved over when it is whole and right, so neither a path nor a link in the folder leads out of it. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "bench/tools/tool_run.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/ascii.h"
#include "net/http/http_util.h"
#include "net/sys/rand.h"

#define NAME_BYTES_MAX 255u
#define HEADER_MAX 1024u

struct download {
    struct sync_client *client;
    const char *dir;
    int dir_fd;
    char **done; /* names that this run wrote */
    size_t done_n;
};

/* One id on its way into a file. */
struct fetch {
    struct object_op op;
    int fd;
    int write_errno;
    char disposition[HEADER_MAX]; /* "" when absent or longer */
};

static void on_head(struct object_op *op, const struct http_head *head)
{
    struct fetch *f = CONTAINER_OF(op, struct fetch, op);
    struct bytes v = http_header_get(head, "Content-Disposition");
    snprintf(f->disposition, sizeof f->disposition, "%.*s", v.n < sizeof f->disposition ? (int)v.n : 0, v.p != NULL ? v.p : "");
}

static int on_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    struct fetch *f = CONTAINER_OF(op, struct fetch, op);
    while (in.n > 0) {
        ssize_t n = pwrite(f->fd, in.p, in.n, (off_t)at);
        if (n == -1 && errno == EINTR)
            continue;
        if (n == -1) {
            f->write_errno = errno;
            return dfs_err_from_errno(errno);
        }
        in = bytes_of(in.p + n, in.n - (size_t)n);
        at += (uint64_t)n;
    }
    return 0;
}

static bool is_written(const struct download *d, const char *name)
{
    for (size_t i = 0; i < d->done_n; i++)
        if (strcmp(d->done[i], name) == 0)
            return true;
    return false;
}

/* name: NAME_BYTES_MAX + 1 bytes. */
static void choose_name(const struct download *d, const struct fetch *f, char *name)
{
    char decoded[HEADER_MAX + 1], fid[FID_TEXT_MAX];
    struct bytes stored = http_disposition_name(bytes_str(f->disposition), decoded);

    name[0] = '\0';
    if (stored.p != NULL && stored.n <= NAME_BYTES_MAX && memchr(stored.p, '\0', stored.n) == NULL) {
        for (size_t i = 0; i < stored.n; i++)
            name[i] = ascii_is_control(stored.p[i]) ? '_' : stored.p[i];
        name[stored.n] = '\0';
    }
    if (name[0] == '\0' || is_written(d, name)) {
        fid_format(&f->op.fid, fid);
        snprintf(name, NAME_BYTES_MAX + 1, "%s", fid);
    }
}

static int keep_name(struct download *d, const char *name)
{
    d->done[d->done_n] = strdup(name);
    if (d->done[d->done_n] == NULL)
        return tool_complain("download", "%s", dfs_err_text(DFS_ENOMEM));
    d->done_n++;
    return 0;
}

/* The body is in the file `part`: move it to its name. */
static int finish(struct download *d, struct fetch *f, const char *part)
{
    char name[NAME_BYTES_MAX + 1];

    choose_name(d, f, name);
    int failed = ftruncate(f->fd, (off_t)f->op.got_bytes); /* an earlier try may have brought more */
    failed |= close(f->fd);
    f->fd = -1;
    if (failed != 0 || renameat(d->dir_fd, part, d->dir_fd, name) != 0)
        return tool_complain("download", "cannot write '%s/%s': %s", d->dir, name, strerror(errno));
    printf("%s\n", name);
    return keep_name(d, name);
}

static int download_one(struct download *d, const char *text)
{
    struct fetch f = {.op.req = {.kind = OBJECT_READ, .verb = "fetch", .head = on_head, .take = on_bytes}};
    char part[64];
    int status;

    snprintf(part, sizeof part, ".dfs-download-%016llx", (unsigned long long)rand_u64());
    f.fd = openat(d->dir_fd, part, O_WRONLY | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0666);
    if (f.fd == -1)
        return tool_complain("download", "cannot write in folder '%s': %s", d->dir, strerror(errno));
    status = tool_object("download", d->client, &f.op, text);
    if (f.write_errno != 0)
        tool_complain("download", "cannot write in folder '%s': %s", d->dir, strerror(f.write_errno));
    if (status == 0)
        status = finish(d, &f, part);
    if (f.fd != -1)
        close(f.fd);
    if (status != 0)
        unlinkat(d->dir_fd, part, 0);
    return status;
}

int tool_download(const struct tool_options *o, int argc, char **argv)
{
    struct download d = {.dir = o->into != NULL && o->into[0] != '\0' ? o->into : ".", .dir_fd = -1};
    int status = 1;

    if (argc == 0)
        return tool_usage("download", "name the ids to fetch");
    d.dir_fd = open(d.dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (d.dir_fd == -1)
        return tool_complain("download", "cannot use folder '%s': %s", d.dir, strerror(errno));
    d.done = calloc((size_t)argc, sizeof *d.done);
    d.client = d.done != NULL ? tool_client("download", o) : NULL;
    if (d.client != NULL) {
        status = 0;
        for (int i = 0; i < argc; i++)
            status |= download_one(&d, argv[i]);
    }
    if (fflush(stdout) != 0)
        status = tool_complain("download", "cannot print what was fetched");
    sync_client_free(d.client);
    for (size_t i = 0; i < d.done_n; i++)
        free(d.done[i]);
    free(d.done);
    close(d.dir_fd);
    return status;
}
