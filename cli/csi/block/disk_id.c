/* Parses and formats the ids. */
#include "cli/csi/block/disk_id.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cli/nbd/disk_undo.h"

bool disk_id_has_scheme(const char *id)
{
    return strncmp(id, DISK_SCHEME, strlen(DISK_SCHEME)) == 0;
}

static bool parse(const char *id, struct disk_name *out)
{
    return disk_id_has_scheme(id) && disk_name_parse(id + strlen(DISK_SCHEME), out);
}

bool disk_id_parse_volume(const char *id, struct disk_name *out)
{
    return parse(id, out) && out->snapshot[0] == '\0' && !disk_is_kept(out->disk);
}

bool disk_id_parse_snapshot(const char *id, struct disk_snapshot *out)
{
    struct disk_name name;

    if (!parse(id, &name) || name.snapshot[0] == '\0')
        return false;
    out->disk = strtoull(name.disk, NULL, 16);
    memcpy(out->name, name.snapshot, sizeof out->name);
    return out->disk != 0 && strcmp(id, disk_id_of_snapshot(out->disk, out->name).text) == 0;
}

struct disk_id disk_id_of_volume(const char *disk)
{
    struct disk_id id;

    snprintf(id.text, sizeof id.text, DISK_SCHEME "%s", disk_is_kept(disk) ? disk + strlen(KEPT_DISK_PREFIX) : disk);
    return id;
}

struct disk_id disk_id_of_snapshot(uint64_t disk, const char *name)
{
    struct disk_id id;

    snprintf(id.text, sizeof id.text, DISK_SCHEME "%016" PRIx64 "@%s", disk, name);
    return id;
}

bool disk_is_kept(const char *disk)
{
    return strncmp(disk, KEPT_DISK_PREFIX, strlen(KEPT_DISK_PREFIX)) == 0;
}

bool disk_kept_name(const char *disk, char out[JOURNAL_NAME_MAX])
{
    return snprintf(out, JOURNAL_NAME_MAX, KEPT_DISK_PREFIX "%s", disk) <= (int)DISK_NAME_BYTES_MAX;
}
