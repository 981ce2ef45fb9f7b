/* Reads the .vif and the superblock of a volume, and repairs the superblock from the verified copy in the .vif. */
#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "needle/err.h"
#include "net/health/file_error.h"
#include "net/sys/log.h"
#include "volume/engine/core/disk_location.h"
#include "volume/engine/open/volume_load.h"

/* The offsets of the fields in a superblock. */
enum { AT_VERSION = 0, AT_PLACEMENT = 1, AT_TTL = 2, AT_EXTRA_BYTES = 6 };

void load_read_vif(struct load *l)
{
    char path[VOLUME_PATH_MAX + VOLUME_SUFFIX_MAX];
    int rc = volume_vif_read(volume_path(l->v, ".vif", path), &l->vif);

    if (rc != 0) {
        volume_vif_init(&l->vif);
        if (rc == DFS_EACCES) /* the reason of a volume has no room for the remedy */
            log_warning("cannot open '%s': %s", path, phrase_file_error(l->v->location->dir, path, rc).text);
        load_remark(l, true, "'%s' cannot be read: %s%s", path, dfs_err_text(rc),
                    rc == DFS_ECORRUPT ? "; it must be JSON in UTF-8: fix it and mount the volume again" : "");
    } else if (l->vif.integrity == JSON_CORRECTED) {
        load_remark(l, false, "'%s' has a flipped bit, which its checksum has corrected", path);
    } else if (l->vif.integrity == JSON_EDITED) {
        log_info("volume %" PRIu32 ": '%s' was edited, so its checksum is ignored", l->v->id, path);
    }
}

/* Whether the copy would end the life of files earlier, and more than a flipped bit separates the two.  The .dat may then be
 * another volume's, which was put beside this .vif. */
static bool may_delete_early(const uint8_t found[2], const uint8_t copy[2])
{
    struct ttl ours = ttl_from_bytes(copy), theirs = ttl_from_bytes(found);
    bool is_shorter = !ttl_is_none(ours) && (ttl_is_none(theirs) || ttl_minutes(ours) < ttl_minutes(theirs));

    return is_shorter && __builtin_popcount((unsigned)(be16_get(found) ^ be16_get(copy))) > 1;
}

/* Puts the verified values into the first bytes of a .dat. */
static void apply_copy(struct load *l, uint8_t head[SUPERBLOCK_CODED_BYTES], size_t n)
{
    const struct superblock_copy *copy = &l->vif.superblock;
    struct replica_placement placement;
    struct superblock sb;

    if (may_delete_early(head + AT_TTL, copy->ttl)) {
        load_remark(l, true, "'%s.dat' has another ttl than its .vif: if the .dat is the right one, remove the .vif", l->v->base);
        return;
    }
    memcpy(head + AT_TTL, copy->ttl, sizeof copy->ttl);
    /* A replication in the .vif overrides the superblock's, which is older in a backup. */
    if (l->vif.replication[0] == '\0' || replica_placement_from_byte(head[AT_PLACEMENT], &placement) != 0)
        head[AT_PLACEMENT] = copy->placement;
    /* A conversion changes the extra block and not the .vif, so only its absence is certain, and only in a plain volume. */
    if (head[AT_VERSION] == l->vif.version && head[AT_VERSION] != NEEDLE_V1 && be16_get(copy->extra_bytes) == 0 &&
        superblock_decode(bytes_of(head, n), &sb) == 0)
        be16_put(head + AT_EXTRA_BYTES, 0);
}

/* Backups and VolumeCopy read the file as it is, so the repair is written at once. */
static void write_repaired(struct load *l, const uint8_t found[SUPERBLOCK_BYTES], const uint8_t right[SUPERBLOCK_BYTES])
{
    bool is_written = l->can_write && disk_write(l->fd, right, SUPERBLOCK_BYTES, 0) == 0;

    if (is_written)
        load_sync_dat(l);
    load_remark(l, false,
                "the superblock of '%s.dat' is %016" PRIx64 ", but its verified copy in the .vif gives %016" PRIx64 "; %s",
                l->v->base, be64_get(found), be64_get(right), is_written ? "repaired" : "the copy is used");
}

/* The longer form is always read, so that a coded superblock with a damaged version is not taken for a plain one. */
static int decode_and_repair(struct load *l, uint8_t head[SUPERBLOCK_CODED_BYTES], size_t n)
{
    uint8_t found[SUPERBLOCK_BYTES];

    memcpy(found, head, sizeof found);
    if (volume_vif_is_verified(&l->vif))
        apply_copy(l, head, n);
    int rc = superblock_decode(bytes_of(head, n), &l->sb);

    if (rc == 0 && memcmp(found, head, sizeof found) != 0)
        write_repaired(l, found, head);
    return rc;
}

/* During an in-place vacuum, load_reopen_deferred() has decoded the superblock. */
static void apply_copy_in_memory(struct load *l)
{
    uint8_t head[SUPERBLOCK_CODED_BYTES] = {0};

    if (!volume_vif_is_verified(&l->vif))
        return;
    superblock_encode(&l->sb, head);
    apply_copy(l, head, SUPERBLOCK_BYTES);
    l->sb.ttl = ttl_from_bytes(head + AT_TTL);
    (void)replica_placement_from_byte(head[AT_PLACEMENT], &l->sb.placement);
}

int load_read_superblock(struct load *l)
{
    uint8_t head[SUPERBLOCK_CODED_BYTES];
    size_t n = (size_t)min_u64(l->dat_bytes, sizeof head);

    if (n < SUPERBLOCK_BYTES)
        return load_broken(l, DFS_ECORRUPT, "'%s.dat' has %" PRIu64 " bytes: no superblock", l->v->base, l->dat_bytes);
    int rc = disk_read(l->fd, head, n, 0, NULL);

    if (rc != 0)
        return load_broken(l, rc, "cannot read '%s.dat': %s", l->v->base, strerror(errno));
    if (be64_get(head) == 0)
        return load_broken(l, DFS_ECORRUPT, "the superblock of '%s.dat' is zeros", l->v->base);
    if (l->deferred != NULL)
        apply_copy_in_memory(l);
    else
        rc = decode_and_repair(l, head, n);
    if (rc == DFS_EVERSION)
        return load_broken(l, rc, "'%s.dat' has unknown version %u", l->v->base, head[AT_VERSION]);
    if (rc != 0)
        return load_broken(l, rc, "the superblock of '%s.dat' is damaged", l->v->base);
    l->sb.placement = volume_vif_placement(&l->vif, l->sb.placement);
    l->first_pos = superblock_end(&l->sb);
    if (l->first_pos > l->dat_bytes)
        return load_broken(l, DFS_ECORRUPT, "'%s.dat' ends inside its %s", l->v->base,
                           superblock_is_coded(&l->sb) ? "table of stubs" : "superblock");
    return 0;
}
