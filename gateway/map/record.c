/* Encodes and decodes the payload of a record. */
#include "gateway/map/record.h"

#include "gateway/map/manifest.h"
#include "needle/err.h"

bool lsm_retirement_is_valid(const struct lsm_retirement *r)
{
    return r->first.volume_id != 0 && r->count > 0 && r->count <= MAP_RETIRE_MAX && r->count <= UINT64_MAX - r->first.key;
}

void lsm_record_header(char out[LSM_RECORD_HEADER_BYTES], uint8_t version, uint64_t unique)
{
    out[0] = (char)version;
    be64_put(out + 1, unique);
}

void lsm_record_add(struct lsm_buffer *out, const struct lsm_change *change)
{
    lsm_buffer_add_number(out, change->kind, 1);
    if (change->kind == LSM_RETIRE) {
        lsm_add_fid(out, &change->retirement.first);
        lsm_buffer_add_number(out, change->retirement.count, 4);
        lsm_buffer_add_number(out, change->retirement.born, 8);
        return;
    }
    lsm_buffer_add_number(out, change->entry.key.n, 2);
    lsm_buffer_add(out, change->entry.key);
    if (change->kind == LSM_PUT) {
        lsm_buffer_add_number(out, change->entry.value.n, 4);
        lsm_buffer_add(out, change->entry.value);
    }
}

int lsm_record_take_header(struct lsm_parser *p, uint8_t *version, uint64_t *unique)
{
    *version = (uint8_t)lsm_take_number(p, 1);
    if ((*version == 0 || *version > MAP_VERSION_MAX) && !p->has_failed)
        return DFS_EVERSION;
    *unique = lsm_take_number(p, 8);
    return p->has_failed || *unique > INT64_MAX ? DFS_ECORRUPT : 0;
}

int lsm_record_take(struct lsm_parser *p, struct lsm_change *out)
{
    uint64_t kind = lsm_take_number(p, 1);

    if (kind < LSM_PUT || kind > LSM_RETIRE)
        return DFS_ECORRUPT;
    *out = (struct lsm_change){.kind = (enum lsm_change_kind)kind};
    if (kind == LSM_RETIRE) {
        out->retirement.first = lsm_take_fid(p);
        out->retirement.count = (uint32_t)lsm_take_number(p, 4);
        out->retirement.born = lsm_take_number(p, 8);
        return !p->has_failed && lsm_retirement_is_valid(&out->retirement) ? 0 : DFS_ECORRUPT;
    }
    out->entry.key = lsm_take(p, lsm_take_number(p, 2));
    out->entry.is_tombstone = kind == LSM_DELETE;
    if (kind == LSM_PUT)
        out->entry.value = lsm_take(p, lsm_take_number(p, 4));
    return !p->has_failed && out->entry.key.n > 0 && out->entry.key.n <= MAP_KEY_MAX ? 0 : DFS_ECORRUPT;
}
