/* Compares the space that an encode, a decode or a rebuild needs with what the directories report. */
#include "master/coding/shard_room.h"

#include <math.h>
#include <stdio.h>

#include "master/coding/space.h"
#include "master/repair/claims.h"
#include "master/topology/disk_report.h"
#include "needle/erasure/stub.h"

/* Outside the reserve, a file needs its length plus 1/SPARE_PART of it, for its manifest and for concurrent writes. */
#define SPARE_PART      8u
/* Within the reserve there are no concurrent writes, so this part suffices for the manifest and the file system's metadata. */
#define OVERHEAD_PART   512u
/* This part of a disk does not count as free when garbage is weighed against free space. */
#define SHORT_PART      20u
/* The most that one file takes in a replica that has just been converted. */
#define CONVERTED_BYTES (STUB_WHOLE_RECORD_MAX + CODED_FILE_DISK_BYTES - STUB_BYTES)
/* phrase_bytes() rounds down by less than this part, and the amount that is named must suffice. */
#define ROUNDING_PART   10u

static const struct disk_report *disk_of(const struct data_node *n, uint32_t dir)
{
    return data_node_disk_by_uuid(n, n->uuids[dir].text);
}

static uint64_t promised_bytes(const struct coding *c, const struct data_node *n, uint32_t dir)
{
    const struct server_load *load = coding_load_of(c, n);
    int64_t replicas = n->repair_node != NULL ? n->repair_node->now.promised.all.bytes : 0;
    uint64_t bytes = replicas > 0 ? (uint64_t)replicas : 0;

    for (uint32_t i = 0; i < n->uuid_count; i++)
        if (load->promised_bytes[i] > 0 && (i == dir || data_node_same_space(n, i, dir)))
            bytes += load->promised_bytes[i];
    return bytes;
}

/* A shard takes no volume slot, so only the bytes count.  The trash is evicted to make room for it. */
static uint64_t missing_bytes(const struct coding *c, const struct data_node *n, uint32_t dir, uint64_t bytes, bool uses_reserve)
{
    const struct disk_report *disk = disk_of(n, dir);

    if (disk == NULL || disk->draining || n->uuids[dir].draining ||
        !(disk->state == DISK_REPORT_OK || (disk->state == DISK_REPORT_FULL && uses_reserve)))
        return ROOM_UNUSABLE;
    bytes += uses_reserve ? bytes / OVERHEAD_PART : bytes / SPARE_PART + coding_load_of(c, n)->largest_bytes[dir];
    bytes += promised_bytes(c, n, dir);
    return bytes - min_u64(bytes, disk->free_bytes + disk->trash_bytes);
}

static bool holds_current_shard(const struct coded_volume *v, const struct data_node *n, uint32_t dir)
{
    if (v->current == NULL)
        return false;
    FOREACH_HOLDER (h, v->current)
        if (h->role == HOLDER_ADMITTED && h->node == n && h->dir == dir)
            return true;
    return false;
}

/* The length of the volume's replica in that directory; 0 if there is none. */
static uint64_t replica_bytes_at(const struct coded_volume *v, const struct data_node *n, uint32_t dir)
{
    FOREACH_REPLICA (r, &v->replicas.set_view)
        if (replica_serves(r) && r->node == n && r->dir == dir)
            return replica_disk_bytes(r->replica);
    return 0;
}

/* With the same number of data shards, the new ones are longer only by what the replicas give up. */
static bool is_reencode(const struct shard_placement *p)
{
    const struct shard_set_view *current = p->encoded != NULL ? p->encoded->current : NULL;

    return current != NULL && (current->record.data_shards == p->rules.k || p->shard_bytes <= current->record.shard_bytes);
}

static double present_room_bytes(const struct disk_report *disk)
{
    return (double)disk->free_bytes + (double)disk->trash_bytes - (double)disk->reserve_bytes;
}

