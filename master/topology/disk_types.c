/* Maps the names of disk types to small numbers. */
#include "master/topology/disk_types.h"

#include <string.h>

#include "net/sys/log.h"

bool disk_types_find(const struct disk_types *d, struct bytes name, uint8_t *out)
{
    char canonical[DISK_TYPE_NAME_MAX + 1];

    disk_type_name(name, canonical);
    for (uint8_t type = 0; type <= d->last; type++) {
        if (strcmp(d->names[type], canonical) == 0) {
            *out = type;
            return true;
        }
    }
    return false;
}

uint8_t disk_types_add(struct disk_types *d, const char *name)
{
    uint8_t type = DISK_TYPE_HDD;

    if (disk_types_find(d, bytes_str(name), &type))
        return type;
    if (disk_type_is_journal(name)) {
        disk_type_name(bytes_str(name), d->names[DISK_TYPE_JOURNAL]);
        return DISK_TYPE_JOURNAL;
    }
    if (d->last + 1u < DISK_TYPE_JOURNAL) {
        disk_type_name(bytes_str(name), d->names[++d->last]);
        return d->last;
    }
    if (!d->overflowed)
        log_error("volume servers report more than %u disk types: further ones count as hdd", DISK_TYPE_JOURNAL);
    d->overflowed = true;
    return DISK_TYPE_HDD;
}

const char *disk_types_shown(const struct disk_types *d, uint8_t type)
{
    if (type == DISK_TYPE_JOURNAL)
        return DISK_TYPE_JOURNAL_NAME;
    return type == DISK_TYPE_ANY ? "mixed" : disk_type_shown(d->names[type]);
}
