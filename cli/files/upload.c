/* dfs upload and dfs put: files, standard input, or all files below a directory; large ones in chunks behind a manifest.
 *
 * Prints what `weed upload` prints: one JSON array for the named files, one for each file of a directory.  A file that fails has
 * the error beside its name, a line on standard error, and its chunks are deleted again.  A signal fails the file that is being
 * read, and ends the process only when all results are printed. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <jansson.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/admin/tool_run.h"
#include "needle/check.h"
#include "needle/err.h"
#include "needle/needle.h"
#include "net/client/chunk_writer.h"
#include "net/client/object_form.h"
#include "net/http/http_util.h"
#include "net/sys/clock.h"
#include "net/sys/memory.h"
#include "net/sys/stream.h"
#include "net/text/ascii.h"
#include "net/text/jsonw.h"

#define DEPTH_MAX 64
#define PATH_BYTES_MAX 4096
#define MODIFIED_S_MAX ((1ll << 40) - 1) /* what a needle can hold */
#define FILE_BYTES_MAX (1ull << 31) /* without chunks */
#define STREAM_BYTES (1u << 20)     /* of a file without chunks that are in memory */
#define NOT_REGULAR "cannot read '%s': it is not a regular file; -dir stores a directory, and - a pipe"
#define OVERLAP_CHUNK_MAX (64u << 20) /* up to this size, one chunk is read while another is written */
#define GROWN_CHUNK_MAX (128u << 20)  /* of standard input; below the default limit of a volume server */
#define DELETE_WINDOW 8u
#define BATCH_FILES_MAX 64u          /* small files are stored side by side, so that they share flushes */
#define SMALL_FILE_BYTES (256u << 10)
#define UPLOAD_QUERY_MAX 128u
#define CACHE_CONTROL_MAX 255u
#define INTERRUPT_CHECK_MS 500      /* while the cluster or the input is waited for */
#define REPEAT_MS 500u              /* an earlier signal is part of the first: timeout(1) sends it to the child and its group */
#define GRACE_PARTS 20u             /* after a signal, the cluster has this part of -timeout to respond */

struct needle_write {
    struct object_op op;
    struct object_form form;
    char query[UPLOAD_QUERY_MAX + 48];
    char headers[sizeof((struct object_form){}.header_text) + CACHE_CONTROL_MAX + 32];
};

struct small_file {
    struct needle_write write;
    char path[PATH_BYTES_MAX];
    uint64_t size;
    time_t modified_s;
    char content[SMALL_FILE_BYTES];
};

struct upload {
    const char *tool;
    bool dash_is_input;     /* the word "-" means standard input, not a file */
    const struct tool_options *o;
    struct sync_client *client;
    char assign_query[512];
    char upload_query[UPLOAD_QUERY_MAX]; /* with its question mark */
    struct submit_servers servers;
    char *buffer;           /* STREAM_BYTES */
    struct jsonw *named;    /* the array of the named files; NULL while a directory is stored */
    struct small_file *batch;
    size_t batch_count, batch_limit;
    struct loop_timer check;
    uint64_t interrupted_ms; /* spent waiting for the cluster since a signal */

    /* The file that is being stored. */
    const char *path;       /* for standard input: the name to store, which may be "" */
    int fd;
    uint64_t size;
    time_t modified_s;
    bool read_failed;       /* and that was reported */
    uint64_t buffered_at;
    size_t buffered_bytes;
    struct chunk_writer chunks;
    int chunks_rc;          /* DFS_EAGAIN while the writer runs */
    struct delete_batch rollback;
};

/* What has become of a file. */
struct stored {
    struct fid fid;
    const struct addr *addr;
    uint64_t size;
    time_t modified_s;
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
    object_query_add(u->upload_query + 1, sizeof u->upload_query - 1, "ttl", o->ttl);
    object_query_add(u->upload_query + 1, sizeof u->upload_query - 1, "fsync", o->fsync ? "true" : "");
    u->upload_query[0] = '?';
}

static struct bytes mime_of(const char *name)
{
    struct bytes mime = http_mime_by_ext(http_name_ext(bytes_str(name)));
    return mime.p != NULL ? mime : BYTES_LIT("application/octet-stream");
}

