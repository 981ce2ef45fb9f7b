/* Encodes, lists, reads and writes recovery points. */
#include "volume/backup/point_file.h"

#include <inttypes.h>
#include <stdlib.h>

#include "needle/array.h"
#include "needle/crc.h"
#include "needle/err.h"
#include "needle/order.h"
#include "net/health/file_error.h"
#include "net/sys/disk.h"
#include "net/text/reporter.h"

#define MAGIC          "DFSPOINT"
#define MAGIC_BYTES    8u
#define FORMAT         1u
#define FORMAT_HOLDS   2u
#define HOLD_BYTES     20u
#define HEAD_BYTES     72u
#define VOLUME_BYTES   32u
#define CRC_BYTES      4u
#define FILE_BYTES_MAX (1u << 30)
#define NAME_FORMAT    "%010" PRIu64 "-%" PRIu64

/* ---- the format ---- */

static const size_t head_numbers[] = {offsetof(struct point, number),      offsetof(struct point, time_s),
                                      offsetof(struct point, complete_s),  offsetof(struct point, outage_s),
                                      offsetof(struct point, key_ceiling), offsetof(struct point, live_bytes)};

int point_encode(const struct point *p, struct bytes *out)
{
    size_t n = HEAD_BYTES + (size_t)p->count * VOLUME_BYTES + p->saved[SAVED_JOURNALS].n + p->saved[SAVED_POLICIES].n +
               p->holds.count * HOLD_BYTES;
    char *start = malloc(n + CRC_BYTES), *at = start;

    if (start == NULL)
        return DFS_ENOMEM;
    memcpy(at, MAGIC, MAGIC_BYTES);
    be32_put(at + 8, p->holds.count > 0 ? FORMAT_HOLDS : FORMAT);
    be32_put(at + 12, p->count);
    at += 16;
    for (size_t i = 0; i < sizeof head_numbers / sizeof *head_numbers; i++, at += 8)
        be64_put(at, *(const uint64_t *)(const void *)((const char *)p + head_numbers[i]));
    for (int i = 0; i < SAVED_PARTS; i++, at += 4)
        be32_put(at, (uint32_t)p->saved[i].n);
    for (uint32_t i = 0; i < p->count; i++, at += VOLUME_BYTES) {
        be32_put(at, p->volumes[i].id);
        be32_put(at + 4, p->volumes[i].file_id);
        be64_put(at + 8, p->volumes[i].rows);
        be64_put(at + 16, p->volumes[i].dat_bytes);
        be64_put(at + 24, p->volumes[i].live_bytes);
    }
    for (int i = 0; i < SAVED_PARTS; i++)
        at = p->saved[i].n > 0 ? mempcpy(at, p->saved[i].p, p->saved[i].n) : at;
    for (size_t i = 0; i < p->holds.count; i++, at += HOLD_BYTES) {
        be64_put(at, p->holds.v[i].journal_id);
        be64_put(at + 8, p->holds.v[i].point);
        be32_put(at + 16, p->holds.v[i].lost);
    }
    be32_put(at, crc32c(0, start, n));
    *out = bytes_of(start, n + CRC_BYTES);
    return 0;
}

static int decode_holds(const char *at, const char *end, struct point_holds *holds)
{
    for (; at < end; at += HOLD_BYTES) {
        if (!ARRAY_RESERVE(holds->v, holds->cap, holds->count + 1))
            return DFS_ENOMEM;
        holds->v[holds->count++] =
            (struct point_hold){.journal_id = be64_get(at), .point = be64_get(at + 8), .lost = be32_get(at + 16)};
    }
    return 0;
}

