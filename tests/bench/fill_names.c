/* Fills a bucket or a file system for sizes.py, at a small part of the cost of requests.
 *
 *   fill_names needles DIRECTORY COUNT   writes volumes with the contents of COUNT objects, while the server is stopped
 *   fill_names objects MASTERS COUNT     adds these objects to the only bucket of the only partition
 *   fill_names files MASTERS COUNT       adds empty files, in directories of 1,000, to the only file system, which is empty
 *
 * The rows go straight into tables of the last level, where compactions would have left most of them.  A transaction
 * then sets the counters.  sizes.py has the same names, and `dfs s3 check` and `dfs fs check` must pass. */
#include <inttypes.h>
#include <limits.h>
#include <sys/stat.h>
#include <time.h>

#include "gateway/fs/store/quotas.h"
#include "gateway/fs/store/rows.h"
#include "gateway/map/manifest.h"
#include "gateway/s3/store/rows.h"
#include "needle/crc.h"
#include "needle/idx.h"
#include "needle/needle.h"
#include "needle/superblock.h"
#include "net/pb/s3.pb-c.h"
#include "net/sys/rand.h"
#include "tests/bench/fill.h"

#define TABLE_BYTES         (2u << 20)
#define BLOCK_BYTES         (16u << 10)
#define KEY_BYTES           100u
#define FIRST_VOLUME        1000u
#define FIRST_NEEDLE        (UINT64_C(1) << 32)
#define NEEDLES_PER_VOLUME  250000u
#define SCATTER             UINT64_C(2654435761) /* a prime above every count */
#define FILES_PER_DIRECTORY 1000u
#define CONTENT             "x"
#define CONTENT_MD5         "\x9d\xd4\xe4\x61\x26\x8c\x80\x34\xf5\xc8\x56\x4e\x15\x5c\x67\xa6"

static uint64_t count, now_s;

/* ---- needles ---- */

static struct fid needle_id(uint64_t number)
{
    return (struct fid){.volume_id = (uint32_t)(FIRST_VOLUME + number / NEEDLES_PER_VOLUME),
                        .key = FIRST_NEEDLE + number,
                        .cookie = (uint32_t)rand_mix64(number) | 1u};
}

static FILE *create_file(const char *directory, uint32_t volume, const char *extension)
{
    char path[PATH_MAX];

    snprintf(path, sizeof path, "%s/s3_%u.%s", directory, volume, extension);
    FILE *f = fopen(path, "wbx");
    must(f != NULL ? 0 : DFS_EIO, "create a volume");
    return f;
}

/* volume/engine/files/version_table.c has the format. */
static void write_version(FILE *ver, uint64_t offset, const struct needle *n)
{
    uint8_t entry[32];
    uint8_t binding[14] = {0};

    be64_put(entry, offset);
    be64_put(entry + 8, n->append_at_ns);
    be32_put(entry + 16, n->cookie);
    be32_put(entry + 20, n->checksum);
    be32_put(entry + 24, n->data_bytes);
    be64_put(binding, n->key);
    be32_put(binding + 8, n->body_bytes);
    be32_put(entry + 28, crc32c(crc32c(0, entry, 28), binding, sizeof binding));
    fwrite(entry, 1, sizeof entry, ver);
}

static void close_file(FILE *f)
{
    bool has_failed = ferror(f) != 0;

    has_failed |= fclose(f) != 0;
    must(has_failed ? DFS_EIO : 0, "write a volume");
}

/* Returns the size of the record. */
static uint64_t write_needle(FILE *dat, FILE *idx, FILE *ver, uint64_t offset, uint64_t number)
{
    static uint8_t trail[NEEDLE_TRAILER_MAX];
    uint8_t head[NEEDLE_HEADER_BYTES + 4];
    uint8_t row[IDX_ROW_BYTES_MAX];
    struct fid id = needle_id(number);
    struct needle n = {.cookie = id.cookie,
                       .key = id.key,
                       .data_bytes = 1,
                       .flags = NEEDLE_HAS_LAST_MODIFIED,
                       .last_modified_s = S3_CHUNK_DATE_S,
                       .checksum = needle_checksum_for(NEEDLE_V3, crc32c(0, CONTENT, 1)),
                       .append_at_ns = (now_s - 60) * 1000000000 + number};

    must(needle_body_bytes(NEEDLE_V3, &n, &n.body_bytes), "encode a needle");
    uint64_t bytes = fwrite(head, 1, needle_encode_head(NEEDLE_V3, &n, head), dat);
    bytes += fwrite(CONTENT, 1, 1, dat);
    bytes += fwrite(trail, 1, needle_encode_trail(NEEDLE_V3, &n, trail), dat);
    struct idx_row entry = {.key = n.key, .offset = needle_offset_of(offset), .size = n.body_bytes};
    fwrite(row, 1, idx_row_encode(5, &entry, row), idx);
    write_version(ver, offset, &n);
    return bytes;
}

