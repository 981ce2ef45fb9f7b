/* dfs ec join: builds an ordinary volume from shard files alone, for when every replica of a coded volume is lost. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "needle/crc.h"
#include "needle/erasure/manifest.h"
#include "needle/erasure/stub.h"
#include "needle/err.h"
#include "needle/fid.h"
#include "needle/idx.h"
#include "net/sys/disk.h"
#include "net/text/json_print.h"
#include "volume/engine/core/volume.h"
#include "volume/engine/files/volume_vif.h"
#include "volume/tools/console.h"
#include "volume/tools/tools.h"

#define TOOL       "ec join"
#define PATH_BYTES (VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX)
/* The .dat has this suffix until it is complete, so that no server opens it. */
#define UNFINISHED ".joining"

/* The last block of the content that one reader asked for. */
struct block {
    uint64_t number; /* counted from 1; 0 = none */
    int rc;
    uint8_t bytes[SHARD_BLOCK_BYTES];
};

struct join {
    struct console console;
    bool as_json;
    struct shard_manifest manifest;
    const char *paths[ERASURE_SHARDS_MAX]; /* NULL: the shard was not given */
    int fds[ERASURE_SHARDS_MAX];
    const char *first_path;
    struct block catalog, record;
    uint8_t others[ERASURE_SHARDS_MAX][SHARD_BLOCK_BYTES];

    char base[VOLUME_PATH_MAX];
    int dat_fd, idx_fd;
    unsigned offset_width;
    uint64_t dat_bytes, joined, lost;
};

/* Prints a line.  With -json it goes to standard error, because standard output has only the result. */
__attribute__((format(printf, 2, 3))) static void remark(struct join *j, const char *fmt, ...)
{
    FILE *out = j->as_json ? stderr : stdout;
    va_list ap;

    (void)console_clear(&j->console);
    va_start(ap, fmt);
    vfprintf(out, fmt, ap);
    va_end(ap);
    fputc('\n', out);
    fflush(out);
}

/* ---- the shards ---- */

static int read_footer(int fd, struct shard_manifest *out)
{
    uint8_t footer[SHARD_FOOTER_BYTES];
    uint64_t file_bytes;
    int rc = disk_size(fd, &file_bytes);

    if (rc == 0)
        rc = file_bytes < sizeof footer ? DFS_ECORRUPT : disk_read(fd, footer, sizeof footer, file_bytes - sizeof footer, NULL);
    if (rc == 0)
        rc = shard_manifest_decode_footer(bytes_of(footer, sizeof footer), out);
    return rc == 0 && shard_file_bytes(&out->geometry) != file_bytes ? DFS_ECORRUPT : rc;
}

/* Every shard has the block CRCs of all, so one intact copy is enough. */
static void try_block_crcs(struct join *j, int fd)
{
    struct shard_geometry g = j->manifest.geometry;
    size_t n = (size_t)shard_manifest_bytes(&g);
    uint8_t *stored = malloc(n);

    if (stored != NULL && disk_read(fd, stored, n, g.shard_bytes, NULL) == 0)
        (void)shard_manifest_decode(bytes_of(stored, n), &j->manifest);
    free(stored);
}

/* Skips a file that is no shard.  Returns the exit status. */
static int add_shard(struct join *j, const char *path)
{
    struct shard_manifest m;
    int fd = -1, status = 0, rc = disk_open(path, O_RDONLY, &fd);

    if (rc != 0)
        return console_error(&j->console, "cannot open '%s': %s", path, dfs_err_text(rc));
    rc = read_footer(fd, &m);
    if (rc == 0 && j->first_path == NULL) {
        j->first_path = path;
        j->manifest = m;
    }
    if (rc != 0) {
        remark(j, "skipping '%s', which has no usable manifest: %s", path, dfs_err_text(rc));
    } else if (!shard_manifest_same_set(&m, &j->manifest)) {
        status = console_error(&j->console, "'%s' and '%s' belong to different shard sets", j->first_path, path);
    } else if (j->paths[m.shard] != NULL) {
        remark(j, "skipping '%s', which is shard %u, as is '%s'", path, m.shard, j->paths[m.shard]);
    } else {
        if (j->manifest.table == NULL)
            try_block_crcs(j, fd);
        j->paths[m.shard] = path;
        j->fds[m.shard] = fd;
        fd = -1;
    }
    disk_close(&fd);
    return status;
}

static bool read_stored_block(const struct join *j, unsigned shard, uint64_t block, uint8_t *out)
{
    return j->paths[shard] != NULL && disk_read(j->fds[shard], out, SHARD_BLOCK_BYTES, block * SHARD_BLOCK_BYTES, NULL) == 0 &&
           shard_manifest_block_matches(&j->manifest, shard, block, out);
}