static int decode_body(struct bytes in, struct point *p)
{
    const char *at = in.p + HEAD_BYTES;

    p->volumes = calloc((size_t)p->count + 1, sizeof *p->volumes);
    if (p->volumes == NULL)
        return DFS_ENOMEM;
    for (uint32_t i = 0; i < p->count; i++, at += VOLUME_BYTES) {
        p->volumes[i] =
            (struct point_volume){be32_get(at), be32_get(at + 4), be64_get(at + 8), be64_get(at + 16), be64_get(at + 24)};
        if (i > 0 && p->volumes[i].id <= p->volumes[i - 1].id)
            return DFS_ECORRUPT;
    }
    for (int i = 0; i < SAVED_PARTS; i++) {
        size_t n = be32_get(in.p + 64 + 4 * i);
        char *copy = n > 0 ? malloc(n) : NULL;

        if (n > 0 && copy == NULL)
            return DFS_ENOMEM;
        p->saved[i] = n > 0 ? bytes_of(memcpy(copy, at, n), n) : BYTES_NONE;
        at += n;
    }
    return decode_holds(at, in.p + in.n - CRC_BYTES, &p->holds);
}

int point_decode(struct bytes in, struct point *out)
{
    *out = (struct point){0};
    if (in.n < HEAD_BYTES + CRC_BYTES || memcmp(in.p, MAGIC, MAGIC_BYTES) != 0 ||
        be32_get(in.p + in.n - CRC_BYTES) != crc32c(0, in.p, in.n - CRC_BYTES))
        return DFS_ECORRUPT;
    uint32_t format = be32_get(in.p + 8);
    if (format != FORMAT && format != FORMAT_HOLDS)
        return DFS_EVERSION;
    uint64_t bytes =
        HEAD_BYTES + (uint64_t)be32_get(in.p + 12) * VOLUME_BYTES + be32_get(in.p + 64) + be32_get(in.p + 68) + CRC_BYTES;
    if (in.n < bytes || (in.n - bytes) % HOLD_BYTES != 0 || (in.n > bytes) != (format == FORMAT_HOLDS))
        return DFS_ECORRUPT;
    out->count = be32_get(in.p + 12);
    for (size_t i = 0; i < sizeof head_numbers / sizeof *head_numbers; i++)
        *(uint64_t *)(void *)((char *)out + head_numbers[i]) = be64_get(in.p + 16 + 8 * i);
    int rc = decode_body(in, out);
    if (rc != 0) {
        point_release(out);
        *out = (struct point){0};
    }
    return rc;
}

void point_release(struct point *p)
{
    free(p->volumes);
    p->volumes = NULL;
    free(p->holds.v);
    p->holds = (struct point_holds){0};
    for (int i = 0; i < SAVED_PARTS; i++) {
        free((void *)(uintptr_t)p->saved[i].p);
        p->saved[i] = BYTES_NONE;
    }
}

bool point_is_overdue(const struct point *p, uint64_t since_s)
{
    return since_s != 0 && p->time_s >= since_s + POINT_OUTAGE_S;
}

bool point_ends_wait(const struct point *p, uint64_t refused_s)
{
    return p->complete_s != p->time_s && (point_is_overdue(p, p->outage_s) || point_is_overdue(p, refused_s));
}

bool point_has_loss(const struct point *p)
{
    for (size_t i = 0; i < p->holds.count; i++)
        if (p->holds.v[i].lost != 0)
            return true;
    return false;
}

/* ---- the files ---- */

const char *points_path(const char *dir, const char *name, char out[PATH_MAX])
{
    snprintf(out, PATH_MAX, "%s/" POINTS_DIR_NAME "%s%s", dir, name[0] != '\0' ? "/" : "", name);
    return out;
}

const char *point_path(const char *dir, const struct point *p, char out[PATH_MAX])
{
    char name[48];

    snprintf(name, sizeof name, NAME_FORMAT, p->number, p->time_s);
    return points_path(dir, name, out);
}

static int take_name(const char *name, void *arg)
{
    struct point_list *list = arg;
    char *rest, again[48];
    struct point p = {.number = strtoull(name, &rest, 10)};

    p.time_s = strtoull(rest + (*rest != '\0'), NULL, 10);
    snprintf(again, sizeof again, NAME_FORMAT, p.number, p.time_s);
    if (strcmp(name, again) != 0)
        return 0;
    if (!ARRAY_RESERVE(list->v, list->cap, list->count + 1))
        return DFS_ENOMEM;
    list->v[list->count++] = p;
    return 0;
}