static struct bytes query_or_none(const char *query)
{
    return bytes_str(query[1] != '\0' ? query : "");
}

static int print_array(const struct upload *u, struct jsonw *w)
{
    struct bytes text;
    int status = 0;
    jsonw_array_end(w);
    if (jsonw_done(w, &text) != 0 || printf("%.*s\n", (int)text.n, text.p) < 0 || fflush(stdout) != 0)
        status = tool_complain(u->tool, "cannot print what was stored");
    jsonw_release(w);
    return status;
}

/* ---- signals ---- */

static volatile sig_atomic_t noted_signal;

static void end_by(int signal_number)
{
    (void)signal(signal_number, SIG_DFL);
    (void)raise(signal_number);
}

static void on_signal(int signal_number)
{
    static uint64_t noted_ms;

    if (noted_signal == 0) {
        noted_ms = clock_mono_ms();
        noted_signal = signal_number;
    } else if (clock_mono_ms() - noted_ms >= REPEAT_MS) {
        end_by(signal_number);
    }
}

static void defer_signal(int signal_number)
{
    struct sigaction old, noting = {.sa_handler = on_signal, .sa_flags = SA_RESTART};

    if (sigaction(signal_number, NULL, &old) == 0 && old.sa_handler != SIG_IGN)
        (void)sigaction(signal_number, &noting, NULL);
}

static bool may_start_file(void)
{
    return noted_signal == 0 && ferror(stdout) == 0;
}

/* A dead cluster must not delay a signal.  With more chunks than the window, some are stored, and their deletion is awaited. */
static void on_check(void *arg)
{
    struct upload *u = arg;

    if (noted_signal != 0 && u->chunks.list.count <= u->chunks.window)
        u->interrupted_ms += INTERRUPT_CHECK_MS;
    if (u->o->timeout_ms != 0 && u->interrupted_ms > u->o->timeout_ms / GRACE_PARTS)
        http_client_stop(sync_client_objects(u->client)->http);
    loop_timer_set(&u->check, INTERRUPT_CHECK_MS);
}

/* ---- one needle ---- */

static bool has_ttl(const struct upload *u)
{
    return u->o->ttl != NULL && u->o->ttl[0] != '\0';
}

/* An empty needle has no metadata, a needle's time is unsigned, and Last-Modified is never later than the response. */
static bool server_returns_time(const struct upload *u, const struct stored *s)
{
    return s->size > 0 && s->modified_s > 0 && (uint64_t)s->modified_s <= clock_wall_s() && !has_ttl(u);
}

/* SeaweedFS's vacuum, and any volume of version 2, count a TTL from `ts`, so an old file would expire at once.  `mtime` is honored
 * only where that cannot happen. */
static void add_file_time(const struct upload *u, time_t modified_s, char *query, size_t cap)
{
    char text[24];

    if (modified_s <= 0 || modified_s > MODIFIED_S_MAX)
        return;
    snprintf(text, sizeof text, "%lld", (long long)modified_s);
    object_query_add(query, cap, has_ttl(u) ? "mtime" : "ts", text);
}

/* A signal counts as a failed read, so that nothing of the file remains. */
static bool has_read_failed(struct upload *u)
{
    if (noted_signal != 0 && !u->read_failed) {
        u->read_failed = true;
        tool_complain(u->tool, "interrupted: deleting any chunks that are stored so far");
    }
    return u->read_failed;
}

/* Reads exactly n bytes of the file.  Returns 0, or DFS_EIO after an error message. */
static int read_file(struct upload *u, uint64_t offset, char *out, size_t n)
{
    for (size_t got = 0; got < n;) {
        ssize_t r = pread(u->fd, out + got, n - got, (off_t)(offset + got));
        if (r == -1 && errno == EINTR)
            continue;
        if (r <= 0) {
            u->read_failed = true;
            tool_complain(u->tool, "cannot read '%s': %s", u->path, r == 0 ? "it has become shorter meanwhile" : strerror(errno));
            return DFS_EIO;
        }
        got += (size_t)r;
    }
    return 0;
}

