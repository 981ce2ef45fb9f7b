/* dfs download: saves each id as a file in the directory, under the name it was stored with or else its id; with -list, under the
 * path that upload printed.
 *
 * The name is untrusted.  Only its last element is used, and control bytes are replaced.  The file is written under a temporary
 * name and renamed when it is complete and verified, so neither a path nor a link can lead out of the directory. */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_util.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"

#define NAME_BYTES_MAX 255u
#define HEADER_MAX 1024u
#define KEPT_MAX 9999u /* older files of one name */

struct download {
    struct sync_client *client;
    const char *dir;
    int dir_fd;
    bool overwrite, allow_stale;
    const json_t *entry; /* of the list, for the current file; NULL: it was named by its id */
    char **done; /* names that this run wrote */
    size_t done_n;
};

/* One id on its way into a file. */
struct fetch {
    struct object_op op;
    const char *path; /* from a list, or NULL */
    int dir_fd;       /* of the directory that it goes into */
    int fd;
    int write_errno;
    uint64_t bytes;   /* of the whole file, once it is fetched */
    bool may_join;    /* a file that consists of chunks is to be joined here */
    struct chunk_reader chunks;
    char *manifest;   /* its JSON */
    uint64_t modified_s; /* 0: the server did not send it */
    char disposition[HEADER_MAX]; /* "" when absent or longer */
};

static int on_head(struct object_op *op, const struct http_head *head)
{
    struct fetch *f = CONTAINER_OF(op, struct fetch, op);
    struct bytes v = http_header_get(head, "Content-Disposition");
    snprintf(f->disposition, sizeof f->disposition, "%.*s", v.n < sizeof f->disposition ? (int)v.n : 0, v.p != NULL ? v.p : "");
    if (http_date_parse(http_header_get(head, "Last-Modified"), &f->modified_s) != 0)
        f->modified_s = 0;
    return f->may_join && bytes_eq(http_header_get(head, "X-File-Store"), BYTES_LIT("chunked")) ? DFS_EUNSUPPORTED : 0;
}

static int write_at(struct fetch *f, uint64_t at, struct bytes in)
{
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

static int on_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    return write_at(CONTAINER_OF(op, struct fetch, op), at, in);
}

static int on_chunk_bytes(struct chunk_reader *r, uint64_t at, struct bytes in)
{
    return write_at(CONTAINER_OF(r, struct fetch, chunks), at, in);
}

static int on_manifest_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    struct fetch *f = op->req.arg;

    if (in.n > MANIFEST_JSON_MAX - at)
        return DFS_ETOOBIG;
    memcpy(f->manifest + at, in.p, in.n);
    return 0;
}

/* Reads the manifest of the version whose headers f->op has seen. */
static int read_manifest(struct download *d, struct fetch *f, struct manifest *out)
{
    struct object_op op = {.req = {.kind = OBJECT_READ, .fid = f->op.fid, .query = BYTES_LIT(MANIFEST_RAW_QUERY), .arg = f,
                                   .etag = bytes_str(f->op.etag), .allow_stale = f->op.is_stale, .take = on_manifest_bytes}};
    int rc = (f->manifest = malloc(MANIFEST_JSON_MAX)) != NULL ? sync_object(d->client, &op) : DFS_ENOMEM;

    if (rc == 0)
        rc = manifest_parse(bytes_of(f->manifest, op.got_bytes), out);
    free(f->manifest);
    return rc;
}

static int join_chunks(struct download *d, struct fetch *f, const struct manifest *m, const char *text)
{
    f->bytes = m->size;
    f->chunks = (struct chunk_reader){.list = m, .length = m->size, .take = on_chunk_bytes,
                                      .each = {.verb = "fetch chunk", .allow_stale = d->allow_stale, .resume = f->op.req.resume}};
    if (m->size > 0 && sync_read_chunks(d->client, &f->chunks) != 0)
        return tool_complain("download", "cannot fetch %s: %s", text, f->chunks.op.error);
    return 0;
}

/* A server that joins chunks sends no checksum, and its response cannot be resumed.  So the chunks are read from here, unless the
 * manifest cannot be read. */
