/* dfs upload: files, or all files below a folder; large ones in chunks behind a manifest.
 *
 * Prints what `weed upload` prints: one JSON array for the named files, one for each file of a folder.  A file that fails has
 * the error beside its name, a line on standard error, and its chunks are deleted again. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "needle/err.h"
#include "net/http/http_util.h"
#include "net/sys/clock.h"
#include "net/sys/rand.h"
#include "net/text/ascii.h"
#include "net/text/jsonw.h"

#define TOOL "upload"
#define DEPTH_MAX 64
#define PATH_BYTES_MAX 4096
#define NAME_BYTES_MAX 255u
#define MODIFIED_S_MAX ((1ll << 40) - 1) /* what a needle can hold */
#define FILE_BYTES_MAX (1ull << 31) /* without chunks */

struct upload {
    const struct tool_options *o;
    struct sync_client *client;
    char assign_query[512];
    char upload_query[128];
    char boundary[RAND_TEXT_BYTES + 1];
    char *buffer; /* of one piece */
    size_t buffer_cap;
    time_t modified_s; /* of the file that is being stored */
};

/* Where one needle went. */
struct stored {
    struct fid fid;
    const struct addr *addr;
};

struct chunk {
    struct stored at;
    uint64_t offset, bytes;
};

/* ---- texts ---- */

/* The values were checked to be names and times; none needs escaping. */
static void make_texts(struct upload *u)
{
    const struct tool_options *o = u->o;
    object_query_add(u->assign_query, sizeof u->assign_query, "count", "1");
    object_query_add(u->assign_query, sizeof u->assign_query, "replication", o->replication);
    object_query_add(u->assign_query, sizeof u->assign_query, "collection", o->collection);
    object_query_add(u->assign_query, sizeof u->assign_query, "dataCenter", o->data_center);
    object_query_add(u->assign_query, sizeof u->assign_query, "ttl", o->ttl);
    object_query_add(u->assign_query, sizeof u->assign_query, "disk", o->disk);
    object_query_add(u->upload_query, sizeof u->upload_query, "ttl", o->ttl);
    object_query_add(u->upload_query, sizeof u->upload_query, "fsync", o->fsync ? "true" : "");
    rand_text(u->boundary);
}

static struct bytes mime_of(const char *name)
{
    struct bytes mime = http_mime_by_ext(http_name_ext(bytes_str(name)));
    return mime.p != NULL ? mime : BYTES_LIT("application/octet-stream");
}

/* A name between double quotes: these, and what would end the line, are escaped as browsers do. */
static void quote_name(const char *name, char *out, size_t cap)
{
    size_t n = 0;
    for (; *name != '\0' && n + 4 < cap; name++) {
        if (*name == '"' || *name == '\\') {
            out[n++] = '\\';
            out[n++] = *name;
        } else if (ascii_is_control(*name)) {
            n = (size_t)(ascii_put_percent(out + n, *name) - out);
        } else {
            out[n++] = *name;
        }
    }
    out[n] = '\0';
}

/* ---- one needle ---- */

enum needle_role { WHOLE_FILE, CHUNK, MANIFEST };

static bool has_ttl(const struct upload *u)
{
    return u->o->ttl != NULL && u->o->ttl[0] != '\0';
}

/* An empty needle has no metadata, a needle's time is unsigned, and Last-Modified is never later than the response. */
static bool server_returns_time(const struct upload *u, uint64_t size)
{
    return size > 0 && u->modified_s > 0 && (uint64_t)u->modified_s <= clock_wall_s() && !has_ttl(u);
}

/* SeaweedFS's vacuum, and any volume of version 2, count a TTL from `ts`, so an old file would expire at once.  `mtime` is honored
 * only where that cannot happen. */
static void add_file_time(const struct upload *u, char *query, size_t cap)
{
    char text[24];

    if (u->modified_s <= 0 || u->modified_s > MODIFIED_S_MAX)
        return;
    snprintf(text, sizeof text, "%lld", (long long)u->modified_s);
    object_query_add(query, cap, has_ttl(u) ? "mtime" : "ts", text);
}

