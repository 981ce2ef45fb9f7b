/* Fetches a volume into a backup directory, incrementally where possible, and verifies it. */
#include "volume/backup/replica_copy.h"

#include <fcntl.h>

#include "needle/crc.h"
#include "needle/err.h"
#include "net/pb/volume.pb-c.h"
#include "net/sys/disk.h"
#include "volume/engine/map/needle_map.h"
#include "volume/engine/open/dat_scan.h"
#include "volume/engine/raw/index_check.h"
#include "volume/engine/volume_vif.h"

#define SERVICE "/volume_server_pb.VolumeServer/"
#define COMPARED_BYTES 256u /* at the end of a file: they hold the time of the last record, to the nanosecond */
#define FINGERPRINTS_AT_ONCE 4096u
#define COPIED_AT_ONCE 65536u
#define HOLE_EDGES_BYTES 32768u /* disk_write_sparse() may write this much of a hole */

struct update {
    struct replica_copy *copy;
    const struct addr *server;
    struct backup_volume next;
    uint32_t version;
    bool copies_parts;
    bool appends;
    bool drops_dead; /* nothing is taken from the old files */
    int fd[ARRIVAL_FILES];
    struct index_check check;
};

/* Writing is the first half of the work, and verifying the second. */
static void show_progress(const struct update *u, unsigned half, uint64_t pos)
{
    uint64_t from = u->appends ? u->copy->volume.bytes[ARRIVAL_DAT] : 0;
    double share = (double)(pos - min_u64(pos, from)) / (double)(u->next.bytes[ARRIVAL_DAT] - from + 1);

    console_progress(u->copy->console, (uint64_t)((half + share) / 2 * (double)u->copy->due_bytes));
}

/* ---- the server ---- */

static int failed(struct update *u, int rc, const char *why)
{
    if (rc != 0)
        snprintf(u->copy->why, sizeof u->copy->why, "%s", why);
    return rc;
}

/* Hole punching frees space without a vacuum, so the backup would keep each record that it has ever fetched, and could outgrow the
 * disks that it is to be restored to. Once half of it is dead, the volume is fetched again, with its holes. */
static bool is_mostly_dead(const struct update *u, const VolumeServerPb__ReadVolumeFileStatusResponse *m)
{
    char path[PATH_MAX];
    struct stat st;

    if (m->punched_bytes == 0 || u->copy->takes_corrupt ||
        disk_stat(backup_dir_path(u->copy->backup_dir, &u->next, backup_suffixes[ARRIVAL_DAT], path), &st) != 0)
        return false;
    uint64_t stored_bytes = m->dat_file_size - min_u64(m->dat_file_size, m->punched_bytes);
    return (uint64_t)st.st_blocks * S_BLKSIZE > 2 * stored_bytes + m->file_count * HOLE_EDGES_BYTES;
}

static int ask_status(struct update *u)
{
    VolumeServerPb__ReadVolumeFileStatusRequest q = VOLUME_SERVER_PB__READ_VOLUME_FILE_STATUS_REQUEST__INIT;
    struct grpc_sync_call ask = {.to = u->server,
                                 .path = SERVICE "ReadVolumeFileStatus",
                                 .request = &q.base,
                                 .response_type = &volume_server_pb__read_volume_file_status_response__descriptor};
    ProtobufCMessage *response;

    q.volume_id = u->next.id;
    int rc = grpc_caller_call(u->copy->caller, &ask, &response);
    if (rc != 0)
        return failed(u, rc, ask.why);
    const VolumeServerPb__ReadVolumeFileStatusResponse *m = (const void *)response;
    uint32_t width = m->volume_info != NULL ? m->volume_info->bytes_offset : 0;
    addr_format(u->server, u->next.server);
    u->next.bytes[ARRIVAL_DAT] = m->dat_file_size;
    u->next.bytes[ARRIVAL_IDX] = m->idx_file_size;
    u->next.revision = m->compaction_revision;
    u->next.offset_width = width == 4 || width == 5 ? width : 0;
    u->version = m->version;
    u->copies_parts = m->copies_parts && u->next.offset_width != 0;
    u->drops_dead = is_mostly_dead(u, m);
    protobuf_c_message_free_unpacked(response, NULL);
    return 0;
}

