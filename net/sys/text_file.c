/* Maps as much as a text may have.  Only the pages that it fills take memory, and no copy of a key is left on the heap. */
#include "net/sys/text_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "needle/err.h"
#include "net/sys/stream.h"

static int fail(struct text_file *f, const char *path, int rc, const char *why)
{
    snprintf(f->error, sizeof f->error, "cannot read '%.300s': %s", path, why);
    return rc;
}

static int fail_with_errno(struct text_file *f, const char *path)
{
    return fail(f, path, dfs_err_from_errno(errno), strerror(errno));
}

static int map_pages(struct text_file *f, const char *path, size_t bytes)
{
    void *pages = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

    *f = (struct text_file){0};
    if (pages == MAP_FAILED)
        return fail_with_errno(f, path);
    (void)madvise(pages, bytes, MADV_DONTDUMP);
    f->text = pages;
    f->mapped_bytes = bytes;
    return 0;
}

/* A byte order mark may begin any line, because files are put together with cat. */
static int decode(struct text_file *f, const char *path)
{
    struct bytes rest = text_file_bytes(f);

    if (memchr(f->text, '\0', f->n) != NULL)
        return fail(f, path, DFS_EPROTO, "it " TEXT_IS_NOT_UTF8);
    for (f->n = 0; (rest = bytes_skip_bom(rest)).n != 0;) {
        size_t line_bytes = min_u64(strcspn(rest.p, "\n") + 1, rest.n);

        memmove(f->text + f->n, rest.p, line_bytes);
        f->n += line_bytes;
        rest = bytes_of(rest.p + line_bytes, rest.n - line_bytes);
    }
    f->text[f->n] = '\0';
    return 0;
}

static int read_path(struct text_file *f, const char *path, enum text_source source, ssize_t *n)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC | (source == TEXT_REGULAR_FILE ? O_NONBLOCK : 0)), rc = 0;
    struct stat st;

    if (fd == -1)
        return fail_with_errno(f, path);
    if (fstat(fd, &st) != 0)
        st.st_mode = 0;
    if (S_ISDIR(st.st_mode))
        rc = fail(f, path, DFS_EINVAL, "it is a directory (container engines create one if the file to mount is missing)");
    else if (source == TEXT_REGULAR_FILE && !S_ISREG(st.st_mode))
        rc = fail(f, path, DFS_EINVAL, "it is not a regular file");
    else if ((*n = stream_read_to_end(fd, f->text, f->mapped_bytes)) == -1)
        rc = fail_with_errno(f, path);
    close(fd);
    return rc;
}

int text_file_read(const char *path, enum text_source source, size_t max, struct text_file *out)
{
    char why[64];
    ssize_t n = 0;
    int rc = map_pages(out, path, max + 1);

    if (rc == 0 && source != TEXT_FILE_OR_INPUT)
        rc = read_path(out, path, source, &n);
    else if (rc == 0 && (n = stream_read_path(path, out->text, out->mapped_bytes)) == -1)
        rc = fail_with_errno(out, path);
    if (rc != 0)
        return rc;
    if ((size_t)n > max) {
        snprintf(why, sizeof why, "it is larger than %zu bytes", max);
        return fail(out, path, DFS_ETOOBIG, why);
    }
    out->n = (size_t)n;
    return decode(out, path);
}

int text_file_copy(const char *name, struct bytes content, struct text_file *out)
{
    int rc = map_pages(out, name, content.n + 1);

    if (rc != 0)
        return rc;
    memcpy(out->text, content.p, content.n);
    out->n = content.n;
    return decode(out, name);
}

void text_file_release(struct text_file *f)
{
    if (f->text != NULL)
        munmap(f->text, f->mapped_bytes);
    f->text = NULL;
}

static bool is_space(char c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

struct bytes text_trim(struct bytes text)
{
    text = bytes_skip_bom(text);
    while (text.n > 0 && is_space(text.p[0]))
        text = bytes_of(text.p + 1, text.n - 1);
    while (text.n > 0 && is_space(text.p[text.n - 1]))
        text.n--;
    return text;
}