static void write_volumes(const char *directory)
{
    for (uint64_t first = 0; first < count; first += NEEDLES_PER_VOLUME) {
        FILE *dat = create_file(directory, needle_id(first).volume_id, "dat");
        FILE *idx = create_file(directory, needle_id(first).volume_id, "idx");
        FILE *ver = create_file(directory, needle_id(first).volume_id, "ver");
        uint8_t superblock[SUPERBLOCK_BYTES];

        superblock_encode(&(struct superblock){.version = NEEDLE_V3}, superblock);
        uint64_t offset = fwrite(superblock, 1, sizeof superblock, dat);
        for (uint64_t number = first; number < min_u64(count, first + NEEDLES_PER_VOLUME); number++)
            offset += write_needle(dat, idx, ver, offset, number);
        close_file(dat);
        close_file(idx);
        close_file(ver);
    }
}

/* ---- tables ---- */

static struct lsm_manifest tree;
static struct lsm_builder builder = {.block_bytes = BLOCK_BYTES};

static void on_load(void *, struct bytes manifest)
{
    journal_loaded(journal, lsm_manifest_decode(manifest, &tree), NULL);
}

static void on_report(void *, struct journal_report *)
{
}

static void on_stored(struct journal_write *write)
{
    on_event(write);
}

static void store_table(void)
{
    struct lsm_level *level = &tree.levels[LSM_LEVELS - 1];
    struct lsm_table *table;

    must(lsm_builder_finish(&builder, &table), "build a table");
    struct bytes blob = bytes_of(builder.data.out.p, builder.data.out.n);
    struct journal_write write = {.pieces = &blob, .piece_count = 1, .done = on_stored};
    must(journal_write_blob(journal, &write), "write a table");
    await_event("store a table");
    table->needle = write.needle;
    must(lsm_level_insert(level, level->count, table), "list a table");
    lsm_builder_release(&builder);
}

/* The keys ascend. */
static void add_row(struct bytes key, struct bytes value)
{
    if (builder.data.out.n >= TABLE_BYTES)
        store_table();
    must(lsm_builder_add(&builder, &(struct lsm_entry){.key = key, .value = value}), "add a row");
}

/* The result is valid until the next call. */
static struct bytes packed(const ProtobufCMessage *message)
{
    static uint8_t buffer[1024];

    return bytes_of(buffer, protobuf_c_message_pack(message, buffer));
}

static void ingest(uint64_t id, void (*add_rows)(void))
{
    static struct journal_ops ops = {.load = on_load, .checkpoint = on_event, .report = on_report};
    struct lsm_buffer manifest = {0};

    take_journal(id, &ops);
    must(tree.levels[LSM_LEVELS - 1].count == 0 ? 0 : DFS_EEXIST, "fill a map twice");
    journal_want_checkpoint(journal);
    await_event("begin a checkpoint");
    add_rows();
    store_table();
    must(lsm_manifest_encode(&tree, &manifest), "encode the manifest");
    must(journal_checkpoint_finish(journal, bytes_of(manifest.p, manifest.n)), "finish the checkpoint");
    await_event("commit the checkpoint");
    release_journal();
    lsm_buffer_release(&manifest);
    lsm_manifest_release(&tree);
}

static void on_transacted(struct map_call *, int rc, struct bytes)
{
    must(rc, "set the counters");
}

static void transact(uint64_t id, int (*run)(struct map_call *call, struct map_txn *t))
{
    must(journal_admin_transact(&admin, id, &(struct map_call){.run = run, .done = on_transacted}), "run a transaction");
}

/* ---- objects ---- */

static uint64_t bucket;

static int count_objects(struct map_call *, struct map_txn *t)
{
    S3__Usage usage = S3__USAGE__INIT;
    struct map_cursor *cursor;
    struct row_key k;
    struct bytes key, value;
    int rc = map_scan(t, row_begin(&k, ROW_BUCKET), BYTES_NONE, &cursor);

    if (rc == 0)
        rc = map_next(cursor, &key, &value);
    if (rc != 0 || key.p[0] != ROW_BUCKET)
        return rc != 0 ? rc : DFS_ENOTFOUND;
    bucket = be64_get(key.p + 1);
    usage.objects = count;
    usage.bytes = count;
    map_put(t, row_of_number(&k, ROW_USAGE, bucket), packed(&usage.base));
    return 0;
}

/* Neighbours in the bucket are far apart in the volumes.  The map gives out only higher numbers than those of these
 * bodies. */