static int stream_file(struct object_op *op, uint64_t at, struct bytes *out)
{
    struct upload *u = op->req.arg;

    if (at < u->buffered_at || at - u->buffered_at >= u->buffered_bytes) {
        u->buffered_at = at;
        u->buffered_bytes = u->size - at < STREAM_BYTES ? (size_t)(u->size - at) : STREAM_BYTES;
        if (has_read_failed(u) || read_file(u, at, u->buffer, u->buffered_bytes) != 0)
            return DFS_EIO;
    }
    *out = bytes_of(u->buffer + (at - u->buffered_at), u->buffered_bytes - (size_t)(at - u->buffered_at));
    return 0;
}

static void prepare_write(struct upload *u, struct needle_write *w, const char *path, time_t modified_s, struct bytes content,
                          bool is_manifest)
{
    const char *name = basename(path);

    snprintf(w->query, sizeof w->query, "%s", u->upload_query);
    add_file_time(u, modified_s, w->query + 1, sizeof w->query - 1);
    object_query_add(w->query + 1, sizeof w->query - 1, "cm", is_manifest ? "true" : "");
    w->op = (struct object_op){.req = {.kind = OBJECT_WRITE, .verb = "store", .assign_query = bytes_str(u->assign_query),
                                       .query = query_or_none(w->query), .submit = &u->servers}};
    object_form_init(&w->form, name, is_manifest ? BYTES_LIT("application/json") : mime_of(name));
    object_form_attach(&w->form, content, &w->op.req);
    if (u->o->cache_control[0] != '\0') { /* SeaweedFS's servers store it too under this name */
        snprintf(w->headers, sizeof w->headers, "%sSeaweed-Cache-Control: %s\r\n", w->form.header_text, u->o->cache_control);
        w->op.req.headers = bytes_str(w->headers);
    }
}

/* If content.p is NULL, content.n bytes are read from the file. */
static int store(struct upload *u, struct bytes content, bool is_manifest, struct stored *out)
{
    struct needle_write w;

    prepare_write(u, &w, u->path, u->modified_s, content, is_manifest);
    w.op.req.produce = stream_file;
    w.op.req.arg = u;
    u->buffered_bytes = 0;
    int rc = sync_object(u->client, &w.op);
    *out = (struct stored){w.op.fid, w.op.addr, u->size, u->modified_s};
    return rc == 0 ? 0 : u->read_failed ? 1 : tool_complain(u->tool, "%s", w.op.error);
}

/* ---- a file in chunks ---- */

static void feed_chunks(struct chunk_writer *w)
{
    struct upload *u = CONTAINER_OF(w, struct upload, chunks);
    char *room;

    for (size_t n; w->list.size < u->size && (n = chunk_writer_room(w, &room)) > 0;) {
        bool is_last = u->size - w->list.size <= n;

        n = is_last ? (size_t)(u->size - w->list.size) : n;
        if (!has_read_failed(u) && read_file(u, w->list.size, room, n) == 0)
            chunk_writer_commit(w, n);
        if (is_last || u->read_failed) { /* after a cancel, a chunk in flight could be stored behind its rollback */
            chunk_writer_finish(w);
            return;
        }
    }
}

static void on_chunks_stored(struct chunk_writer *w, int rc)
{
    struct upload *u = CONTAINER_OF(w, struct upload, chunks);

    u->chunks_rc = rc;
    loop_stop(loop_current());
}

/* Includes chunks whose write has failed: they may have arrived nevertheless. */
static bool prepare_rollback(struct delete_batch *b, uint32_t index, uint32_t, struct object_request *req)
{
    const struct chunk_writer *w = &CONTAINER_OF(b, struct upload, rollback)->chunks;

    req->fid = w->list.chunks[index].fid;
    req->addr = w->servers[index];
    return req->addr != NULL;
}

static int store_manifest(struct upload *u, struct stored *out)
{
    const char *name = basename(u->path);
    struct jsonw w;
    struct bytes json;
    int status;

    jsonw_init(&w, false);
    manifest_format(&u->chunks.list, name, mime_of(name), &w);
    if (jsonw_done(&w, &json) != 0)
        status = tool_complain(u->tool, "cannot store '%s': %s", name, dfs_err_text(DFS_ENOMEM));
    else
        status = store(u, json, true, out);
    jsonw_release(&w);
    return status;
}