static int read_block(struct join *j, unsigned shard, uint64_t block, uint8_t *out)
{
    struct erasure_code code = j->manifest.geometry.code;
    uint8_t *blocks[ERASURE_SHARDS_MAX] = {0};
    struct erasure_coder coder;
    uint32_t intact = 0;

    if (read_stored_block(j, shard, block, out))
        return 0;
    for (unsigned i = 0; i < erasure_code_shards(code) && __builtin_popcount(intact) < code.data; i++) {
        blocks[i] = j->others[i];
        if (i != shard && read_stored_block(j, i, block, blocks[i]))
            intact |= 1u << i;
    }
    if (erasure_coder_init(&coder, code, intact, 1u << shard) != 0)
        return DFS_ECORRUPT;
    blocks[shard] = out;
    erasure_coder_run(&coder, blocks, SHARD_BLOCK_BYTES);
    return shard_manifest_block_matches(&j->manifest, shard, block, out) ? 0 : DFS_ECORRUPT;
}

/* Yields the content from `pos` to the end of its block, but at most `max` bytes.  They are valid until `b` is used again. */
static int view_content(struct join *j, struct block *b, uint64_t pos, uint64_t max, struct bytes *out)
{
    size_t skip = pos % SHARD_BLOCK_BYTES;
    struct shard_extent x;

    if (shard_locate(&j->manifest.geometry, pos, max, &x) != 0)
        return DFS_ECORRUPT;
    if (b->number != pos / SHARD_BLOCK_BYTES + 1) {
        b->number = pos / SHARD_BLOCK_BYTES + 1;
        b->rc = read_block(j, x.shard, x.offset / SHARD_BLOCK_BYTES, b->bytes);
    }
    *out = bytes_of(b->bytes + skip, (size_t)min_u64(max, SHARD_BLOCK_BYTES - skip));
    return b->rc;
}

static int read_stub(struct join *j, uint64_t index, struct stub *out)
{
    uint64_t pos = j->manifest.geometry.records_bytes + index * STUB_BYTES;
    uint8_t stored[STUB_BYTES];
    struct bytes part;

    for (size_t done = 0; done < sizeof stored; done += part.n) {
        if (view_content(j, &j->catalog, pos + done, sizeof stored - done, &part) != 0)
            return DFS_ECORRUPT;
        memcpy(stored + done, part.p, part.n);
    }
    return stub_decode(stored, j->manifest.set_id, out);
}

/* ---- the new volume ---- */

/* DFS_ECORRUPT: the shards cannot supply the record, and the next one overwrites what was written of it. */
static int append_record(struct join *j, const struct stub *stub)
{
    struct idx_row row = {stub->key, needle_offset_of(j->dat_bytes), stub->body_bytes};
    uint64_t total = stub_record_bytes(stub);
    uint8_t entry[IDX_ROW_BYTES_MAX];
    struct bytes part = BYTES_NONE;
    uint32_t crc = 0;
    size_t entry_bytes;
    int rc = j->dat_bytes + total > SUPERBLOCK_BYTES + j->manifest.geometry.records_bytes ? DFS_ECORRUPT : 0;

    for (uint64_t done = 0; done < total && rc == 0; done += part.n) {
        rc = view_content(j, &j->record, stub->content_offset + done, total - done, &part);
        if (rc == 0) {
            crc = crc32c(crc, part.p, part.n);
            rc = disk_write(j->dat_fd, part.p, part.n, j->dat_bytes + done);
        }
    }
    if (rc != 0 || crc != stub->record_crc)
        return rc != 0 ? rc : DFS_ECORRUPT;
    j->dat_bytes += total;
    entry_bytes = idx_row_encode(j->offset_width, &row, entry);
    return disk_write(j->idx_fd, entry, entry_bytes, j->joined++ * entry_bytes);
}

static int append_records(struct join *j)
{
    for (uint64_t i = 0; i < j->manifest.geometry.stub_count; i++) {
        char fid[FID_TEXT_MAX];
        struct stub stub;
        int rc;

        if (read_stub(j, i, &stub) != 0) {
            j->lost++;
            continue;
        }
        console_progress(&j->console, stub.content_offset);
        rc = append_record(j, &stub);
        if (rc == DFS_ECORRUPT) {
            fid_format(&(struct fid){j->manifest.volume_id, stub.cookie, stub.key}, fid);
            remark(j, "lost: %s", fid);
            j->lost++;
        } else if (rc != 0) {
            return rc;
        }
    }
    return 0;
}

static const char *path_of(const struct join *j, const char *suffix, char out[PATH_BYTES])
{
    snprintf(out, PATH_BYTES, "%s%s", j->base, suffix);
    return out;
}