/* Each file is written sequentially, so its CRC is computed along the way. */
static int write_piece(struct update *u, enum arrival_file file, struct bytes piece, uint64_t pos)
{
    if (file != ARRIVAL_VIF)
        u->next.crc[file] = crc32c((uint32_t)u->next.crc[file], piece.p, piece.n);
    return disk_write_sparse(u->fd[file], piece.p, piece.n, pos);
}

/* A byte range of a file on the server. It is stored in `memory` or, if that is NULL, at the same offset in `file`. */
struct range {
    struct update *update;
    const char *suffix;
    uint64_t pos, end;
    void *memory;
    enum arrival_file file;
};

static int take_piece(void *arg, const ProtobufCMessage *message)
{
    const VolumeServerPb__CopyFileResponse *m = (const void *)message;
    struct bytes piece = bytes_of(m->file_content.data, m->file_content.len);
    struct range *r = arg;
    int rc = 0;

    if (piece.n == 0 || piece.n > r->end - r->pos)
        return piece.n == 0 ? 0 : DFS_EPROTO;
    if (r->memory != NULL)
        r->memory = mempcpy(r->memory, piece.p, piece.n);
    else
        rc = write_piece(r->update, r->file, piece, r->pos);
    r->pos += piece.n;
    r->update->copy->fetched_bytes += piece.n;
    if (r->memory == NULL && r->file == ARRIVAL_DAT)
        show_progress(r->update, 0, r->pos);
    return rc;
}

static int fetch(struct range r)
{
    struct update *u = r.update;
    VolumeServerPb__CopyFileRequest q = VOLUME_SERVER_PB__COPY_FILE_REQUEST__INIT;
    struct grpc_sync_call ask = {.to = u->server,
                                 .path = SERVICE "CopyFile",
                                 .request = &q.base,
                                 .response_type = &volume_server_pb__copy_file_response__descriptor};
    bool is_vif = r.suffix == backup_suffixes[ARRIVAL_VIF]; /* of any length, or missing */

    q.volume_id = u->next.id;
    q.collection = u->next.collection;
    q.compaction_revision = (uint32_t)u->next.revision;
    q.ext = (char *)(uintptr_t)r.suffix;
    q.start_offset = r.pos;
    q.stop_offset = r.end;
    q.ignore_source_file_not_found = is_vif;
    q.ends_copy = is_vif;
    int rc = r.pos < r.end ? grpc_caller_each(u->copy->caller, &ask, take_piece, &r) : 0;
    return rc == 0 && r.pos < r.end && !is_vif ? failed(u, DFS_ESTALE, "a file has become shorter") : failed(u, rc, ask.why);
}

static int fetch_to_file(struct update *u, enum arrival_file file, uint64_t from, uint64_t to)
{
    return fetch((struct range){u, backup_suffixes[file], from, to, NULL, file});
}

/* ---- a replica that has only grown ---- */

static int open_file(struct update *u, enum arrival_file file, bool next)
{
    char path[PATH_MAX];

    disk_close(&u->fd[file]);
    backup_dir_path(u->copy->backup_dir, &u->next, (next ? backup_next_suffixes : backup_suffixes)[file], path);
    return disk_open(path, next ? O_RDWR | O_CREAT | O_TRUNC : O_RDWR, &u->fd[file]);
}

static bool is_same_before(struct update *u, enum arrival_file file, uint64_t end)
{
    char ours[COMPARED_BYTES], theirs[COMPARED_BYTES];
    size_t n = (size_t)min_u64(end, COMPARED_BYTES);

    if (disk_read(u->fd[file], ours, n, end - n, NULL) != 0)
        return false;
    if (!u->copies_parts) /* SeaweedFS: all or nothing */
        return u->next.bytes[file] == u->copy->volume.bytes[file];
    return fetch((struct range){u, backup_suffixes[file], end - n, end, theirs, file}) == 0 && memcmp(ours, theirs, n) == 0;
}