/* The caller has set the sizes, the window and ready() in u->chunks. */
static int start_chunks(struct upload *u)
{
    struct chunk_writer *w = &u->chunks;

    w->each = (struct object_request){.verb = "store", .assign_query = bytes_str(u->assign_query),
                                      .query = query_or_none(u->upload_query)};
    w->name = u->path[0] != '\0' ? basename(u->path) : "chunk"; /* chunk_guard.h relies on the names */
    w->done = on_chunks_stored;
    u->chunks_rc = DFS_EAGAIN;
    if (chunk_writer_start(sync_client_objects(u->client), w) != 0)
        return tool_complain(u->tool, "cannot store '%s': %s", u->path, dfs_err_text(DFS_ENOMEM));
    return 0;
}

/* Waits for the writer.  Then it stores the manifest, or deletes the chunks. */
static int finish_chunks(struct upload *u, struct stored *out)
{
    struct chunk_writer *w = &u->chunks;

    while (u->chunks_rc == DFS_EAGAIN)
        loop_run(sync_client_objects(u->client)->loop);
    int status = has_read_failed(u) ? 1 : u->chunks_rc == 0 ? store_manifest(u, out) : tool_complain(u->tool, "%s", w->error);
    u->rollback = (struct delete_batch){.count = w->list.count, .window = DELETE_WINDOW, .prepare = prepare_rollback};
    if (status != 0)
        sync_delete_batch(u->client, &u->rollback);
    chunk_writer_release(w);
    return status;
}

static int store_chunks(struct upload *u, struct stored *out)
{
    if ((u->size - 1) / u->o->max_bytes >= MANIFEST_CHUNKS_MAX)
        return tool_complain(u->tool, "cannot store '%s' in more than %u chunks: raise -maxMB", u->path, MANIFEST_CHUNKS_MAX);
    u->chunks = (struct chunk_writer){.chunk_bytes = (size_t)u->o->max_bytes,
                                      .window = u->o->max_bytes <= OVERLAP_CHUNK_MAX ? 2 : 1, .ready = feed_chunks};
    if (start_chunks(u) != 0)
        return 1;
    feed_chunks(&u->chunks);
    return finish_chunks(u, out);
}

/* ---- standard input ---- */

/* Returns fewer than n bytes only at the end of the input, or after an error message. */
static size_t read_input(struct upload *u, char *out, size_t n)
{
    size_t got = 0;
    ssize_t r = 1;

    while (!has_read_failed(u) && got < n && r > 0) /* the signal may also have ended the writer of the input */
        if (stream_is_readable(STDIN_FILENO, INTERRUPT_CHECK_MS) && (r = stream_read(STDIN_FILENO, out + got, n - got)) > 0)
            got += (size_t)r;
    if (r == -1) {
        u->read_failed = true;
        tool_complain(u->tool, "cannot read standard input: %s", strerror(errno));
    }
    u->size += got;
    return got;
}

static void on_chunk_room(struct chunk_writer *)
{
    loop_stop(loop_current());
}

/* `head` has been read already.  The input may pause for any time, so it is read only while no request is in flight. */
static int store_input_chunks(struct upload *u, struct bytes head, struct stored *out)
{
    struct chunk_writer *w = &u->chunks;

    *w = (struct chunk_writer){.chunk_bytes = (size_t)u->o->max_bytes, .grown_bytes_max = GROWN_CHUNK_MAX, .window = 1,
                               .ready = on_chunk_room};
    if (start_chunks(u) != 0)
        return 1;
    while (u->chunks_rc == DFS_EAGAIN) {
        char *room;
        size_t cap = chunk_writer_room(w, &room), n = min_u64(cap, head.n);

        if (cap == 0) {
            loop_run(sync_client_objects(u->client)->loop);
            continue;
        }
        memcpy(room, head.p, n);
        head = bytes_of(head.p + n, head.n - n);
        n += read_input(u, room + n, cap - n);
        chunk_writer_commit(w, u->read_failed ? 0 : n);
        if (n < cap) {
            chunk_writer_finish(w);
            break;
        }
    }
    return finish_chunks(u, out);
}

