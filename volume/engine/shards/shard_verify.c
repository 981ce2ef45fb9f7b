/* Checks a shard file against its manifest, reading past the page cache, and overwrites bad blocks. */
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>

#include "needle/check.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "net/sys/clock.h"
#include "net/sys/log.h"
#include "volume/engine/location/shard_dir.h"
#include "volume/engine/records/direct_reader.h"

#define LOG_EVERY_MS 1000u

/* ---- bad blocks ---- */

static bool is_bad_locked(const struct stored_shard *shard, uint64_t block)
{
    return shard->bad != NULL && (shard->bad[block / 64] >> block % 64 & 1) != 0;
}

/* Without memory for the bitmap, the block is found again by the next read or scrub. */
void stored_shard_mark_block(struct stored_shard *shard, uint64_t block, bool bad)
{
    static struct log_gate rate;
    char path[SHARD_PATH_MAX];
    uint64_t skipped;

    pthread_mutex_lock(&shard->dir->lock);
    if (bad && shard->bad == NULL)
        shard->bad = calloc(shard_block_count(&shard->manifest.geometry) / 64 + 1, sizeof *shard->bad);
    bool changes = shard->bad != NULL && is_bad_locked(shard, block) != bad, listed = shard->listed;
    if (changes) {
        shard->bad[block / 64] ^= 1ull << block % 64;
        shard->bad_count = bad ? shard->bad_count + 1 : shard->bad_count - 1;
    }
    pthread_mutex_unlock(&shard->dir->lock);
    if (!changes || !listed)
        return;
    if (bad && log_every(&rate, LOG_EVERY_MS, &skipped))
        log_error("block %" PRIu64 " of '%s' is corrupt or unreadable (%" PRIu64 " more since the last such message)", block,
                  shard_path(shard->dir, shard->set_id, shard->index, "", path), skipped);
    shard_dir_changed(shard->dir);
}

bool stored_shard_next_bad(struct stored_shard *shard, uint64_t *block)
{
    uint64_t count = shard_block_count(&shard->manifest.geometry), at = *block;

    pthread_mutex_lock(&shard->dir->lock);
    if (shard->bad_count == 0)
        at = count;
    while (at < count && !is_bad_locked(shard, at))
        at += shard->bad[at / 64] >> at % 64 == 0 ? 64 - at % 64 : 1;
    pthread_mutex_unlock(&shard->dir->lock);
    if (at < count)
        *block = at;
    return at < count;
}

/* ---- reading from the disk ---- */

struct check {
    struct stored_shard *shard;
    struct shard_pace pace;
    struct direct_reader reader;
    uint8_t *crcs; /* of this shard's blocks; NULL if they are not needed */
};

static int spend(void *arg, uint64_t bytes)
{
    const struct check *c = arg;
    int rc = shard_dir_check(c->shard->dir);

    return rc != 0 || c->pace.spend == NULL ? rc : c->pace.spend(c->pace.arg, bytes);
}

/* Call check_end() also after an error.  DFS_ENOTFOUND: the name belongs to another file now, or to none. */
static int check_begin(struct check *c, struct stored_shard *shard, const char *suffix, struct shard_pace pace)
{
    char path[SHARD_PATH_MAX];
    struct stat st;

    *c = (struct check){.shard = shard, .pace = pace, .reader = {.fd = -1, .end = shard->file_bytes, .pace = spend, .arg = c}};
    int rc = shard_dir_check(shard->dir);
    if (rc == 0)
        rc = direct_reader_open(&c->reader, shard_path(shard->dir, shard->set_id, shard->index, suffix, path));
    if (rc == 0)
        rc = disk_fstat_brief(c->reader.fd, &st);
    return rc == 0 && st.st_ino != shard->ino ? DFS_ENOTFOUND : rc;
}

static void check_end(struct check *c)
{
    direct_reader_close(&c->reader);
    free(c->crcs);
}

/* Adds a range to *crc, and copies it to `copy` unless that is NULL. */
static int sum_range(struct check *c, uint64_t pos, uint64_t bytes, uint8_t *copy, uint32_t *crc, bool *lost)
{
    for (uint64_t done = 0; done < bytes;) {
        size_t n = (size_t)min_u64(bytes - done, DIRECT_READER_READ_MAX);
        const uint8_t *p;
        int rc = direct_reader_read(&c->reader, pos + done, n, &p, lost);

        if (rc != 0)
            return rc;
        *crc = crc32c(*crc, p, n);
        if (copy != NULL)
            memcpy(copy + done, p, n);
        done += n;
    }
    return 0;
}

/* DFS_ECORRUPT: the shard has been taken out of service. */
static int check_manifest(struct check *c)
{
    struct stored_shard *checked = c->shard;
    const struct shard_geometry *g = &checked->manifest.geometry;
    const uint8_t *footer;
    struct shard_manifest stored;
    uint32_t crc = 0;
    bool lost = false;
    int rc = 0;

    for (unsigned shard = 0; rc == 0 && shard < erasure_code_shards(g->code); shard++)
        rc = sum_range(c, shard_block_crc_pos(g, shard, 0), shard_block_count(g) * SHARD_CRC_BYTES,
                       shard == checked->index ? c->crcs : NULL, &crc, &lost);
    if (rc == 0)
        rc = direct_reader_read(&c->reader, checked->file_bytes - SHARD_FOOTER_BYTES, SHARD_FOOTER_BYTES, &footer, &lost);
    if (rc != 0)
        return rc;
    if (!lost && crc == checked->manifest.table_crc &&
        shard_manifest_decode_footer(bytes_of(footer, SHARD_FOOTER_BYTES), &stored) == 0 &&
        shard_manifest_same_set(&stored, &checked->manifest) && stored.shard == checked->index)
        return 0;
    stored_shard_set_fault(checked, SHARD_FILE_DAMAGED, "has a corrupt manifest");
    return DFS_ECORRUPT;
}