/* The room that the directory needs to receive a shard of an existing set.  The rescue of a set may use the reserve. */
static double transfer_room_bytes(const struct coding *c, const struct shard_set_view *s, const struct data_node *n, uint32_t dir)
{
    bool is_whole = (uint32_t)__builtin_popcountll(s->usable) == shard_set_size(s);
    enum copy_purpose purpose = is_whole ? COPY_TO_MOVE : COPY_TO_REPAIR;
    struct room_claim claim = claims_for(c->deps.repair, purpose, s->record.shard_bytes);
    const struct disk_report *disk = disk_of(n, dir);
    double promised = (double)promised_bytes(c, n, dir);

    if (shard_set_view_spare(s) > 0 && claim.clients_share > 0)
        return room_needed_bytes(disk, claim) + promised;
    uint64_t bytes = claim.bytes + claim.bytes / SPARE_PART + coding_load_of(c, n)->largest_bytes[dir];

    return (double)bytes + promised - (double)disk->reserve_bytes;
}

/* What it lacks of that at present; negative if it has more. */
static double transfer_lack_bytes(const struct coding *c, const struct shard_set_view *s, const struct data_node *n, uint32_t dir)
{
    return transfer_room_bytes(c, s, n, dir) - present_room_bytes(disk_of(n, dir));
}

static uint64_t missing_for_transfer(const struct coding *c, const struct shard_set_view *s, const struct data_node *n,
                                     uint32_t dir)
{
    if (missing_bytes(c, n, dir, 0, false) == ROOM_UNUSABLE)
        return ROOM_UNUSABLE;
    double bytes = transfer_lack_bytes(c, s, n, dir) - (double)room_releasable_bytes(n, disk_of(n, dir));

    return (uint64_t)fmin(fmax(ceil(bytes), 0), (double)INT64_MAX);
}

bool shard_room_prepare(const struct coding *c, const struct shard_set_view *s, struct shard_site site)
{
    if (disk_of(site.node, site.dir) == NULL)
        return false;
    if (transfer_lack_bytes(c, s, site.node, site.dir) <= 0)
        return true;
    room_request(&site.node->uuids[site.dir], transfer_room_bytes(c, s, site.node, site.dir), coding_now_ms(c));
    return false;
}

uint64_t shard_room_missing(const struct coding *c, const struct shard_placement *p, const struct data_node *n, uint32_t dir)
{
    if (p->encoded == NULL && p->set != NULL)
        return missing_for_transfer(c, p->set, n, dir);
    if (p->encoded == NULL)
        return missing_bytes(c, n, dir, p->shard_bytes, false);
    uint64_t replica_bytes = replica_bytes_at(p->encoded, n, dir), files = space_content(p->encoded->largest).files;

    if (is_reencode(p) && holds_current_shard(p->encoded, n, dir))
        return missing_bytes(c, n, dir, p->shard_bytes + (replica_bytes > 0 ? files * STUB_REENCODE_BYTES : 0), true);
    /* A first encode also frees space.  Its conversion needs room only for the stubs and the short records. */
    const struct disk_report *disk = disk_of(n, dir);
    uint64_t first_bytes = p->shard_bytes + files * CONVERTED_BYTES;

    if (p->encoded->current == NULL && first_bytes < replica_bytes && disk != NULL && disk->state == DISK_REPORT_FULL)
        return missing_bytes(c, n, dir, first_bytes, true);
    /* The reserve grows to the length of this shard.  Where there is a replica, its conversion frees that space. */
    uint64_t kept_bytes = max_u64(coding_load_of(c, n)->largest_bytes[dir], replica_bytes);

    return missing_bytes(c, n, dir, p->shard_bytes + (p->shard_bytes - min_u64(p->shard_bytes, kept_bytes)), false);
}

/* Whether the replica's directory gets back at least as much as the decode adds to it. */
static bool decode_frees_space(const struct coded_volume *v, const struct replica_view *r)
{
    return holds_current_shard(v, r->node, r->dir) && space_content(v->largest).bytes <= v->current->record.shard_bytes;
}

uint64_t shard_room_missing_to_decode(const struct coding *c, const struct coded_volume *v, const struct replica_view *r)
{
    struct volume_content content = space_content(v->largest);

    if (content.files == 0)
        return 0;
    uint64_t bytes = space_decode_bytes(v->largest);

    /* The directory's reserve shrinks by half of the replica's whole records, which is more than a small decode adds. */
    return missing_bytes(c, r->node, r->dir, bytes, decode_frees_space(v, r) || bytes <= content.bytes / 2);
}