/* One byte more than a chunk tells whether the input needs chunks. */
static int store_input(struct upload *u, struct stored *out)
{
    size_t cap = (size_t)u->o->max_bytes + 1;
    char *head = memory_io_buffer(cap);
    int status = 1;

    if (head == NULL)
        return tool_complain(u->tool, "%s", dfs_err_text(DFS_ENOMEM));
    u->path = u->o->name;
    u->size = 0;
    u->modified_s = (time_t)clock_wall_s();
    u->read_failed = false;
    size_t n = read_input(u, head, cap);
    if (!u->read_failed)
        status = n < cap ? store(u, bytes_of(head, n), false, out) : store_input_chunks(u, bytes_of(head, n), out);
    free(head);
    return status;
}

/* ---- a file ---- */

static int store_file(struct upload *u, const char *path, struct stored *out)
{
    struct stat st;
    int status;
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC); /* a pipe may have no writer */
    char byte;

    if (fd == -1)
        return tool_complain(u->tool, "cannot read '%s': %s", path, strerror(errno));
    if (fstat(fd, &st) != 0 || !S_ISREG(st.st_mode)) {
        status = tool_complain(u->tool, NOT_REGULAR, path);
    } else if (st.st_size == 0 && pread(fd, &byte, 1, 0) != 0) {
        status = tool_complain(u->tool, "cannot store '%s', which is not empty but reports size 0: copy it first", path);
    } else {
        u->path = path;
        u->fd = fd;
        u->size = (uint64_t)st.st_size;
        u->modified_s = st.st_mtime;
        u->read_failed = false;
        if (u->o->max_bytes > 0 && u->size > u->o->max_bytes)
            status = store_chunks(u, out);
        else if (u->size >= FILE_BYTES_MAX)
            status = tool_complain(u->tool, "cannot store '%s' in one piece: it is 2 GiB or larger; set -maxMB", path);
        else
            status = store(u, (struct bytes){.n = (size_t)u->size}, false, out);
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

static void put_result(const struct upload *u, struct jsonw *w, const char *path, const char *below, int status,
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
        jsonw_put_u64(w, "size", s->size);
        jsonw_put_str(w, "fileUrl", url); /* what release 0.76 of SeaweedFS called it */
        if (!server_returns_time(u, s))
            jsonw_put_i64(w, "mtime", s->modified_s);
    } else {
        jsonw_put_str(w, "error", tool_last_complaint());
    }
    if (below != NULL)
        jsonw_put_str(w, "path", below);
    put_exact_path(w, below != NULL ? below : basename(path));
    jsonw_object_end(w);
}

/* Each file of a directory has an array of its own.  One whose id cannot be printed is deleted, because nobody could find it. */
static int report(const struct upload *u, const char *path, int status, const struct stored *s)
{
    struct jsonw w;

    if (u->named != NULL) {
        put_result(u, u->named, path, NULL, status, s);
        return status;
    }
    if (ferror(stdout) == 0) {
        jsonw_init(&w, false);
        jsonw_array(&w);
        put_result(u, &w, path, path + strlen(u->o->dir) + 1, status, s);
        if (print_array(u, &w) == 0)
            return status;
    }
    struct object_op op = {.req = {.kind = OBJECT_DELETE, .fid = s->fid, .addr = s->addr}};

    return status == 0 && sync_object(u->client, &op) != 0 ? tool_complain(u->tool, "%s", op.error) : 1;
}

/* ---- many files ---- */

/* The batches grow, because the first assigns tell which servers take a file without one. */
static int store_batch(struct upload *u)
{
    struct object_op *ops[BATCH_FILES_MAX];
    int status = 0;

    if (u->batch_count == 0 || !may_start_file())
        return 0;
    for (size_t i = 0; i < u->batch_count; i++)
        ops[i] = &u->batch[i].write.op;
    sync_objects(u->client, ops, u->batch_count);
    for (size_t i = 0; i < u->batch_count; i++) {
        const struct small_file *f = &u->batch[i];
        const struct stored s = {ops[i]->fid, ops[i]->addr, f->size, f->modified_s};

        status |= report(u, f->path, ops[i]->rc == 0 ? 0 : tool_complain(u->tool, "%s", ops[i]->error), &s);
    }
    u->batch_count = 0;
    u->batch_limit = min_u64(2 * u->batch_limit, BATCH_FILES_MAX);
    return status;
}