static int check_block(struct check *c, uint64_t block, uint32_t expected, bool *bad)
{
    uint32_t crc = 0;
    bool lost = false;
    int rc = sum_range(c, block * SHARD_BLOCK_BYTES, SHARD_BLOCK_BYTES, NULL, &crc, &lost);

    if (rc != 0)
        return rc;
    *bad = lost || crc != expected;
    stored_shard_mark_block(c->shard, block, *bad);
    return 0;
}

/* ---- scrub ---- */

int stored_shard_verify(struct stored_shard *shard, const char *suffix, struct shard_pace pace)
{
    uint64_t blocks = shard_block_count(&shard->manifest.geometry), began_ms = clock_wall_ns() / 1000000;
    struct check c;
    bool bad;
    int rc = check_begin(&c, shard, suffix, pace);

    if (rc == 0) {
        c.crcs = calloc(blocks, SHARD_CRC_BYTES);
        rc = c.crcs != NULL ? check_manifest(&c) : DFS_ENOMEM;
    }
    for (uint64_t block = 0; rc == 0 && block < blocks; block++)
        rc = check_block(&c, block, be32_get(c.crcs + block * SHARD_CRC_BYTES), &bad);
    if (direct_reader_has_failed(&c.reader)) {
        stored_shard_set_fault(shard, SHARD_FILE_DAMAGED, "has too many unreadable blocks");
        rc = DFS_ECORRUPT;
    }
    check_end(&c);
    if (rc != 0 && rc != DFS_ECORRUPT)
        return rc;
    pthread_mutex_lock(&shard->dir->lock);
    shard->verified_ms = began_ms;
    shard->wanted_ms = min_u64(shard->wanted_ms, clock_wall_ns() / 1000000); /* the clock may have been set back */
    pthread_mutex_unlock(&shard->dir->lock);
    return 0;
}

int stored_shard_scrub(struct stored_shard *shard, struct shard_pace pace)
{
    int rc = stored_shard_verify(shard, "", pace);

    if (rc == 0)
        shard_dir_changed(shard->dir);
    return rc;
}

/* ---- confirmation ---- */

static int recheck_manifest(struct stored_shard *shard)
{
    struct check c;
    int rc = check_begin(&c, shard, "", (struct shard_pace){0});

    if (rc == 0)
        rc = check_manifest(&c);
    check_end(&c);
    return rc;
}

/* A file that another process has changed is not confirmed until it has been scrubbed. */
int stored_shard_confirm(struct stored_shard *shard)
{
    struct shard_dir *d = shard->dir;

    if (shard_dir_check(d) != 0 || disk_location_no_write(d->loc) != 0 || disk_location_verify(d->loc) != 0)
        return DFS_EUNAVAILABLE;
    pthread_mutex_lock(&d->names_lock);
    int rc = shard_dir_review(d, shard->set_id, shard->index);
    pthread_mutex_unlock(&d->names_lock);
    if (rc == 0)
        rc = recheck_manifest(shard);
    if (rc != 0)
        return rc;
    pthread_mutex_lock(&d->lock);
    if (shard->state != SHARD_FILE_WHOLE || shard->bad_count > 0)
        rc = DFS_ECORRUPT;
    else if (!shard->listed || (shard->verified_ms == 0 && shard->wanted_ms != 0))
        rc = DFS_EUNAVAILABLE;
    pthread_mutex_unlock(&d->lock);
    return rc;
}

/* ---- repair ---- */

static int write_block(struct stored_shard *shard, uint64_t block, const void *data)
{
    char path[SHARD_PATH_MAX];
    struct shard_dir *d = shard->dir;
    int fd = -1;

    pthread_mutex_lock(&d->names_lock);
    int rc = shard_dir_review(d, shard->set_id, shard->index); /* or this write would hide a change by another process */
    if (rc == 0)
        rc = shard_dir_find(d, shard->set_id, shard->index) == shard ? disk_location_verify(d->loc) : DFS_ESTALE;
    if (rc == 0)
        rc = disk_open(shard_path(d, shard->set_id, shard->index, "", path), O_WRONLY, &fd);
    if (rc == 0) {
        rc = disk_write(fd, data, SHARD_BLOCK_BYTES, block * SHARD_BLOCK_BYTES);
        if (rc == 0)
            rc = disk_datasync(fd);
        stored_shard_note_change(shard);
    }
    pthread_mutex_unlock(&d->names_lock);
    disk_close(&fd);
    return rc;
}

int stored_shard_repair(struct stored_shard *shard, uint64_t block, const void *data)
{
    uint32_t crc = crc32c(0, data, SHARD_BLOCK_BYTES);
    uint8_t stored[SHARD_CRC_BYTES];
    struct check c;
    bool bad = false;

    CHECK(block < shard_block_count(&shard->manifest.geometry));
    int rc =
        stored_shard_read(shard, shard_block_crc_pos(&shard->manifest.geometry, shard->index, block), stored, sizeof stored, false);
    if (rc == DFS_EUNAVAILABLE)
        return rc;
    if (rc != 0 || be32_get(stored) != crc)
        return DFS_ECORRUPT;
    rc = write_block(shard, block, data);
    if (rc != 0)
        return rc;
    rc = check_begin(&c, shard, "", (struct shard_pace){0});
    if (rc == 0)
        rc = check_block(&c, block, crc, &bad);
    check_end(&c);
    if (rc != 0 || bad)
        return rc != 0 ? rc : DFS_EIO;
    pthread_mutex_lock(&shard->dir->lock);
    shard->repairs++;
    pthread_mutex_unlock(&shard->dir->lock);
    return 0;
}
