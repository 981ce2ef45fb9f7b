/* dfs download and dfs get: saves each id as a file in the directory, under the name it was stored with or else its id; if a list
 * has the path that upload printed, under that path.  With -o, the content goes to one file or to standard output.
 *
 * The name is untrusted.  Only its last element is used, and control bytes are replaced.  The file is written under a temporary
 * name and renamed when it is complete and verified, so neither a path nor a link can lead out of the directory. */
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <limits.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "cli/files/file_source.h"
#include "cli/files/kept_file.h"
#include "cli/files/manifest_fetch.h"
#include "needle/check.h"
#include "needle/err.h"
#include "net/http/http_util.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/sys/stream.h"
#include "net/text/ascii.h"

#define NAME_BYTES_MAX 255u
#define HEADER_MAX 1024u
#define WINDOW 8u
#define WRITTEN_BITS (1u << 26)
#define WRITTEN_HASHES 4u

struct download {
    const char *tool;
    struct file_source source;
    struct sync_client *client;
    const char *dir;
    int dir_fd;
    const char *only_name; /* from -o, or NULL */
    bool overwrite, allow_stale;
    uint8_t *written; /* a Bloom filter of the names that this run wrote, because a list may be of any length */
};

/* One id on its way into a file. */
struct fetch {
    struct object_op op;
    const struct download *download;
    const struct named_file *file;
    const char *path; /* from a list or from -o, or NULL */
    int dir_fd;       /* of the directory that it goes into */
    int fd;
    bool is_stream;   /* fd can only be written in order */
    char part[64];    /* the temporary name */
    char exact_path[3 * PATH_MAX];
    int write_errno;
    uint64_t bytes;   /* of the whole file, once it is fetched */
    bool may_join;    /* a file that consists of chunks is to be joined here */
    struct chunk_reader chunks;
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

/* This blocks the loop, so the time that the reader of the stream takes does not count against the server. */
static int write_stream(struct fetch *f, struct bytes in)
{
    if (stream_write(f->fd, in) != 0) {
        f->write_errno = errno;
        stream_exit_if_closed(f->write_errno);
        return DFS_EIO;
    }
    return 0;
}

static int on_bytes(struct object_op *op, uint64_t at, struct bytes in)
{
    struct fetch *f = CONTAINER_OF(op, struct fetch, op);

    return f->is_stream ? write_stream(f, in) : write_at(f, at, in);
}

static int on_chunk_bytes(struct chunk_reader *r, uint64_t at, struct bytes in)
{
    struct fetch *f = CONTAINER_OF(r, struct fetch, chunks);

    return f->is_stream ? write_stream(f, in) : write_at(f, at, in);
}

/* Reads the manifest of the version whose headers f->op has seen. */
static int read_manifest(struct download *d, struct fetch *f, struct manifest *out)
{
    struct object_op op = {.req = {.fid = f->op.fid, .etag = bytes_str(f->op.etag), .allow_stale = f->op.is_stale}};

    return manifest_fetch(d->client, &op, out);
}

static int join_chunks(struct download *d, struct fetch *f, const struct manifest *m)
{
    f->bytes = m->size;
    f->chunks = (struct chunk_reader){.list = m, .length = m->size, .take = on_chunk_bytes,
                                      .each = {.verb = "fetch chunk", .allow_stale = d->allow_stale, .resume = f->op.req.resume}};
    if (m->size == 0 || sync_read_chunks(d->client, &f->chunks) == 0)
        return 0;
    return f->write_errno != 0 ? 1 : tool_complain(d->tool, "cannot fetch %s: %s", named_file_text(f->file), f->chunks.op.error);
}

static void fetch_init(struct fetch *f, const struct download *d, const struct named_file *file, enum object_resume resume)
{
    *f = (struct fetch){.op.req = {.kind = OBJECT_READ, .fid = file->fid, .verb = "fetch", .allow_stale = d->allow_stale,
                                   .head = on_head, .resume = resume, .take = on_bytes},
                        .download = d, .file = file, .dir_fd = -1, .fd = -1, .may_join = true};
}

/* Continues after f->op has ended.  The caller reports f->write_errno.
 *
 * A server that joins chunks sends no checksum, and its response cannot be resumed.  So the chunks are read from here, unless the
 * manifest cannot be read. */
static int fetch_rest(struct download *d, struct fetch *f)
{
    struct manifest m;

    if (f->op.rc == DFS_EUNSUPPORTED) {
        if (read_manifest(d, f, &m) == 0) {
            int status = join_chunks(d, f, &m);
            manifest_release(&m);
            return status;
        }
        f->may_join = false;
        sync_object(d->client, &f->op);
    }
    f->bytes = f->op.got_bytes;
    return f->op.rc == 0 ? 0 : f->write_errno != 0 ? 1 : tool_object_failed(d->tool, &f->op, named_file_text(f->file));
}

/* Adds the name to the filter.  Returns whether this run has probably written a file of that name before. */
static bool claim_name(const struct download *d, const char *name)
{
    uint32_t hashes[WRITTEN_HASHES];
    bool is_known = true;
    struct stat st;

    crypto_generichash((uint8_t *)hashes, sizeof hashes, (const uint8_t *)name, strlen(name), NULL, 0);
    for (size_t i = 0; i < WRITTEN_HASHES; i++) {
        uint32_t bit = hashes[i] % WRITTEN_BITS;

        is_known &= (d->written[bit / 8] >> (bit % 8) & 1) != 0;
        d->written[bit / 8] |= (uint8_t)(1u << (bit % 8));
    }
    return is_known && fstatat(d->dir_fd, name, &st, AT_SYMLINK_NOFOLLOW) == 0 && !S_ISDIR(st.st_mode);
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
    if (name[0] == '\0' || claim_name(d, name)) {
        fid_format(&f->op.fid, fid);
        snprintf(name, NAME_BYTES_MAX + 1, "%s", fid);
        claim_name(d, name);
    }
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

/* Returns 0, or -1 with errno. */
static int keep_old(const struct fetch *f, const char *name)
{
    if (has_same_bytes(f, name))
        return 0;
    return kept_file_rename(f->download->tool, f->dir_fd, name, f->path != NULL ? f->path : name);
}

/* The list has the times that a server cannot return; they do not apply to a file that has been replaced by one of another size.
 * Some file systems do not let the time be set, which does not fail the download. */
static void restore_time(const struct download *d, const struct fetch *f, const char *path)
{
    const json_t *listed = json_object_get(f->file->object, "mtime"), *size = json_object_get(f->file->object, "size");
    bool is_listed = json_is_integer(listed) && (uint64_t)json_integer_value(size) == f->bytes;
    time_t modified_s = is_listed ? (time_t)json_integer_value(listed) : (time_t)f->modified_s;
    const struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, {.tv_sec = modified_s}};

    if ((is_listed || modified_s != 0) && futimens(f->fd, times) != 0)
        tool_complain(d->tool, "cannot set the modification time of '%s': %s", path, strerror(errno));
}

static void warn_if_stale(const struct download *d, const struct fetch *f, const char *path)
{
    if (f->op.is_stale)
        tool_complain(d->tool, "'%s' is from a stale replica at %s:%u: the file may have been overwritten or deleted since",
                      path, f->op.addr->host, (unsigned)f->op.addr->port);
    else if (f->chunks.is_stale)
        tool_complain(d->tool, "a chunk of '%s' is from a stale replica: it may have been overwritten or deleted since", path);
}

/* The body is in the temporary file: move it to its name. */
static int finish(struct download *d, struct fetch *f)
{
    char chosen[NAME_BYTES_MAX + 1];

    if (f->path == NULL)
        choose_name(d, f, chosen);
    const char *path = f->path != NULL ? f->path : chosen, *name = basename(path);
    int failed = ftruncate(f->fd, (off_t)f->bytes); /* an earlier attempt may have written more */
    if (failed == 0)
        restore_time(d, f, path);
    if (failed == 0 && !d->overwrite)
        failed = keep_old(f, name);
    failed |= close(f->fd);
    f->fd = -1;
    if (failed != 0 || renameat(f->dir_fd, f->part, f->dir_fd, name) != 0)
        return tool_complain(d->tool, "cannot write '%s/%s': %s", d->dir, path, strerror(errno));
    warn_if_stale(d, f, path);
    if (d->only_name == NULL)
        printf("%s\n", path);
    return 0;
}

/* ---- files in a directory ---- */

/* Sets f->path if the list has a path for the file. */
static int take_listed_path(const struct download *d, struct fetch *f)
{
    const char *name = "", *path = NULL, *escaped = NULL;
    size_t n;

    if (json_unpack(f->file->object, "{s?ss?ss?s}", "fileName", &name, "path", &path, "escapedPath", &escaped) != 0)
        return tool_complain(d->tool, "the list has a bad path for %s", f->file->text);
    f->path = path != NULL ? path : name[0] != '\0' ? name : NULL;
    if (escaped != NULL) {
        if (strlen(escaped) >= sizeof f->exact_path || http_percent_decode(bytes_str(escaped), false, f->exact_path, &n) != 0)
            return tool_complain(d->tool, "the list has a bad escapedPath for '%.200s'", name);
        f->exact_path[n] = '\0';
        f->path = f->exact_path;
    }
    return 0;
}

/* Creates the directories of f->path without following links, and moves f->dir_fd to the last one. */
static int enter_directories(const struct download *d, struct fetch *f)
{
    for (const char *rest = f->path;;) {
        char name[NAME_BYTES_MAX + 1];
        size_t n = strcspn(rest, "/");

        snprintf(name, sizeof name, "%.*s", (int)n, rest);
        if (n == 0 || n > NAME_BYTES_MAX || strcmp(name, "..") == 0 || strlen(f->path) >= PATH_MAX)
            return tool_complain(d->tool, "'%.200s' is not a path inside the directory", f->path);
        if (rest[n] == '\0')
            return 0;
        bool there = mkdirat(f->dir_fd, name, 0777) == 0 || errno == EEXIST;
        int fd = there ? openat(f->dir_fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC) : -1;
        if (fd == -1)
            return tool_complain(d->tool, "cannot create the directories of '%s': %s", f->path, strerror(errno));
        if (f->dir_fd != d->dir_fd)
            close(f->dir_fd);
        f->dir_fd = fd;
        rest += n + 1;
    }
}

/* Creates the temporary file.  After an error message, f->fd is -1. */
static int create_part(const struct download *d, struct fetch *f)
{
    f->dir_fd = d->dir_fd;
    f->path = d->only_name;
    if (f->path == NULL && f->file->object != NULL && take_listed_path(d, f) != 0)
        return 1;
    if (f->path != NULL && enter_directories(d, f) != 0)
        return 1;
    snprintf(f->part, sizeof f->part, ".dfs-download-%016llx", (unsigned long long)rand_u64());
    f->fd = openat(f->dir_fd, f->part, O_RDWR | O_CREAT | O_EXCL | O_NOFOLLOW | O_CLOEXEC, 0666);
    return f->fd != -1 ? 0 : tool_complain(d->tool, "cannot write in directory '%s': %s", d->dir, strerror(errno));
}

/* Completes the file after f->op has ended, or removes the temporary file. */
static int save(struct download *d, struct fetch *f)
{
    int status = fetch_rest(d, f);

    if (f->write_errno != 0)
        tool_complain(d->tool, "cannot write in directory '%s': %s", d->dir, strerror(f->write_errno));
    if (status == 0)
        status = finish(d, f);
    if (f->fd != -1)
        close(f->fd);
    if (status != 0)
        unlinkat(f->dir_fd, f->part, 0);
    return status;
}

/* The files are fetched side by side, but get their names in the order of the list. */
static int download_files(struct download *d, const struct named_file *files, struct fetch *fetches, size_t count)
{
    struct object_op *ops[WINDOW];
    size_t started = 0;
    int status = 0;

    for (size_t i = 0; i < count; i++) {
        fetch_init(&fetches[i], d, &files[i], OBJECT_RESUME_OR_RESTART);
        if (create_part(d, &fetches[i]) == 0)
            ops[started++] = &fetches[i].op;
    }
    sync_objects(d->client, ops, started);
    for (size_t i = 0; i < count; i++) {
        status |= fetches[i].fd != -1 ? save(d, &fetches[i]) : 1;
        if (fetches[i].dir_fd != d->dir_fd)
            close(fetches[i].dir_fd);
        json_decref(files[i].object);
    }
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

static int download_to_directory(struct download *d)
{
    struct named_file files[WINDOW];
    int status = 0;

    d->dir_fd = open_directory(d->dir);
    if (d->dir_fd == -1)
        return tool_complain(d->tool, "cannot use directory '%s': %s", d->dir, strerror(errno));
    struct fetch *fetches = calloc(WINDOW, sizeof *fetches);
    d->written = calloc(WRITTEN_BITS / 8, 1);
    if (fetches == NULL || d->written == NULL)
        status = tool_complain(d->tool, "%s", dfs_err_text(DFS_ENOMEM));
    else
        for (size_t count; (count = file_source_take(&d->source, files, WINDOW)) > 0;)
            status |= download_files(d, files, fetches, count);
    if (fflush(stdout) != 0)
        status = tool_complain(d->tool, "cannot print what was fetched");
    free(d->written);
    free(fetches);
    close(d->dir_fd);
    return status;
}

/* ---- one output ---- */

/* Writes the files one after the other.  It stops at the first failure, so that the output never has a gap. */
static int download_to_stream(struct download *d, int fd)
{
    struct named_file file;
    struct fetch f;
    int status = 0;

    while (status == 0 && file_source_take(&d->source, &file, 1) == 1) {
        json_decref(file.object);
        if (d->source.status != 0)
            break;
        fetch_init(&f, d, &file, OBJECT_RESUME_ONLY);
        f.fd = fd;
        f.is_stream = true;
        sync_object(d->client, &f.op);
        status = fetch_rest(d, &f);
        if (f.write_errno != 0)
            tool_complain(d->tool, "cannot write the output: %s", strerror(f.write_errno));
        if (status == 0)
            warn_if_stale(d, &f, named_file_text(&file));
    }
    return status;
}

/* A regular file is replaced only when the download is complete.  A link, device or pipe is written to, as by a shell. */
static int download_to_path(struct download *d, const char *path)
{
    const char *name = basename(path);
    char dir[PATH_MAX];
    struct stat st;

    if (lstat(path, &st) == 0 && !S_ISREG(st.st_mode)) {
        int fd = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC), status = fd != -1 ? download_to_stream(d, fd) : 0;

        return fd != -1 && close(fd) == 0 ? status : tool_complain(d->tool, "cannot write '%s': %s", path, strerror(errno));
    }
    if (name[0] == '\0' || strlen(path) >= sizeof dir)
        return tool_usage(d->tool, "-o takes the path of a file, or - for standard output");
    snprintf(dir, sizeof dir, "%.*s", (int)(name - path), path);
    d->dir = name != path ? dir : ".";
    d->only_name = name;
    int status = download_to_directory(d);
    d->dir = NULL;
    return status;
}

static int run(const char *tool, const struct tool_options *o, int argc, char **argv)
{
    struct download d = {.tool = tool,
                         .source = {.tool = tool, .list_path = o->list, .argc = argc, .argv = argv},
                         .dir = o->into != NULL && o->into[0] != '\0' ? o->into : ".",
                         .overwrite = o->overwrite,
                         .allow_stale = o->allow_stale};
    bool to_stdout = strcmp(o->output, "-") == 0, to_path = o->output[0] != '\0' && !to_stdout;

    if (argc == 0 && o->list[0] == '\0')
        return tool_usage(tool, "name the ids to fetch, - for a list on standard input, or a -list");
    if (o->output[0] != '\0' && strcmp(d.dir, ".") != 0)
        return tool_usage(tool, "-o and -dir exclude each other");
    if (to_path && (argc != 1 || o->list[0] != '\0' || strcmp(argv[0], "-") == 0))
        return tool_usage(tool, "-o FILE takes exactly one id; use -dir for several files, or -o - to join them");
    d.client = tool_client(tool, o);
    if (d.client == NULL)
        return 1;
    int status = to_stdout ? download_to_stream(&d, STDOUT_FILENO)
                 : to_path ? download_to_path(&d, o->output)
                           : download_to_directory(&d);
    file_source_release(&d.source);
    sync_client_free(d.client);
    return status != 0 ? status : d.source.status;
}

int tool_download(const struct tool_options *o, int argc, char **argv)
{
    return run("download", o, argc, argv);
}

int tool_get(const struct tool_options *o, int argc, char **argv)
{
    return run("get", o, argc, argv);
}
