/* dfs export: the live files of volumes as GNU tar on standard output, each as "FID/NAME", or as "FID" when it has no name. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <tar.h>
#include <unistd.h>

#include "needle/err.h"
#include "needle/fid.h"
#include "net/gzip.h"
#include "net/sys/clock.h"
#include "net/text/ascii.h"
#include "volume/tools/tools.h"
#include "volume/tools/visit.h"

#define TAR_BLOCK 512u
#define TAR_NUMBER_MAX 077777777777ull
#define TAR_LONG_NAME 'L'
#define MANIFEST_MARK ".chunks"
#define ENTRY_NAME_MAX (FID_TEXT_MAX + sizeof MANIFEST_MARK + NEEDLE_NAME_MAX)

struct tar_header {
    char name[100], mode[8], uid[8], gid[8], size[12], time[12], sum[8], type, link[100], magic[8], rest[247];
};
static_assert(sizeof(struct tar_header) == TAR_BLOCK, "a header is one block");

static const char zeros[2 * TAR_BLOCK];

/* The cause of the first write that failed.  stdout does not keep it. */
static int write_errno;

static void put(const void *p, size_t n)
{
    if (n > 0 && fwrite(p, n, 1, stdout) != 1 && write_errno == 0)
        write_errno = errno;
}

static void put_entry(char type, struct bytes name, uint64_t time_s, struct bytes content)
{
    struct tar_header h = {.mode = "0000644", .uid = "0000000", .gid = "0000000", .type = type, .magic = "ustar  "};
    unsigned sum = 0;

    memcpy(h.name, name.p, min_u64(name.n, sizeof h.name));
    snprintf(h.size, sizeof h.size, "%011llo", content.n & TAR_NUMBER_MAX);
    snprintf(h.time, sizeof h.time, "%011" PRIo64, min_u64(time_s, TAR_NUMBER_MAX));
    memset(h.sum, ' ', sizeof h.sum);
    for (size_t i = 0; i < sizeof h; i++)
        sum += ((const uint8_t *)&h)[i];
    snprintf(h.sum, sizeof h.sum, "%06o", sum & 0777777);
    put(&h, sizeof h);
    put(content.p, content.n);
    put(zeros, (TAR_BLOCK - content.n % TAR_BLOCK) % TAR_BLOCK);
}

/* A stored name comes from a client, so it must not be able to escape the directory. */
static size_t name_entry(uint32_t volume_id, const struct needle *n, char out[ENTRY_NAME_MAX])
{
    char *p = out + fid_format(&(struct fid){volume_id, n->cookie, n->key}, out);

    if ((n->flags & NEEDLE_CHUNK_MANIFEST) != 0)
        p = stpcpy(p, MANIFEST_MARK);
    if (n->name.n > 0 && !bytes_eq(n->name, BYTES_LIT(".")) && !bytes_eq(n->name, BYTES_LIT(".."))) {
        *p++ = '/';
        for (size_t i = 0; i < n->name.n; i++)
            *p++ = n->name.p[i] == '/' || ascii_is_control(n->name.p[i]) ? '_' : n->name.p[i];
    }
    *p = '\0';
    return (size_t)(p - out);
}

static int put_file(uint32_t volume_id, const struct needle *n, struct bytes content)
{
    char name[ENTRY_NAME_MAX], *inflated = NULL;
    size_t name_n = name_entry(volume_id, n, name);

    if ((n->flags & NEEDLE_COMPRESSED) != 0 && gzip_looks_like(content)) {
        int rc = gzip_inflate_all(content, NEEDLE_BODY_MAX, &inflated, &content.n);

        if (rc != 0)
            return rc;
        content.p = inflated;
    }
    if (name_n >= sizeof((struct tar_header *)NULL)->name)
        put_entry(TAR_LONG_NAME, BYTES_LIT("././@LongLink"), 0, bytes_of(name, name_n + 1));
    put_entry(REGTYPE, bytes_of(name, name_n), n->last_modified_s != 0 ? n->last_modified_s : n->append_at_ns / 1000000000,
              content);
    free(inflated);
    return 0;
}

static int export_file(struct visit *v, const struct idx_row *row)
{
    struct record r;
    int rc = visit_read(v, row, &r);

    if (rc == 0)
        rc = needle_verify(&r.needle, r.data);
    if (rc == 0 && !needle_expired(v->info.version, &r.needle, clock_wall_s()))
        rc = put_file(v->info.id, &r.needle, r.data);
    if (rc != 0)
        visit_report_unreadable(v, row, rc);
    free(r.bytes);
    return ferror(stdout) != 0 ? DFS_ECANCELLED : 0;
}

static int export_volume(struct visit *v)
{
    if (v->info.shard_set != 0) {
        console_error(&v->console, "volume %u is erasure-coded, so its data is not here: export a backup of it, or decode it first",
                      v->info.id);
        return 0;
    }
    if (visit_load_warning(v)[0] != '\0')
        console_error(&v->console, "files of volume %u may be missing: %s", v->info.id, visit_load_warning(v));
    return visit_each_file(v, export_file);
}

int export_main(const struct file_tool_options *o, int argc, char **argv)
{
    struct visit v = {.volumes = o->volumes, .use = export_volume};

    if (argc == 0 || isatty(STDOUT_FILENO) == 1)
        return console_usage("export", "specify data directories or volume files, and send the output to a file or a pipe");
    if (console_start(&v.console, "export") != 0)
        return 1;
    for (int i = 0; i < argc; i++)
        visit_path(&v, argv[i]);
    put(zeros, sizeof zeros);
    if (fflush(stdout) != 0 || ferror(stdout) != 0)
        console_error(&v.console, "cannot write all of the archive: %s", strerror(write_errno != 0 ? write_errno : errno));
    return console_clear(&v.console);
}