/* False if the file is not small, or if anything is wrong with it, which store_file() then reports. */
static bool add_to_batch(struct upload *u, const char *path)
{
    struct small_file *f = &u->batch[u->batch_count];
    uint64_t limit = u->o->max_bytes > 0 ? min_u64(u->o->max_bytes, SMALL_FILE_BYTES) : SMALL_FILE_BYTES;
    struct stat st;
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);

    if (fd == -1)
        return false;
    bool is_read = fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && (uint64_t)st.st_size <= limit &&
                   pread(fd, f->content, sizeof f->content, 0) == st.st_size;
    close(fd);
    if (!is_read)
        return false;
    snprintf(f->path, sizeof f->path, "%s", path); /* open() has accepted its length */
    f->size = (uint64_t)st.st_size;
    f->modified_s = st.st_mtime;
    prepare_write(u, &f->write, f->path, f->modified_s, bytes_of(f->content, (size_t)f->size), false);
    u->batch_count++;
    return true;
}

/* The results keep the order of the files.  That of a small one may have to wait for store_batch(). */
static int upload_file(struct upload *u, const char *path)
{
    bool is_input = u->dash_is_input && strcmp(path, "-") == 0;
    struct stored s = {.addr = NULL};

    if (!is_input && add_to_batch(u, path))
        return u->batch_count == u->batch_limit ? store_batch(u) : 0;
    int status = store_batch(u);
    if (!may_start_file())
        return status;
    return status | report(u, is_input ? u->o->name : path, is_input ? store_input(u, &s) : store_file(u, path, &s), &s);
}

static int upload_files(struct upload *u, int argc, char **argv)
{
    struct jsonw w;
    int status = 0;
    jsonw_init(&w, false);
    jsonw_array(&w);
    u->named = &w;
    for (int i = 0; i < argc && may_start_file(); i++)
        status |= upload_file(u, argv[i]);
    status |= store_batch(u);
    u->named = NULL;
    return print_array(u, &w) | status;
}

static bool is_asked_for(const struct upload *u, const char *name)
{
    return u->o->include == NULL || u->o->include[0] == '\0' || fnmatch(u->o->include, name, 0) == 0;
}