static bool has_only_grown(struct update *u)
{
    const struct backup_volume *old = &u->copy->volume;

    if (old->bytes[ARRIVAL_DAT] == 0 || old->revision != u->next.revision || strcmp(old->server, u->next.server) != 0)
        return false;
    for (enum arrival_file f = ARRIVAL_DAT; f <= ARRIVAL_IDX; f++)
        if (u->next.bytes[f] < old->bytes[f] || open_file(u, f, false) != 0 || !is_same_before(u, f, old->bytes[f]))
            return false;
    return is_same_before(u, ARRIVAL_DAT, SUPERBLOCK_BYTES);
}

static int append(struct update *u)
{
    int rc = 0;

    for (enum arrival_file f = ARRIVAL_DAT; f <= ARRIVAL_IDX && rc == 0; f++)
        rc = fetch_to_file(u, f, u->copy->volume.bytes[f], u->next.bytes[f]);
    return rc;
}

/* ---- rebuilding ---- */

struct build {
    struct update *update;
    struct needle_map *old_entries; /* the last record of each key */
    struct dat_scan old;
    uint64_t row;  /* current entry of the new index */
    uint64_t done; /* bytes of the new .dat written so far */
    uint8_t fingerprints[FINGERPRINTS_AT_ONCE][RAW_FINGERPRINT_BYTES];
};

static int note_old_entry(void *arg, const struct idx_row *row)
{
    struct build *b = arg;
    struct needle_value before;
    bool had;

    if (idx_row_deletes(row) || needle_offset_bytes(row->offset) >= b->old.file_bytes)
        return 0;
    return needle_map_put(b->old_entries, row->key, row->offset, row->size, &before, &had);
}

static int load_old(struct build *b, uint8_t version)
{
    const struct replica_copy *m = b->update->copy;
    unsigned width = m->volume.offset_width == 4 ? 4 : 5;
    int idx_fd = -1, rc = backup_dir_read_file(m->backup_dir, &m->volume, ARRIVAL_DAT, &b->old.fd);

    if (rc == 0)
        rc = dat_scan_init(&b->old, b->old.fd, version, m->volume.bytes[ARRIVAL_DAT]);
    if (rc == 0)
        rc = needle_map_memory_new(NULL, width, 0, &b->old_entries);
    if (rc == 0)
        rc = backup_dir_read_file(m->backup_dir, &m->volume, ARRIVAL_IDX, &idx_fd);
    if (rc == 0)
        rc = idx_file_each(idx_fd, width, 0, m->volume.bytes[ARRIVAL_IDX], note_old_entry, b);
    disk_close(&idx_fd);
    return rc;
}

static void release_old(struct build *b)
{
    needle_map_free(b->old_entries);
    dat_scan_release(&b->old);
    disk_close(&b->old.fd);
}

/* A changed .dat may have wrong names or types. But if no replica is intact, it may hold the last intact records. */
static bool trusts_old(const struct build *b)
{
    const struct replica_copy *m = b->update->copy;
    uint64_t crc;

    if (m->volume.has_crc == 0 || m->takes_corrupt ||
        (backup_file_crc(b->old.fd, m->volume.bytes[ARRIVAL_DAT], &crc) == 0 && crc == m->volume.crc[ARRIVAL_DAT]))
        return true;
    console_say(m->console, "Volume %u has changed in the backup and is fetched again: check the backup disk.", m->volume.id);
    return false;
}