static int store(struct upload *u, const char *name, struct bytes mime, struct bytes content, enum needle_role role,
                 struct stored *out)
{
    char query[sizeof u->upload_query + 48], headers[128], head[1280], tail[48], quoted[1024];

    snprintf(query, sizeof query, "?%s", u->upload_query);
    if (role != CHUNK)
        add_file_time(u, query + 1, sizeof query - 1);
    if (role == MANIFEST)
        object_query_add(query + 1, sizeof query - 1, "cm", "true");
    snprintf(headers, sizeof headers, "Content-Type: multipart/form-data; boundary=%s\r\n", u->boundary);
    quote_name(name, quoted, sizeof quoted);
    snprintf(head, sizeof head,
             "--%s\r\nContent-Disposition: form-data; name=\"file\"; filename=\"%s\"\r\nContent-Type: %.*s\r\n\r\n",
             u->boundary, quoted, (int)mime.n, mime.p);
    snprintf(tail, sizeof tail, "\r\n--%s--\r\n", u->boundary);
    struct bytes body[3] = {bytes_str(head), content, bytes_str(tail)};
    struct object_op op = {.req = {
        .kind = OBJECT_WRITE,
        .verb = "store",
        .assign_query = bytes_str(u->assign_query),
        .query = bytes_str(query[1] != '\0' ? query : ""),
        .headers = bytes_str(headers),
        .body = body,
        .body_count = 3,
        .form = true,
    }};
    int rc = sync_object(u->client, &op);
    out->fid = op.fid;
    out->addr = op.addr;
    return rc != 0 ? tool_complain(TOOL, "%s", op.error) : 0;
}

static void take_back(struct upload *u, const struct stored *s)
{
    struct object_op op = {.req = {.kind = OBJECT_DELETE, .fid = s->fid, .addr = s->addr}};
    sync_object(u->client, &op);
}

/* ---- a file ---- */

/* Exactly n bytes at offset into the buffer. */
static int read_piece(struct upload *u, const char *path, int fd, uint64_t offset, size_t n)
{
    size_t got = 0;
    if (n > u->buffer_cap) {
        char *p = realloc(u->buffer, n);
        if (p == NULL)
            return tool_complain(TOOL, "cannot read '%s': %s", path, dfs_err_text(DFS_ENOMEM));
        u->buffer = p;
        u->buffer_cap = n;
    }
    while (got < n) {
        ssize_t r = pread(fd, u->buffer + got, n - got, (off_t)(offset + got));
        if (r == -1 && errno == EINTR)
            continue;
        if (r == -1)
            return tool_complain(TOOL, "cannot read '%s': %s", path, strerror(errno));
        if (r == 0)
            return tool_complain(TOOL, "cannot read '%s': it became shorter meanwhile", path);
        got += (size_t)r;
    }
    return 0;
}

static int store_manifest(struct upload *u, const char *name, uint64_t size, const struct chunk *chunks, size_t count,
                          struct stored *out)
{
    struct jsonw w;
    struct bytes json;
    struct bytes mime = mime_of(name);
    char fid[FID_TEXT_MAX];
    int status;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_str(&w, "name", name);
    jsonw_put_string(&w, "mime", mime);
    jsonw_put_u64(&w, "size", size);
    jsonw_put_array(&w, "chunks");
    for (size_t i = 0; i < count; i++) {
        fid_format(&chunks[i].at.fid, fid);
        jsonw_object(&w);
        jsonw_put_str(&w, "fid", fid);
        jsonw_put_u64(&w, "offset", chunks[i].offset);
        jsonw_put_u64(&w, "size", chunks[i].bytes);
        jsonw_object_end(&w);
    }
    jsonw_array_end(&w);
    jsonw_object_end(&w);
    if (jsonw_done(&w, &json) != 0)
        status = tool_complain(TOOL, "cannot store '%s': %s", name, dfs_err_text(DFS_ENOMEM));
    else
        status = store(u, name, BYTES_LIT("application/json"), json, MANIFEST, out);
    jsonw_release(&w);
    return status;
}

