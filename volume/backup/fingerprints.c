/* Computes and compares the fingerprints of a backup's files. */
#include "volume/backup/fingerprints.h"

#include <stdlib.h>

#include "needle/crc.h"

#define NO_FINGERPRINT 0u

static uint64_t fingerprint_of(uint32_t crc)
{
    return UINT64_C(1) << 32 | crc;
}

static uint64_t fingerprint_volumes(const struct backup_dir *s)
{
    uint32_t crc = 0;

    for (const struct backup_volume *n = s->volumes; n < s->volumes + s->count; n++) {
        uint8_t fields[20];

        if (n->bytes[ARRIVAL_DAT] == 0)
            return NO_FINGERPRINT;
        be32_put(fields, n->id);
        be64_put(fields + 4, n->bytes[ARRIVAL_DAT]);
        be32_put(fields + 12, (uint32_t)n->crc[ARRIVAL_DAT]);
        be32_put(fields + 16, (uint32_t)n->crc[ARRIVAL_IDX]);
        crc = crc32c(crc, fields, sizeof fields);
    }
    return fingerprint_of(crc);
}

static uint64_t fingerprint_saved(const struct backup_dir *s, enum saved_part part)
{
    struct bytes content = BYTES_NONE;

    if (backup_dir_read_saved(s, part, &content) != 0)
        return NO_FINGERPRINT;
    uint32_t crc = crc32c(0, content.p, content.n);

    free((void *)(uintptr_t)content.p);
    return fingerprint_of(crc);
}

static void compare(const struct backup_dir *s, const char *subject, uint64_t stored, uint64_t found, struct console *c)
{
    int status = c->status;

    if (stored == NO_FINGERPRINT || stored == found)
        return;
    console_error(c,
                  "%s in '%s' is not what the last run has left, or " BACKUP_INFO_NAME " is outdated, so the restored data may "
                  "be older: copy or run the backup again",
                  subject, s->dir);
    c->status = status;
}

void fingerprints_compare(const struct backup_dir *s, struct console *c)
{
    if (s->info.has_points != 0 || s->info.promotion != PROMOTION_NONE)
        return;
    uint64_t of_volumes = fingerprint_volumes(s);

    if (s->count >= s->info.volumes && of_volumes != NO_FINGERPRINT)
        compare(s, "the " BACKUP_META_SUFFIX " file of a volume", s->info.volumes_fingerprint, of_volumes, c);
    for (enum saved_part part = 0; part < SAVED_PARTS; part++)
        compare(s, backup_saved_names[part], s->info.saved_fingerprints[part], fingerprint_saved(s, part), c);
}