/* Links to directories are not followed: they may lead in a circle. */
static int upload_directory(struct upload *u, const char *dir, int depth)
{
    struct dirent **entries;
    int status = 0, n;

    if (depth > DEPTH_MAX)
        return tool_complain(u->tool, "directory '%s' is nested more than %d levels deep", dir, DEPTH_MAX);
    n = scandir(dir, &entries, NULL, alphasort);
    if (n == -1)
        return tool_complain(u->tool, "cannot read directory '%s': %s", dir, strerror(errno));
    for (int i = 0; i < n && may_start_file(); i++) {
        char path[PATH_BYTES_MAX];
        const char *name = entries[i]->d_name;
        struct stat st;
        if (strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
            continue;
        if (snprintf(path, sizeof path, "%s/%s", dir, name) >= (int)sizeof path)
            status |= tool_complain(u->tool, "path of '%s' is too long", name);
        else if (lstat(path, &st) == 0 && S_ISDIR(st.st_mode))
            status |= upload_directory(u, path, depth + 1);
        else if (!is_asked_for(u, name))
            continue;
        else if (stat(path, &st) != 0)
            status |= tool_complain(u->tool, "cannot read '%s': %s", path, strerror(errno));
        else if (S_ISREG(st.st_mode))
            status |= upload_file(u, path);
        else
            tool_complain(u->tool, "'%s' is skipped: it is %s", path,
                          S_ISDIR(st.st_mode) ? "a link to a directory" : "not a regular file");
    }
    for (int i = 0; i < n; i++)
        free(entries[i]);
    free(entries);
    return status;
}

/* Returns what is wrong with the words and options that concern standard input, or NULL. */
static const char *check_input(const struct upload *u, int argc, char **argv)
{
    int inputs = 0;

    for (int i = 0; i < argc; i++)
        inputs += u->dash_is_input && strcmp(argv[i], "-") == 0;
    if (inputs == 0)
        return u->o->name[0] != '\0' ? "-name applies only to standard input, which is named as -" : NULL;
    if (inputs > 1)
        return "standard input (-) can be stored only once";
    if (u->o->max_bytes == 0)
        return "standard input has no known length, so -maxMB cannot be 0";
    if (strchr(u->o->name, '/') != NULL || strlen(u->o->name) > NEEDLE_NAME_MAX)
        return "-name takes a file name of at most 255 bytes, without a slash";
    return NULL;
}

static int run(const char *tool, bool dash_is_input, const struct tool_options *o, int argc, char **argv)
{
    bool has_dir = o->dir != NULL && o->dir[0] != '\0';
    struct upload u = {.tool = tool, .dash_is_input = dash_is_input, .o = o, .batch_limit = 1};
    const char *mistake = check_input(&u, argc, argv);
    int status = 0;

    if (argc == 0 && !has_dir)
        return tool_usage(tool, "name files, - for standard input, or a directory with -dir");
    if (mistake != NULL)
        return tool_usage(tool, mistake);
    if (strlen(o->cache_control) > CACHE_CONTROL_MAX || !http_is_value(bytes_str(o->cache_control)))
        return tool_usage(tool, "-cacheControl takes one line of at most 255 bytes");
    u.client = tool_client(tool, o);
    if (u.client == NULL)
        return 1;
    u.buffer = memory_io_buffer(STREAM_BYTES);
    u.batch = malloc(BATCH_FILES_MAX * sizeof *u.batch);
    if (u.buffer == NULL || u.batch == NULL) {
        status = tool_complain(tool, "%s", dfs_err_text(DFS_ENOMEM));
    } else {
        make_texts(&u);
        defer_signal(SIGINT);
        defer_signal(SIGTERM);
        defer_signal(SIGHUP);
        loop_timer_init(&u.check, sync_client_objects(u.client)->loop, on_check, &u);
        on_check(&u);
        if (has_dir)
            status |= upload_directory(&u, o->dir, 0);
        status |= store_batch(&u);
        if (argc > 0 && may_start_file())
            status |= upload_files(&u, argc, argv);
        loop_timer_release(&u.check);
        if (noted_signal != 0)
            end_by(noted_signal);
    }
    sync_client_free(u.client);
    free(u.batch);
    free(u.buffer);
    return status;
}

/* Release 184e384 stored a file that is named "-", and scripts may rely on that. */
int tool_upload(const struct tool_options *o, int argc, char **argv)
{
    return run("upload", o->name[0] != '\0' || access("-", F_OK) != 0, o, argc, argv);
}

/* Returns 0 if the word names something that can be stored, or 1 after a message. */
static int check_word(const char *word)
{
    struct stat st;

    if (strcmp(word, "-") == 0)
        return 0;
    if (access(word, R_OK) == 0 && stat(word, &st) == 0)
        return S_ISREG(st.st_mode) ? 0 : tool_complain("put", NOT_REGULAR, word);
    if (strstr(word, "://") != NULL)
        return tool_complain("put", "'%s' is not a local file; to store under a name, use an S3 client or a mount", word);
    return tool_complain("put", "cannot read '%s': %s", word, strerror(errno));
}

/* Prints the usual array, with the last complaint as the error of every file. */
static int reject_all(const struct tool_options *o, int argc, char **argv)
{
    const struct upload u = {.tool = "put", .o = o};
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_array(&w);
    for (int i = 0; i < argc; i++)
        put_result(&u, &w, argv[i], NULL, 1, NULL);
    (void)print_array(&u, &w);
    return 1;
}

int tool_put(const struct tool_options *o, int argc, char **argv)
{
    /* Unlike upload, it stores nothing if a word is wrong: that word may be meant as the destination. */
    for (int i = 0; i < argc; i++)
        if (check_word(argv[i]) != 0)
            return reject_all(o, argc, argv);
    return run("put", true, o, argc, argv);
}