static int store_chunks(struct upload *u, const char *path, int fd, uint64_t size, struct stored *out)
{
    size_t count = (size_t)((size + u->o->max_bytes - 1) / u->o->max_bytes), done = 0;
    struct chunk *chunks = calloc(count, sizeof *chunks);
    int status = 0;

    if (chunks == NULL)
        return tool_complain(TOOL, "cannot store '%s': %s", path, dfs_err_text(DFS_ENOMEM));
    for (; status == 0 && done < count; done += status == 0) {
        struct chunk *c = &chunks[done];
        char name[NAME_BYTES_MAX + 32];
        c->offset = done * u->o->max_bytes;
        c->bytes = size - c->offset < u->o->max_bytes ? size - c->offset : u->o->max_bytes;
        snprintf(name, sizeof name, "%.255s-%zu", basename(path), done + 1);
        status = read_piece(u, path, fd, c->offset, (size_t)c->bytes);
        if (status == 0)
            status = store(u, name, BYTES_LIT("application/octet-stream"), bytes_of(u->buffer, (size_t)c->bytes), CHUNK, &c->at);
    }
    if (status == 0)
        status = store_manifest(u, basename(path), size, chunks, count, out);
    /* The one that failed too: it may have arrived all the same. */
    for (size_t i = 0; status != 0 && i < count && chunks[i].at.addr != NULL; i++)
        take_back(u, &chunks[i].at);
    free(chunks);
    return status;
}

static int store_whole(struct upload *u, const char *path, int fd, uint64_t size, struct stored *out)
{
    const char *name = basename(path);
    if (size >= FILE_BYTES_MAX)
        return tool_complain(TOOL, "cannot store '%s' in one piece: it is 2 GB or more; set -maxMB", path);
    if (read_piece(u, path, fd, 0, (size_t)size) != 0)
        return 1;
    return store(u, name, mime_of(name), bytes_of(u->buffer, (size_t)size), WHOLE_FILE, out);
}

static int store_file(struct upload *u, const char *path, uint64_t *size, struct stored *out)
{
    struct stat st;
    int status;
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC); /* a pipe may have no writer */
    char byte;

    if (fd == -1)
        return tool_complain(TOOL, "cannot read '%s': %s", path, strerror(errno));
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        status = tool_complain(TOOL, "cannot read '%s': it is no regular file", path);
    } else if (st.st_size == 0 && pread(fd, &byte, 1, 0) != 0) {
        status = tool_complain(TOOL, "cannot tell the size of '%s', which has bytes but says 0: copy it first", path);
    } else {
        *size = (uint64_t)st.st_size;
        u->modified_s = st.st_mtime;
        if (u->o->max_bytes > 0 && *size > u->o->max_bytes)
            status = store_chunks(u, path, fd, *size, out);
        else
            status = store_whole(u, path, fd, *size, out);
    }
    close(fd);
    return status;
}

/* ---- results ---- */

/* JSON holds only UTF-8: other names would come back changed, and some of them equal. */
static void put_exact_path(struct jsonw *w, const char *path)
{
    char escaped[3 * PATH_BYTES_MAX], *end = escaped;
    json_t *valid = json_string(path);

    if (valid == NULL && strlen(path) < PATH_BYTES_MAX) {
        for (; *path != '\0'; path++)
            if ((unsigned char)*path >= 0x80 || *path == '%')
                end = ascii_put_percent(end, *path);
            else
                *end++ = *path;
        jsonw_put_string(w, "escapedPath", bytes_of(escaped, (size_t)(end - escaped)));
    }
    json_decref(valid);
}

static void put_result(const struct upload *u, struct jsonw *w, const char *path, const char *below, int status, uint64_t size,
                       const struct stored *s)
{
    char fid[FID_TEXT_MAX], address[ADDR_TEXT_MAX], url[ADDR_TEXT_MAX + FID_TEXT_MAX + 1];

    jsonw_object(w);
    jsonw_put_str(w, "fileName", basename(path));
    if (status == 0) {
        fid_format(&s->fid, fid);
        addr_format(s->addr, address);
        snprintf(url, sizeof url, "%s/%s", address, fid);
        jsonw_put_str(w, "url", url);
        jsonw_put_str(w, "fid", fid);
        jsonw_put_u64(w, "size", size);
        jsonw_put_str(w, "fileUrl", url); /* what release 0.76 of SeaweedFS called it */
        if (!server_returns_time(u, size))
            jsonw_put_i64(w, "mtime", u->modified_s);
    } else {
        jsonw_put_str(w, "error", tool_last_complaint());
    }
    if (below != NULL)
        jsonw_put_str(w, "path", below);
    put_exact_path(w, below != NULL ? below : basename(path));
    jsonw_object_end(w);
}