static void add_objects(void)
{
    S3__Chunk chunk = S3__CHUNK__INIT;
    S3__Object object = S3__OBJECT__INIT;
    char name[KEY_BYTES];
    struct row_key k;

    chunk.size = 1;
    object.size = 1;
    object.md5 = fs_binary(BYTES_LIT(CONTENT_MD5));
    object.time_s = now_s;
    object.owner = (char *)"admin";
    object.is_null = true;
    object.chunk = &chunk;
    object.born = journal_born(journal);
    memset(name, 'k', sizeof name);
    for (uint64_t i = 0; i < count; i++) {
        uint64_t number = i * SCATTER % count;
        struct fid id = needle_id(number);

        name[snprintf(name, sizeof name, "%010" PRIu64, i)] = 'k';
        chunk.volume = id.volume_id;
        chunk.key = id.key;
        chunk.cookie = id.cookie;
        object.version = (UINT64_C(1) << 50) + number;
        object.body = object.version;
        add_row(row_of_key(&k, ROW_OBJECT, bucket, bytes_of(name, sizeof name)), packed(&object.base));
    }
}

/* ---- files ---- */

static uint64_t directory_count(void)
{
    return count / FILES_PER_DIRECTORY;
}

/* The directories are the first entries, and the files follow. */
static uint64_t inode_of(uint64_t entry)
{
    return (entry + 2) << FS_TAG_BITS;
}

static uint64_t directory_of(uint64_t entry)
{
    return entry < directory_count() ? FS_ROOT_ID : inode_of((entry - directory_count()) / FILES_PER_DIRECTORY);
}

static uint32_t mode_of(uint64_t entry)
{
    return entry < directory_count() ? S_IFDIR | 0755 : S_IFREG | 0644;
}

static struct bytes name_of(uint64_t entry, char out[32])
{
    uint64_t number = entry < directory_count() ? entry : entry - directory_count();

    return bytes_of(out, (size_t)snprintf(out, 32, "name-%015" PRIu64, number));
}

static void add_files(void)
{
    Fs__Inode inode = FS__INODE__INIT;
    Fs__InodeRow row = FS__INODE_ROW__INIT;
    char value[FS_NAME_VALUE_BYTES];
    char name[32];
    struct row_key k;

    for (uint64_t entry = 0; entry < directory_count() + count; entry++)
        add_row(row_of_key(&k, FS_ROW_NAME, directory_of(entry), name_of(entry, name)),
                fs_name_value(value, inode_of(entry), mode_of(entry)));
    inode.atime_s = inode.mtime_s = inode.ctime_s = (int64_t)now_s;
    row.inode = &inode;
    for (uint64_t entry = 0; entry < directory_count() + count; entry++) {
        inode.version = (UINT64_C(1) << 50) + entry;
        inode.mode = mode_of(entry);
        inode.links = S_ISDIR(inode.mode) ? 2 : 1;
        inode.atime_ns = inode.mtime_ns = inode.ctime_ns = (uint32_t)(rand_mix64(entry) % 1000000000);
        row.directory = directory_of(entry);
        row.name = fs_binary(name_of(entry, name));
        row.entries = S_ISDIR(inode.mode) ? FILES_PER_DIRECTORY : 0;
        add_row(row_of_number(&k, FS_ROW_INODE, inode_of(entry)), packed(&row.base));
    }
}

static int count_files(struct map_call *, struct map_txn *t)
{
    Fs__Counters counters = FS__COUNTERS__INIT;
    struct arena arena = {0};
    Fs__InodeRow *root;
    struct row_key k;
    struct bytes value;
    int rc = map_get(t, row_of_number(&k, FS_ROW_INODE, FS_ROOT_ID), &value);

    if (rc != 0)
        return rc;
    must(fs_inode_decode(&arena, value, &root), "decode the root directory");
    root->entries = directory_count();
    root->inode->links = (uint32_t)(2 + directory_count());
    map_put(t, row_of_number(&k, FS_ROW_INODE, FS_ROOT_ID), packed(&root->base));
    arena_release(&arena);

    counters.files = directory_count() + count;
    counters.last_number = counters.files + 1;
    counters.metadata_bytes = (int64_t)(counters.files * (FS_INODE_COST + FS_NAME_COST));
    fs_counters_seal(&counters);
    map_put(t, row_begin(&k, FS_ROW_COUNTERS), packed(&counters.base));
    return 0;
}

int main(int argc, char **argv)
{
    count = argc == 4 ? strtoull(argv[3], NULL, 10) : 0;
    now_s = (uint64_t)time(NULL);
    const char *what = count > 0 && count < SCATTER && count % FILES_PER_DIRECTORY == 0 ? argv[1] : "";

    if (strcmp(what, "needles") == 0) {
        write_volumes(argv[2]);
    } else if (strcmp(what, "objects") == 0) {
        uint64_t id = find_journal(argv[2], JOURNAL_KIND_MAP);

        transact(id, count_objects);
        ingest(id, add_objects);
    } else if (strcmp(what, "files") == 0) {
        uint64_t id = find_journal(argv[2], JOURNAL_KIND_FS);

        ingest(id, add_files);
        transact(id, count_files);
    } else {
        fprintf(stderr, "usage: fill_names needles DIRECTORY COUNT | objects MASTERS COUNT | files MASTERS COUNT\n"
                        "COUNT is a multiple of 1000.\n");
        return 2;
    }
    return 0;
}
