/* Appending and reading ids. */
#include "bench/list_file.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "needle/array.h"
#include "needle/err.h"
#include "net/sys/text_file.h"

#define LINE_MAX_BYTES 4096u
#define HEAD_LINE "# dfs benchmark: size="
#define SUBMIT_LINE "# dfs benchmark: submit"
#define USUAL_STEM "benchmark_list"
#define ABOUT_SUFFIX ".about"

int list_fail(char error[LIST_FILE_ERROR_MAX], int rc, const char *fmt, ...)
{
    va_list ap;
    va_start(ap, fmt);
    vsnprintf(error, LIST_FILE_ERROR_MAX, fmt, ap);
    va_end(ap);
    return rc;
}

/* ---- the file beside it ---- */

static char *about_path(const char *path)
{
    char *about;

    return asprintf(&about, "%s" ABOUT_SUFFIX, path) == -1 ? NULL : about;
}

/* lines begins with an id of the list.  Best effort: without it the list passes for a foreign one. */
static void write_about(const struct list_file *f, struct bytes lines)
{
    const char *end = memchr(lines.p, '\n', lines.n);
    FILE *out = end != NULL ? fopen(f->about, "we") : NULL;

    if (out == NULL)
        return;
    if (f->submit)
        fputs(SUBMIT_LINE, out);
    else
        fprintf(out, HEAD_LINE "%" PRIu64, f->size_bytes);
    fprintf(out, " id=%.*s\n", (int)(end - lines.p), lines.p);
    fclose(out);
}

/* What stands beside a list; false: nothing that can be believed. */
static bool read_about(const char *path, uint64_t *size_bytes, bool *submit, struct fid *of)
{
    char line[128] = "", *id, *about = about_path(path);
    FILE *in = about != NULL ? fopen(about, "re") : NULL;
    int end = 0;

    free(about);
    if (in == NULL)
        return false;
    (void)!fgets(line, sizeof line, in);
    fclose(in);
    (void)sscanf(line, SUBMIT_LINE " id=%n", &end);
    *submit = end != 0;
    if (!*submit && (sscanf(line, HEAD_LINE "%" SCNu64 " id=%n", size_bytes, &end) != 1 || end == 0))
        return false;
    id = line + end;
    id[strcspn(id, "\n")] = '\0';
    return fid_parse(bytes_str(id), of) == 0;
}

/* ---- writing ---- */

int list_file_create(struct list_file *f, const char *path, uint64_t size_bytes, char error[LIST_FILE_ERROR_MAX])
{
    struct stat st;
    int rc, saved;

    *f = (struct list_file){.size_bytes = size_bytes};
    f->fd = open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644);
    if (f->fd == -1) {
        saved = errno;
        return list_fail(error, dfs_err_from_errno(saved), "cannot write list '%s': %s; choose another file with -list", path,
                         strerror(saved));
    }
    /* Locked before it is emptied: the loser of two runs must not destroy the winner's list. */
    if (flock(f->fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK) {
        rc = list_fail(error, DFS_EBUSY, "another run is writing list '%s'; choose another file with -list", path);
        goto close;
    }
    /* A pipe or a terminal is as good as a file, but cannot be emptied. */
    if (ftruncate(f->fd, 0) != 0 && errno != EINVAL) {
        saved = errno;
        rc = list_fail(error, dfs_err_from_errno(saved), "cannot truncate list '%s': %s", path, strerror(saved));
        goto close;
    }
    if (fstat(f->fd, &st) == 0 && S_ISREG(st.st_mode))
        f->about = about_path(path);
    return 0;
close:
    list_file_close(f);
    return rc;
}

int list_file_append(struct list_file *f, struct bytes lines)
{
    struct bytes all = lines;

    while (lines.n > 0) {
        ssize_t n = write(f->fd, lines.p, lines.n);
        if (n == -1 && errno == EINTR)
            continue;
        if (n == -1)
            return dfs_err_from_errno(errno);
        lines = bytes_of(lines.p + n, lines.n - (size_t)n);
    }
    if (f->about != NULL && all.n > 0 && !atomic_exchange(&f->about_written, true))
        write_about(f, all);
    return 0;
}

void list_file_close(struct list_file *f)
{
    if (f->fd != -1)
        close(f->fd);
    f->fd = -1;
    free(f->about);
    f->about = NULL;
}

/* ---- reading ---- */

void list_init(struct list *l)
{
    memset(l, 0, sizeof *l);
    l->foreign = true;
}

void list_release(struct list *l)
{
    free(l->fids);
    list_init(l);
}

int list_push(struct list *l, struct fid fid)
{
    if (!ARRAY_RESERVE(l->fids, l->cap, l->count + 1))
        return DFS_ENOMEM;
    l->fids[l->count++] = fid;
    return 0;
}

