/* Computes the capacity fields of a heartbeat. */
#include "volume/heartbeat/heartbeat_capacity.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "needle/err.h"
#include "needle/order.h"
#include "net/text/reporter.h"
#include "volume/engine/store_space.h"

/* ---- volumes that are being opened ---- */

static uint32_t drop_repeated(char **names, uint32_t n)
{
    uint32_t kept = 0;

    for (uint32_t i = 0; i < n; i++)
        if (kept == 0 || strcmp(names[kept - 1], names[i]) != 0)
            names[kept++] = names[i];
    return kept;
}

int heartbeat_unnamed_new(const struct volume_info *v, uint32_t n, struct heartbeat_unnamed *out)
{
    uint32_t unnamed = 0;
    char *texts;

    *out = (struct heartbeat_unnamed){0};
    for (uint32_t i = 0; i < n; i++)
        unnamed += v[i].version == 0;
    if (unnamed == 0)
        return 0;
    out->names = malloc(unnamed * (sizeof *out->names + sizeof v->collection));
    if (out->names == NULL)
        return DFS_ENOMEM;
    texts = (char *)(out->names + unnamed);
    for (uint32_t i = 0; i < n; i++) {
        if (v[i].version != 0)
            continue;
        memcpy(texts, v[i].collection, sizeof v->collection);
        out->names[out->n++] = texts;
        texts += sizeof v->collection;
    }
    qsort(out->names, out->n, sizeof *out->names, order_by_text_pointer);
    out->n = drop_repeated(out->names, out->n);
    if (out->n > HEARTBEAT_UNNAMED_MAX)
        out->n = 0;
    return 0;
}

void heartbeat_unnamed_release(struct heartbeat_unnamed *u)
{
    free(u->names);
    *u = (struct heartbeat_unnamed){0};
}

/* ---- directories ---- */

/* Sets the bit, and returns whether it was clear. */
static bool is_first(uint64_t *seen, uint32_t space)
{
    bool was_clear = (*seen >> space & 1) == 0;

    *seen |= (uint64_t)1 << space;
    return was_clear;
}

void heartbeat_disks(struct store *s, struct heartbeat_disks *out)
{
    uint64_t sized[STORE_LOCATIONS_MAX] = {0}, open[STORE_LOCATIONS_MAX] = {0}; /* for each type, a bit for each space counted */

    *out = (struct heartbeat_disks){0};
    for (uint32_t i = 0; i < store_location_count(s); i++) {
        struct heartbeat_disk *d = out->by_type;
        struct location_info loc;
        const char *type = store_disk_type(s, i);

        store_location_info(s, i, &loc);
        if (loc.released)
            continue;
        while (d->type != NULL && strcmp(d->type, type) != 0)
            d++;
        out->count += d->type == NULL;
        d->type = type;
        d->slots += loc.volumes;
        if (disk_type_is_journal(type)) /* masters that do not know this type must find no room there */
            continue;
        d->slots += loc.free_slots;
        if (is_first(&sized[d - out->by_type], store_space_of(s, i)))
            d->total_bytes += loc.total_bytes;
        if (loc.draining)
            continue;
        d->free_bytes += loc.trash_bytes;
        if (is_first(&open[d - out->by_type], store_space_of(s, i)))
            d->free_bytes += loc.free_bytes;
    }
}

/* Says why this directory accepts no new volumes although it has slots, or "" if it does accept them. */
static void why_not(const struct location_info *loc, char *out, size_t cap)
{
    out[0] = '\0';
    if (loc->state != DIR_IN_USE)
        return;
    if (loc->disk.state != DISK_HEALTHY)
        (void)snprintf(out, cap, "the disk of '%.100s' has %s", loc->dir_as_given, disk_state_name(loc->disk.state));
    else if (loc->offline)
        (void)snprintf(out, cap, "data directory '%.100s' is missing", loc->dir_as_given);
    else if (loc->draining)
        (void)snprintf(out, cap, "data directory '%.100s' is being drained", loc->dir_as_given);
    else if (loc->low_space)
        (void)snprintf(out, cap, "data directory '%.100s' is low on space: %.20s free", loc->dir_as_given,
                       phrase_bytes(loc->free_bytes).text);
    else if (loc->free_slots == 0 && loc->volumes < loc->max_volumes)
        (void)snprintf(out, cap, "data directory '%.100s' is read-only", loc->dir_as_given);
}

void heartbeat_no_room(struct store *s, char out[HEARTBEAT_NO_ROOM_MAX])
{
    size_t n = 0;

    out[0] = '\0';
    for (uint32_t i = 0; i < store_location_count(s); i++) {
        struct location_info loc;
        char why[200];

        if (disk_type_is_journal(store_disk_type(s, i)))
            continue;
        store_location_info(s, i, &loc);
        why_not(&loc, why, sizeof why);
        if (why[0] != '\0' && n + strlen(why) + 3 < HEARTBEAT_NO_ROOM_MAX)
            n += (size_t)snprintf(out + n, HEARTBEAT_NO_ROOM_MAX - n, "%s%s", n > 0 ? "; " : "", why);
    }
}