/* Returns the offset of an intact record of this version in the old .dat, or 0. */
static uint64_t find_old(struct build *b, const struct idx_row *row, const uint8_t fingerprint[RAW_FINGERPRINT_BYTES])
{
    struct needle_scan_item item;
    struct needle_value value;
    uint8_t ours[RAW_FINGERPRINT_BYTES];

    if (idx_row_deletes(row) || needle_map_get(b->old_entries, row->key, &value) != 0 || value.size != row->size)
        return 0;
    uint64_t pos = needle_offset_bytes(value.offset);
    if (dat_scan_time(&b->old, pos, row->size) != be64_get(fingerprint)) /* cheaper than moving the scan window there */
        return 0;
    if (dat_scan_step(&b->old, pos, b->old.file_bytes, &item) != 0 || item.kind != NEEDLE_SCAN_RECORD)
        return 0;
    raw_fingerprint(&item.needle, ours);
    return idx_row_agrees(row, &item.header) && memcmp(ours, fingerprint, sizeof ours) == 0 ? pos : 0;
}

static int copy_old(struct build *b, uint64_t from, uint64_t to, uint64_t bytes)
{
    char piece[COPIED_AT_ONCE];
    int rc = 0;

    for (uint64_t at = 0; at < bytes && rc == 0; at += sizeof piece) {
        size_t n = (size_t)min_u64(bytes - at, sizeof piece);

        rc = disk_read(b->old.fd, piece, n, from + at, NULL);
        if (rc == 0)
            rc = write_piece(b->update, ARRIVAL_DAT, bytes_of(piece, n), to + at);
    }
    b->done = to + bytes;
    show_progress(b->update, 0, b->done);
    return rc;
}

static int fetch_fingerprints(struct build *b)
{
    struct update *u = b->update;
    uint64_t end =
        min_u64(b->row + FINGERPRINTS_AT_ONCE, u->next.bytes[ARRIVAL_IDX] / idx_row_bytes((unsigned)u->next.offset_width));

    return fetch((struct range){u, RAW_FINGERPRINTS_SUFFIX, b->row * RAW_FINGERPRINT_BYTES, end * RAW_FINGERPRINT_BYTES,
                                b->fingerprints, ARRIVAL_IDX});
}

/* Consecutive missing records form one range, which is fetched before the next record that the backup already has. */
static int build_entry(void *arg, const struct idx_row *row)
{
    struct build *b = arg;
    int rc = b->row % FINGERPRINTS_AT_ONCE == 0 ? fetch_fingerprints(b) : 0;
    uint64_t from = rc == 0 ? find_old(b, row, b->fingerprints[b->row++ % FINGERPRINTS_AT_ONCE]) : 0;

    if (from == 0)
        return rc;
    uint64_t pos = needle_offset_bytes(row->offset), bytes = needle_record_bytes(NEEDLE_V3, row->size);
    if (pos < b->done || pos + bytes > b->update->next.bytes[ARRIVAL_DAT])
        return 0;
    rc = fetch_to_file(b->update, ARRIVAL_DAT, b->done, pos);
    return rc != 0 ? rc : copy_old(b, from, pos, bytes);
}

static int rebuild(struct update *u)
{
    struct build b = {.update = u, .old.fd = -1};
    bool has_fingerprints = u->copies_parts && u->version == NEEDLE_V3; /* older records have no time */
    int rc = open_file(u, ARRIVAL_DAT, true);

    u->next.crc[ARRIVAL_DAT] = u->next.crc[ARRIVAL_IDX] = 0;
    u->next.has_crc = 1;
    if (rc == 0)
        rc = open_file(u, ARRIVAL_IDX, true);
    if (rc == 0)
        rc = fetch_to_file(u, ARRIVAL_IDX, 0, u->next.bytes[ARRIVAL_IDX]);
    if (rc == 0 && has_fingerprints && !u->drops_dead && load_old(&b, NEEDLE_V3) == 0 && trusts_old(&b))
        rc = idx_file_each(u->fd[ARRIVAL_IDX], (unsigned)u->next.offset_width, 0, u->next.bytes[ARRIVAL_IDX], build_entry, &b);
    release_old(&b);
    return rc != 0 ? rc : fetch_to_file(u, ARRIVAL_DAT, b.done, u->next.bytes[ARRIVAL_DAT]);
}

/* ---- verifying and committing ---- */