static void take_comment(struct list *l, struct bytes line, uint64_t number)
{
    char text[64];
    unsigned long long size;
    int end = 0;

    if (number != 1 || line.n >= sizeof text)
        return;
    memcpy(text, line.p, line.n);
    text[line.n] = '\0';
    if (sscanf(text, HEAD_LINE "%llu%n", &size, &end) == 1 && text[end] == '\0') {
        l->foreign = false;
        l->size_bytes = size;
    }
}

/* whole: the line has its end. */
static int take_line(struct list *l, struct bytes line, uint64_t number, bool whole)
{
    struct fid fid;

    line = text_trim(line);
    if (line.n == 0)
        return 0;
    if (line.p[0] == '#') {
        take_comment(l, line, number);
        return 0;
    }
    /* Our own lines all have an end, and the front of an id may look like another one. */
    if (!whole && !l->foreign)
        return 0;
    if (fid_parse_spelled(line, &fid) != 0)
        return whole ? DFS_EINVAL : 0;
    return list_push(l, fid);
}

static bool same_fid(const struct fid *a, const struct fid *b)
{
    return a->volume_id == b->volume_id && a->key == b->key && a->cookie == b->cookie;
}

bool list_equal(const struct list *a, const struct list *b)
{
    for (size_t i = 0; a->count == b->count && i < a->count; i++)
        if (!same_fid(&a->fids[i], &b->fids[i]))
            return false;
    return a->count == b->count;
}

/* What stands beside the list may be of one that was there before.  cut: the last line had no end, it may be the front of an id. */
static void look_beside(struct list *l, const char *path, bool cut)
{
    uint64_t size_bytes = 0;
    bool submit, matches = false;
    struct fid of;

    if (!l->foreign || !read_about(path, &size_bytes, &submit, &of))
        return;
    for (size_t i = 0; i < l->count && !matches; i++)
        matches = same_fid(&l->fids[i], &of);
    if (!matches)
        return;
    l->foreign = l->submit = submit;
    l->size_bytes = size_bytes;
    l->count -= cut;
}

int list_read(struct list *l, const char *path, char error[LIST_FILE_ERROR_MAX])
{
    char line[LINE_MAX_BYTES];
    uint64_t number = 0;
    size_t whole_lines = 0;
    int rc = 0;
    FILE *in = fopen(path, "re");

    if (in == NULL) {
        int saved = errno;
        return list_fail(error, dfs_err_from_errno(saved), "cannot read list '%s': %s; name the list of a run with -list", path,
                         strerror(saved));
    }
    while (rc == 0 && fgets(line, sizeof line, in) != NULL) {
        size_t n = strlen(line);
        bool whole = n > 0 && line[n - 1] == '\n';
        number++;
        if (!whole && !feof(in))
            rc = DFS_EINVAL;
        else
            rc = take_line(l, bytes_of(line, n), number, whole);
        if (whole)
            whole_lines = l->count;
    }
    if (rc == DFS_EINVAL)
        list_fail(error, rc, "line %" PRIu64 " of list '%s' is not a file id: '%.*s'", number, path,
                  (int)strnlen(line, strcspn(line, "\r\n") < 60 ? strcspn(line, "\r\n") : 60), line);
    else if (rc != 0)
        list_fail(error, rc, "cannot read list '%s': %s", path, dfs_err_text(rc));
    else if (ferror(in))
        rc = list_fail(error, DFS_EIO, "cannot read list '%s': %s", path, strerror(errno));
    fclose(in);
    if (rc == 0)
        look_beside(l, path, l->count > whole_lines);
    return rc;
}

/* The test has O_CREAT, because with it Linux may protect the files in /tmp even from root. */
static bool belongs_to_another_user(const char *path)
{
    struct stat st;

    if (lstat(path, &st) != 0 || st.st_uid == geteuid())
        return false;
    int fd = open(path, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0644);

    if (fd != -1)
        close(fd);
    return fd == -1;
}

void list_file_path(const char *given, bool will_write, char *out, size_t cap)
{
    const char *tmp = getenv("TMPDIR");
    char own[PATH_MAX];

    if (given != NULL && given[0] != '\0') {
        snprintf(out, cap, "%s", given);
        return;
    }
    if (tmp == NULL || tmp[0] == '\0')
        tmp = "/tmp";
    snprintf(out, cap, "%s/" USUAL_STEM ".txt", tmp);
    snprintf(own, sizeof own, "%s/" USUAL_STEM ".%u.txt", tmp, (unsigned)geteuid());
    if (belongs_to_another_user(out) && (will_write || access(own, F_OK) == 0))
        snprintf(out, cap, "%s", own);
}