static int fetch(struct download *d, struct fetch *f, const char *text)
{
    struct manifest m;

    if (tool_parse_fid("download", text, &f->op.req.fid) != 0)
        return 1;
    f->may_join = true;
    if (sync_object(d->client, &f->op) == DFS_EUNSUPPORTED) {
        if (read_manifest(d, f, &m) == 0) {
            int status = join_chunks(d, f, &m, text);
            manifest_release(&m);
            return status;
        }
        f->may_join = false;
        sync_object(d->client, &f->op);
    }
    f->bytes = f->op.got_bytes;
    return f->op.rc != 0 ? tool_object_failed("download", &f->op, text) : 0;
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

static bool has_same_bytes(const struct fetch *f, const char *name)
{
    char old[16384], new[sizeof old];
    int fd = openat(f->dir_fd, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    bool same = fd != -1;

    for (ssize_t n = 1, at = 0; same && n > 0; at += n) {
        n = pread(fd, old, sizeof old, at);
        same = n != -1 && pread(f->fd, new, sizeof new, at) == n && memcmp(old, new, (size_t)n) == 0;
    }
    if (fd != -1)
        close(fd);
    return same;
}

/* Scripts expect the new file under its name, so a different old one is renamed.  Returns 0, or -1 with errno. */
static int keep_old(const struct fetch *f, const char *name)
{
    char kept[NAME_BYTES_MAX + 1];
    struct stat st;

    if (fstatat(f->dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) != 0 || S_ISDIR(st.st_mode) || has_same_bytes(f, name))
        return 0;
    for (unsigned i = 1; i <= KEPT_MAX; i++) {
        snprintf(kept, sizeof kept, "%.240s.~%u~", name, i);
        if (fstatat(f->dir_fd, kept, &st, AT_SYMLINK_NOFOLLOW) == 0)
            continue;
        if (renameat(f->dir_fd, name, f->dir_fd, kept) != 0)
            return -1;
        tool_complain("download", "a different '%s' already existed, and is kept as '%s'", f->path != NULL ? f->path : name, kept);
        return 0;
    }
    errno = EEXIST;
    return -1;
}

/* The list has the times that a server cannot return; they do not apply to a file that has been replaced by one of another size.
 * Some file systems do not let the time be set, which does not fail the download. */
static void restore_time(const struct download *d, const struct fetch *f, const char *path)
{
    const json_t *listed = json_object_get(d->entry, "mtime"), *size = json_object_get(d->entry, "size");
    bool is_listed = json_is_integer(listed) && (uint64_t)json_integer_value(size) == f->bytes;
    time_t modified_s = is_listed ? (time_t)json_integer_value(listed) : (time_t)f->modified_s;
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = modified_s}};

    if ((is_listed || modified_s != 0) && futimens(f->fd, times) != 0)
        tool_complain("download", "cannot set the modification time of '%s': %s", path, strerror(errno));
}

/* The body is in the file `part`: move it to its name. */
static int finish(struct download *d, struct fetch *f, const char *part)
{
    char chosen[NAME_BYTES_MAX + 1];

    choose_name(d, f, chosen);
    const char *path = f->path != NULL ? f->path : chosen, *name = basename(path);
    int failed = ftruncate(f->fd, (off_t)f->bytes); /* an earlier attempt may have written more */
    if (failed == 0)
        restore_time(d, f, path);
    if (failed == 0 && !d->overwrite)
        failed = keep_old(f, name);
    failed |= close(f->fd);
    f->fd = -1;
    if (failed != 0 || renameat(f->dir_fd, part, f->dir_fd, name) != 0)
        return tool_complain("download", "cannot write '%s/%s': %s", d->dir, path, strerror(errno));
    if (f->op.is_stale)
        tool_complain("download", "'%s' is from a stale replica at %s:%u: the file may have been overwritten or deleted since",
                      path, f->op.addr->host, (unsigned)f->op.addr->port);
    else if (f->chunks.is_stale)
        tool_complain("download", "a chunk of '%s' is from a stale replica: it may have been overwritten or deleted since", path);
    printf("%s\n", path);
    return f->path != NULL ? 0 : keep_name(d, name);
}

static int download_one(struct download *d, const char *text, int dir_fd, const char *path)
{
    struct fetch f = {.op.req = {.kind = OBJECT_READ, .verb = "fetch", .allow_stale = d->allow_stale, .head = on_head,
                                 .resume = OBJECT_RESUME_OR_RESTART, .take = on_bytes},
                      .path = path, .dir_fd = dir_fd};
    char part[64];
    int status;

    snprintf(part, sizeof part, ".dfs-download-%016llx", (unsigned long long)rand_u64());
    f.fd = openat(dir_fd, part, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0666);
    if (f.fd == -1)
        return tool_complain("download", "cannot write in directory '%s': %s", d->dir, strerror(errno));
    status = fetch(d, &f, text);
    if (f.write_errno != 0)
        tool_complain("download", "cannot write in directory '%s': %s", d->dir, strerror(f.write_errno));
    if (status == 0)
        status = finish(d, &f, part);
    if (f.fd != -1)
        close(f.fd);
    if (status != 0)
        unlinkat(dir_fd, part, 0);
    return status;
}