/* below: the path from the folder of -dir on, or NULL. */
static int upload_into(struct upload *u, const char *path, const char *below, struct jsonw *w)
{
    struct stored s = {.addr = NULL};
    uint64_t size = 0;
    int status = store_file(u, path, &size, &s);
    put_result(u, w, path, below, status, size, &s);
    return status;
}

static int print_array(struct jsonw *w)
{
    struct bytes text;
    int status = 0;
    jsonw_array_end(w);
    if (jsonw_done(w, &text) != 0 || printf("%.*s\n", (int)text.n, text.p) < 0 || fflush(stdout) != 0)
        status = tool_complain(TOOL, "cannot print what was stored");
    jsonw_release(w);
    return status;
}

static int upload_files(struct upload *u, int argc, char **argv)
{
    struct jsonw w;
    int status = 0;
    jsonw_init(&w, false);
    jsonw_array(&w);
    for (int i = 0; i < argc; i++)
        status |= upload_into(u, argv[i], NULL, &w);
    return print_array(&w) | status;
}

static int upload_found(struct upload *u, const char *path)
{
    struct jsonw w;
    int status;
    jsonw_init(&w, false);
    jsonw_array(&w);
    status = upload_into(u, path, path + strlen(u->o->dir) + 1, &w);
    return print_array(&w) | status;
}

static bool is_asked_for(const struct upload *u, const char *name)
{
    return u->o->include == NULL || u->o->include[0] == '\0' || fnmatch(u->o->include, name, 0) == 0;
}

/* Links to folders are not followed: they may lead in a circle.  Once ids cannot be printed, a file that is stored is lost. */
static int upload_folder(struct upload *u, const char *dir, int depth)
{
    struct dirent **entries;
    int status = 0, n;

    if (depth > DEPTH_MAX)
        return tool_complain(TOOL, "folder '%s' is more than %d deep", dir, DEPTH_MAX);
    n = scandir(dir, &entries, NULL, alphasort);
    if (n == -1)
        return tool_complain(TOOL, "cannot read folder '%s': %s", dir, strerror(errno));
    for (int i = 0; i < n && ferror(stdout) == 0; i++) {
        char path[PATH_BYTES_MAX];
        const char *name = entries[i]->d_name;
        struct stat st;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
            continue;
        if (snprintf(path, sizeof path, "%s/%s", dir, name) >= (int)sizeof path)
            status |= tool_complain(TOOL, "path of '%s' is too long", name);
        else if (lstat(path, &st) == 0 && S_ISDIR(st.st_mode))
            status |= upload_folder(u, path, depth + 1);
        else if (!is_asked_for(u, name))
            continue;
        else if (stat(path, &st) != 0)
            status |= tool_complain(TOOL, "cannot read '%s': %s", path, strerror(errno));
        else if (S_ISREG(st.st_mode))
            status |= upload_found(u, path);
        else
            tool_complain(TOOL, "'%s' is left out: it is %s", path, S_ISDIR(st.st_mode) ? "a link to a folder" : "no regular file");
    }
    for (int i = 0; i < n; i++)
        free(entries[i]);
    free(entries);
    return status;
}

int tool_upload(const struct tool_options *o, int argc, char **argv)
{
    bool folder = o->dir != NULL && o->dir[0] != '\0';
    struct upload u = {.o = o};
    int status = 0;

    if (argc == 0 && !folder)
        return tool_usage(TOOL, "name files, or a folder with -dir");
    u.client = tool_client(TOOL, o);
    if (u.client == NULL)
        return 1;
    make_texts(&u);
    if (folder)
        status |= upload_folder(&u, o->dir, 0);
    if (argc > 0)
        status |= upload_files(&u, argc, argv);
    sync_client_free(u.client);
    free(u.buffer);
    return status;
}