static bool on_entry_checked(void *arg)
{
    const struct update *u = arg;

    show_progress(u, 1, u->check.last_pos);
    return false;
}

static bool holds_intact(struct build *b, uint64_t key)
{
    struct needle_scan_item item;
    struct needle_value value;

    return needle_map_get(b->old_entries, key, &value) == 0 &&
           dat_scan_step(&b->old, needle_offset_bytes(value.offset), b->old.file_bytes, &item) == 0 &&
           item.kind == NEEDLE_SCAN_RECORD && item.header.key == key && item.header.size == value.size;
}

/* A record is fetched again if its fingerprint is damaged or the server sends none, but the backup may hold the last intact one. */
static int protect_intact_records(struct update *u)
{
    struct build b = {.update = u, .old.fd = -1};
    bool held = false;

    if (!u->appends && u->copy->volume.bytes[ARRIVAL_DAT] > 0 && load_old(&b, u->check.version) == 0)
        for (uint32_t i = 0; i < u->check.bad_count && !held; i++)
            held = holds_intact(&b, u->check.bad_keys[i]);
    release_old(&b);
    return failed(u, held ? DFS_ECORRUPT : 0, "a file is corrupt there and intact in the backup; upload it again or delete it");
}

static int verify(struct update *u)
{
    char head[SUPERBLOCK_BYTES];
    struct superblock sb;

    if (disk_read(u->fd[ARRIVAL_DAT], head, sizeof head, 0, NULL) != 0 || superblock_decode(bytes_of(head, sizeof head), &sb) != 0)
        return failed(u, DFS_ECORRUPT, "its superblock is damaged");
    u->check = (struct index_check){
        .dat_fd = u->fd[ARRIVAL_DAT],
        .idx_fd = u->fd[ARRIVAL_IDX],
        .version = sb.version,
        .width = (unsigned)u->next.offset_width,
        .dat_bytes = u->next.bytes[ARRIVAL_DAT],
        .idx_from = u->appends ? u->copy->volume.bytes[ARRIVAL_IDX] : 0,
        .idx_bytes = u->next.bytes[ARRIVAL_IDX],
        .cancelled = on_entry_checked,
        .arg = u,
    };
    int rc = index_check_run(&u->check);
    u->next.corrupt = u->check.bad_count;
    /* A badly corrupted replica must not replace a good backup. */
    bool takes = rc == DFS_ECORRUPT && u->copy->takes_corrupt && u->next.corrupt > 0 && u->next.corrupt < BAD_KEYS_MAX;
    return takes ? protect_intact_records(u) : rc;
}

static int finish(struct update *u)
{
    int rc = open_file(u, ARRIVAL_VIF, true);

    if (rc == 0)
        rc = fetch_to_file(u, ARRIVAL_VIF, 0, VOLUME_VIF_BYTES_MAX);
    for (int i = 0; i < ARRIVAL_FILES && rc == 0; i++)
        rc = disk_sync(u->fd[i]);
    for (int i = ARRIVAL_DAT; i <= ARRIVAL_IDX; i++)
        disk_drop_cache(u->fd[i], 0, u->next.bytes[i]);
    if (rc == 0)
        rc = verify(u);
    return rc != 0 ? rc : backup_dir_commit(u->copy->backup_dir, &u->next);
}

int replica_copy_update(struct replica_copy *m, const struct addr *server)
{
    struct update u = {.copy = m, .server = server, .next = m->volume, .fd = {-1, -1, -1}};
    int rc = ask_status(&u);

    if (rc != 0)
        return rc;
    u.appends = !m->rebuilds && !u.drops_dead && m->volume.corrupt == 0 && has_only_grown(&u);
    m->why[0] = '\0';
    rc = u.appends ? append(&u) : rebuild(&u);
    if (rc == 0)
        rc = finish(&u);
    for (int i = 0; i < ARRIVAL_FILES; i++)
        disk_close(&u.fd[i]);
    int settled = backup_dir_recover(m->backup_dir, &m->volume);
    return rc != 0 ? rc : settled;
}