/* ---- a list ---- */

/* Creates the directories of `rest`, which is a suffix of the path, without following links. */
static int download_below(struct download *d, const char *fid, int dir_fd, const char *path, const char *rest)
{
    char name[NAME_BYTES_MAX + 1];
    size_t n = strcspn(rest, "/");

    snprintf(name, sizeof name, "%.*s", (int)n, rest);
    if (n == 0 || n > NAME_BYTES_MAX || strcmp(name, "..") == 0 || strlen(path) >= PATH_MAX)
        return tool_complain("download", "'%.200s' is not a path inside the directory", path);
    if (rest[n] == '\0')
        return download_one(d, fid, dir_fd, path);
    bool there = mkdirat(dir_fd, name, 0777) == 0 || errno == EEXIST;
    int fd = there ? openat(dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
    if (fd == -1)
        return tool_complain("download", "cannot create the directories of '%s': %s", path, strerror(errno));
    int status = download_below(d, fid, fd, path, rest + n + 1);
    close(fd);
    return status;
}

static int download_entry(struct download *d, json_t *entry)
{
    const char *fid, *name = "", *path = NULL, *escaped = NULL;
    char exact[3 * PATH_MAX];
    size_t n;

    if (json_unpack(entry, "{sssss?ss?s}", "fileName", &name, "fid", &fid, "path", &path, "escapedPath", &escaped) != 0)
        return tool_complain("download", "the list has no id for '%.200s'", name);
    path = path != NULL ? path : name;
    if (escaped != NULL) {
        if (strlen(escaped) >= sizeof exact || http_percent_decode(bytes_str(escaped), false, exact, &n) != 0)
            return tool_complain("download", "the list has a bad escapedPath for '%.200s'", name);
        exact[n] = '\0';
        path = exact;
    }
    d->entry = entry;
    int status = download_below(d, fid, d->dir_fd, path, path);
    d->entry = NULL;
    return status;
}

static int download_list(struct download *d, const char *list)
{
    FILE *in = fopen(list, "re");
    int status = 0;

    if (in == NULL)
        return tool_complain("download", "cannot read '%s': %s", list, strerror(errno));
    for (bool good = true; good && fscanf(in, " ") != EOF && feof(in) == 0;) {
        json_t *files = json_loadf(in, JSON_DISABLE_EOF_CHECK, NULL);

        good = json_is_array(files);
        for (size_t i = 0; i < json_array_size(files); i++)
            status |= download_entry(d, json_array_get(files, i));
        json_decref(files);
        if (!good)
            status = tool_complain("download", "'%s' is not what `dfs upload` prints, or is truncated", list);
    }
    if (ferror(in) != 0)
        status = tool_complain("download", "cannot read '%s'", list);
    fclose(in);
    return status;
}

/* Creates the directory and its parents if needed, and opens it.  Returns -1 with errno. */
static int open_directory(const char *dir)
{
    char part[PATH_MAX];

    for (size_t n = 1, all = strlen(dir); n <= all && n < sizeof part; n++) {
        if (n < all && dir[n] != '/')
            continue;
        snprintf(part, sizeof part, "%.*s", (int)n, dir);
        if (mkdir(part, 0777) != 0 && errno != EEXIST)
            return -1;
    }
    return open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

int tool_download(const struct tool_options *o, int argc, char **argv)
{
    struct download d = {.dir = o->into != NULL && o->into[0] != '\0' ? o->into : ".", .dir_fd = -1, .overwrite = o->overwrite,
                         .allow_stale = o->allow_stale};
    int status = 1;

    if (argc == 0 && o->list[0] == '\0')
        return tool_usage("download", "name the ids to fetch, or a -list");
    d.dir_fd = open_directory(d.dir);
    if (d.dir_fd == -1)
        return tool_complain("download", "cannot use directory '%s': %s", d.dir, strerror(errno));
    d.done = calloc((size_t)argc + 1, sizeof *d.done);
    d.client = d.done != NULL ? tool_client("download", o) : NULL;
    if (d.client != NULL) {
        status = o->list[0] != '\0' ? download_list(&d, o->list) : 0;
        for (int i = 0; i < argc; i++)
            status |= download_one(&d, argv[i], d.dir_fd, NULL);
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