static int write_volume(struct join *j, const char *dir)
{
    struct volume_vif vif = {.version = NEEDLE_V3, .offset_width = j->offset_width};
    char path[PATH_BYTES], final_path[PATH_BYTES];
    uint8_t superblock[SUPERBLOCK_BYTES];
    int rc = disk_mkdir(dir);

    superblock_encode(&(struct superblock){.version = NEEDLE_V3, .ttl = j->manifest.ttl}, superblock);
    j->dat_bytes = sizeof superblock;
    if (rc == 0)
        rc = disk_open(path_of(j, UNFINISHED, path), O_WRONLY | O_CREAT | O_TRUNC, &j->dat_fd);
    if (rc == 0)
        rc = disk_open(path_of(j, ".idx", path), O_WRONLY | O_CREAT | O_TRUNC, &j->idx_fd);
    if (rc == 0)
        rc = disk_write(j->dat_fd, superblock, sizeof superblock, 0);
    if (rc == 0)
        rc = append_records(j);
    if (rc == 0)
        rc = disk_truncate(j->dat_fd, j->dat_bytes);
    if (rc == 0)
        rc = disk_sync(j->dat_fd);
    if (rc == 0)
        rc = disk_sync(j->idx_fd);
    if (rc == 0)
        rc = volume_vif_write(path_of(j, ".vif", path), &vif);
    if (rc == 0)
        rc = disk_rename(path_of(j, UNFINISHED, path), path_of(j, ".dat", final_path));
    return rc != 0 ? rc : disk_sync_folder(dir);
}

static bool file_exists(const struct join *j, const char *suffix)
{
    char path[PATH_BYTES];
    struct stat st;

    return disk_stat(path_of(j, suffix, path), &st) == 0;
}

static void print_as_json(struct join *j)
{
    char path[PATH_BYTES];
    struct jsonw w;

    jsonw_init(&w, false);
    jsonw_object(&w);
    jsonw_put_u64(&w, "volume", j->manifest.volume_id);
    jsonw_put_str(&w, "path", path_of(j, ".dat", path));
    jsonw_put_u64(&w, "blobs", j->joined);
    jsonw_put_u64(&w, "lost", j->lost);
    jsonw_object_end(&w);
    (void)console_clear(&j->console);
    json_print(&w);
}

static void print_as_text(struct join *j)
{
    console_say(&j->console, "wrote %" PRIu64 " of %" PRIu64 " files to '%s.dat'", j->joined,
                j->manifest.geometry.stub_count, j->base);
    console_say(&j->console, "The shards have the files as they were encoded, without later deletes and writes. They never have "
                             "chunk lists or very small files.");
}

static int join_shards(struct join *j, const char *dir)
{
    const struct shard_manifest *m = &j->manifest;
    int rc, n = snprintf(j->base, sizeof j->base, "%s/%s%s%" PRIu32, dir, m->collection, m->collection[0] != '\0' ? "_" : "",
                         m->volume_id);

    if (n < 0 || (size_t)n >= sizeof j->base)
        return console_error(&j->console, "the name of the directory is too long");
    if (file_exists(j, ".dat") || (file_exists(j, ".idx") && !file_exists(j, UNFINISHED)))
        return console_error(&j->console, "'%s' already has files of volume %" PRIu32 "; give a new directory", dir, m->volume_id);
    j->offset_width = SUPERBLOCK_BYTES + m->geometry.records_bytes < idx_addressable_end(4) ? 4 : 5;
    j->console.total_bytes = m->geometry.records_bytes;
    rc = write_volume(j, dir);
    if (rc != 0)
        return console_error(&j->console, "cannot write the volume '%s': %s", j->base, dfs_err_text(rc));
    if (j->as_json)
        print_as_json(j);
    else
        print_as_text(j);
    if (j->lost != 0)
        return console_error(&j->console, "%" PRIu64 " files are lost, because fewer than %u shards are intact at their position",
                             j->lost, m->geometry.code.data);
    return 0;
}

int join_main(const struct file_tool_options *o, int argc, char **argv)
{
    struct join *j;
    int status;

    if (o->dirs[0] == '\0' || argc == 0)
        return console_usage(TOOL, "give -dir, a directory for the new volume, and the shard files");
    j = calloc(1, sizeof *j);
    if (j == NULL) {
        fprintf(stderr, "dfs " TOOL ": %s\n", dfs_err_text(DFS_ENOMEM));
        return 1;
    }
    j->as_json = o->json;
    j->dat_fd = j->idx_fd = -1;
    status = console_start(&j->console, TOOL);
    for (int i = 0; i < argc && status == 0; i++)
        status = add_shard(j, argv[i]);
    if (status == 0 && j->manifest.table == NULL)
        status = console_error(&j->console, "no file has an intact manifest");
    if (status == 0)
        status = join_shards(j, o->dirs);
    (void)console_clear(&j->console);
    for (unsigned i = 0; i < ERASURE_SHARDS_MAX; i++)
        if (j->paths[i] != NULL)
            disk_close(&j->fds[i]);
    disk_close(&j->dat_fd);
    disk_close(&j->idx_fd);
    shard_manifest_release(&j->manifest);
    free(j);
    return status;
}