int point_list_read(const char *dir, struct point_list *out)
{
    char path[PATH_MAX];

    *out = (struct point_list){0};
    int rc = disk_list(points_path(dir, "", path), take_name, out);
    if (out->count > 0)
        qsort(out->v, out->count, sizeof *out->v, order_by_u64);
    return rc;
}

int point_read(const char *dir, struct point *listed, struct point *out, struct console *c)
{
    char path[PATH_MAX], *content = NULL;
    size_t n = 0;
    int status = c->status, rc = disk_read_file(point_path(dir, listed, path), FILE_BYTES_MAX, &content, &n);

    *out = (struct point){0};
    if (rc == 0)
        rc = point_decode(bytes_of(content, n), out);
    free(content);
    if (rc == 0 && (out->number != listed->number || out->time_s != listed->time_s))
        rc = DFS_ECORRUPT;
    if (rc == 0) {
        out->needed_s = listed->needed_s;
        *listed = *out;
        listed->volumes = NULL;
        listed->holds = (struct point_holds){0};
        listed->saved[SAVED_JOURNALS] = listed->saved[SAVED_POLICIES] = BYTES_NONE;
        return 0;
    }
    point_release(out);
    listed->is_corrupt = rc != DFS_ENOTFOUND && rc != DFS_ENOMEM && rc != DFS_EACCES;
    if (rc == DFS_EACCES)
        console_error(c, "cannot read '%s': %s", path, phrase_file_error(dir, path, rc).text);
    if (listed->is_corrupt)
        console_error(c, "the recovery point of %s is skipped: '%s': %s", phrase_time(listed->time_s).text, path, dfs_err_text(rc));
    c->status = status;
    return rc;
}

/* The time of the oldest intact point, or 0. */
static uint64_t oldest_time(const char *dir, struct point_list *list, struct console *c)
{
    struct point p;

    for (size_t i = 0; i < list->count; i++) {
        if (!list->v[i].is_corrupt && point_read(dir, &list->v[i], &p, c) == 0) {
            point_release(&p);
            return p.time_s;
        }
    }
    return 0;
}

int point_choose(const char *dir, uint64_t at_s, struct point *out, struct console *c)
{
    struct point_list list;
    int rc = point_list_read(dir, &list), found = DFS_ENOTFOUND;

    for (size_t i = list.count; i-- > 0 && rc == 0 && found != 0;) {
        if (at_s == 0 || list.v[i].time_s <= at_s)
            found = point_read(dir, &list.v[i], out, c);
        if (found == DFS_ENOMEM || found == DFS_EACCES)
            rc = found;
    }
    uint64_t oldest_s = rc == 0 && found != 0 ? oldest_time(dir, &list, c) : 0;
    free(list.v);
    if (rc != 0 && rc != DFS_ENOTFOUND)
        return console_error(c, "cannot read the recovery points of '%s': %s", dir, dfs_err_text(rc));
    if (oldest_s != 0)
        return console_error(c, "no recovery point is as old as %s: the oldest is of %s", phrase_time(at_s).text,
                             phrase_time(oldest_s).text);
    if (found == 0)
        return 0;
    *out = (struct point){0};
    console_error(c, "'%s' has no intact recovery point", dir);
    return DFS_ENOTFOUND;
}

int point_write(const char *dir, const struct point *p)
{
    char path[PATH_MAX];
    struct bytes content = BYTES_NONE;
    int rc = point_encode(p, &content);

    if (rc == 0)
        rc = content.n <= FILE_BYTES_MAX ? disk_replace_file(point_path(dir, p, path), content.p, content.n) : DFS_ETOOBIG;
    free((void *)(uintptr_t)content.p);
    return rc;
}

static int remove_file(const char *name, void *dir)
{
    char path[PATH_MAX];

    return disk_unlink(points_path(dir, name, path));
}

int points_remove_all(const char *dir)
{
    char path[PATH_MAX];
    int rc = disk_list(points_path(dir, "", path), remove_file, (void *)(uintptr_t)dir);

    if (rc == 0)
        rc = disk_rmdir(path);
    return rc == DFS_ENOTFOUND ? 0 : rc != 0 ? rc : disk_sync_folder(dir);
}