bool shard_room_decode_spares_clients(const struct coding *c, const struct coded_volume *v, const struct replica_view *r)
{
    const struct disk_report *disk = disk_of(r->node, r->dir);
    struct room_claim claim = claims_for(c->deps.repair, COPY_TO_MOVE, space_decode_bytes(v->largest));

    if (disk == NULL || claim.clients_share <= 0 || decode_frees_space(v, r))
        return true;
    return room_needed_bytes(disk, claim) + (double)promised_bytes(c, r->node, r->dir) <= present_room_bytes(disk);
}

/* The less is free, the less garbage is tolerated, so that re-encodes usually keep up with the writes before any is rejected. */
bool shard_room_is_short(const struct coding *c, const struct coded_volume *v)
{
    if (v->current == NULL || v->largest == NULL)
        return false;
    double garbage = coded_volume_garbage_share(v);

    FOREACH_HOLDER (h, v->current) {
        const struct disk_report *disk = h->role == HOLDER_ADMITTED && h->node != NULL ? disk_of(h->node, h->dir) : NULL;

        if (disk == NULL)
            continue;
        double wanted_bytes = (double)v->current->record.shard_bytes + (double)disk->capacity_bytes / SHORT_PART +
                              garbage * (double)shard_sets_usage(c->deps.controller, h->location).bytes;

        if (disk->state == DISK_REPORT_FULL || (double)(disk->free_bytes + disk->trash_bytes) < wanted_bytes)
            return true;
    }
    return false;
}

/* ---- a re-encode in the directories of the present shards ---- */

static uint64_t missing_at(const struct coding *c, const struct shard_placement *p, const struct holder_view *h)
{
    if (h->role != HOLDER_ADMITTED)
        return 0;
    return h->heard && h->node != NULL ? shard_room_missing(c, p, h->node, h->dir) : ROOM_UNUSABLE;
}

/* The most that one of them lacks. */
static uint64_t missing_in_place(const struct coding *c, const struct shard_placement *p)
{
    uint64_t bytes = 0;

    if (!is_reencode(p))
        return ROOM_UNUSABLE;
    FOREACH_HOLDER (h, p->encoded->current)
        bytes = max_u64(bytes, missing_at(c, p, h));
    return bytes;
}

bool shard_room_fits_in_place(const struct coding *c, const struct shard_placement *p)
{
    return missing_in_place(c, p) == 0;
}

bool shard_room_is_borrowed(const struct coding *c, const struct shard_placement *p)
{
    uint64_t bytes = missing_in_place(c, p);

    return bytes != 0 && bytes != ROOM_UNUSABLE && c->last.stats.all.encoding + c->now.stats.all.encoding > 0;
}

bool shard_room_only_decode_fits(const struct coding *c, const struct shard_placement *p)
{
    const struct coded_volume *v = p->encoded;
    uint64_t bytes = space_decode_bytes(v->largest) < p->shard_bytes ? missing_in_place(c, p) : 0;

    if (bytes == 0 || bytes == ROOM_UNUSABLE || shard_room_is_borrowed(c, p))
        return false;
    FOREACH_REPLICA (r, &v->replicas.set_view)
        if (replica_serves(r) && shard_room_missing_to_decode(c, v, r) != 0)
            return false;
    return true;
}

bool shard_room_explain(const struct coding *c, const struct shard_placement *p, char *out, size_t cap)
{
    uint64_t most_bytes = missing_in_place(c, p);
    size_t n = 0;

    if (most_bytes == 0 || most_bytes == ROOM_UNUSABLE)
        return false;
    if (shard_room_is_borrowed(c, p)) {
        snprintf(out, cap, "it waits for the space that other encodes are using");
        return true;
    }
    FOREACH_HOLDER (h, p->encoded->current) {
        uint64_t bytes = missing_at(c, p, h);

        if (bytes > 0 && n < cap)
            n +=
                (size_t)snprintf(out + n, cap - n, "%s %s in '%s' on %s",
                                 n == 0 ? "its new shards do not fit beside the old ones, until you add or free" : ",",
                                 phrase_bytes(bytes + bytes / ROUNDING_PART).text, disk_of(h->node, h->dir)->path_as_given, h->url);
    }
    return true;
}
