/* Computes and compares the fingerprints of a backup's files. */
#include "volume/backup/fingerprints.h"

#include <stdlib.h>

#include "needle/crc.h"

#define NO_FINGERPRINT 0u

static uint64_t fingerprint_of(uint32_t crc)
{
    return UINT64_C(1) << 32 | crc;
}

static uint64_t fingerprint_volumes(const struct backup_dir *backup)
{
    uint32_t crc = 0;

    for (const struct backup_volume *volume = backup->volumes; volume < backup->volumes + backup->count; volume++) {
        uint8_t fields[20];

        if (volume->bytes[ARRIVAL_DAT] == 0)
            return NO_FINGERPRINT;
        be32_put(fields, volume->id);
        be64_put(fields + 4, volume->bytes[ARRIVAL_DAT]);
        be32_put(fields + 12, (uint32_t)volume->crc[ARRIVAL_DAT]);
        be32_put(fields + 16, (uint32_t)volume->crc[ARRIVAL_IDX]);
        crc = crc32c(crc, fields, sizeof fields);
    }
    return fingerprint_of(crc);
}

static uint64_t fingerprint_saved(const struct backup_dir *backup, enum saved_part part)
{
    struct bytes content = BYTES_NONE;

    if (backup_dir_read_saved(backup, part, &content) != 0)
        return NO_FINGERPRINT;
    uint32_t crc = crc32c(0, content.p, content.n);

    free((void *)(uintptr_t)content.p);
    return fingerprint_of(crc);
}

static void compare(const struct backup_dir *backup, const char *subject, uint64_t stored, uint64_t found, struct console *c)
{
    int status = c->status;

    if (stored == NO_FINGERPRINT || stored == found)
        return;
    console_error(c,
                  "%s in '%s' is not what the last run has left, or " BACKUP_INFO_NAME " is outdated, so the restored data may "
                  "be older: copy or run the backup again",
                  subject, backup->dir);
    c->status = status;
}

void fingerprints_compare(const struct backup_dir *backup, struct console *c)
{
    if (backup->info.has_points != 0 || backup->info.promotion != PROMOTION_NONE)
        return;
    uint64_t of_volumes = fingerprint_volumes(backup);

    if (backup->count >= backup->info.volumes && of_volumes != NO_FINGERPRINT)
        compare(backup, "the " BACKUP_META_SUFFIX " file of a volume", backup->info.volumes_fingerprint, of_volumes, c);
    for (enum saved_part part = 0; part < SAVED_PARTS; part++)
        compare(backup, backup_saved_names[part], backup->info.saved_fingerprints[part], fingerprint_saved(backup, part), c);
}
