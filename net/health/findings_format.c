/* Converts findings to and from JSON, and to metrics. */
#include "net/health/findings_format.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"

/* ---- the fields that are written and read as they are ---- */

static const struct field finding_fields[] = {
    FIELD_OF(finding, server, "Server", TEXT),
    FIELD_OF(finding, since_s, "SinceSecond", U64),
    FIELD_OF(finding, what, "What", TEXT),
    FIELD_OF(finding, doing, "Doing", TEXT),
    FIELD_OF(finding, advice, "Advice", TEXT),
    FIELD_OF(finding, origin, "Origin", TEXT, .omits_empty = true),
    FIELD_OF(finding, peer, "Peer", TEXT, .omits_empty = true),
    FIELD_OF(finding, is_faulty_node, "FaultyNode", FLAG, .omits_empty = true),
    FIELD_OF(finding, affects_clients, "AffectsClients", FLAG, .omits_empty = true),
    {0},
};

static const struct field capacity_fields[] = {
    FIELD_OF(capacity, total_bytes, "TotalBytes", U64),
    FIELD_OF(capacity, available_bytes, "FreeBytes", U64),
    FIELD_OF(capacity, free_bytes, "DiskFreeBytes", U64),
    FIELD_OF(capacity, unwritten_bytes, "PreallocatedBytes", U64),
    FIELD_OF(capacity, reserved_bytes, "ReservedBytes", U64),
    FIELD_OF(capacity, trash_bytes, "TrashBytes", U64),
    FIELD_OF(capacity, garbage_bytes, "GarbageBytes", U64),
    FIELD_OF(capacity, bytes_per_day, "BytesPerDay", U64),
    FIELD_OF(capacity, devices_crc, "DevicesCrc", U32, .omits_empty = true),
    {0},
};

static const struct field disk_type_fields[] = {
    FIELD_OF(type_capacity, name, "Type", TEXT),
    FIELD_OF(type_capacity, available_bytes, "FreeBytes", U64),
    FIELD_OF(type_capacity, capacity_bytes, "CapacityBytes", U64),
    {0},
};

static const struct field vdisks_fields[] = {
    FIELD_OF(vdisk_summary, count, "Count", U32),
    FIELD_OF(vdisk_summary, held, "Held", U32),
    FIELD_OF(vdisk_summary, waiting, "Waiting", U32),
    FIELD_OF(vdisk_summary, lease_ended, "LeaseEnded", U32),
    FIELD_OF(vdisk_summary, total.size_bytes, "SizeBytes", U64),
    FIELD_OF(vdisk_summary, total.live_bytes, "LiveBytes", U64),
    FIELD_OF(vdisk_summary, total.stored_bytes, "StoredBytes", U64),
    FIELD_OF(vdisk_summary, total.pinned_bytes, "PinnedBytes", U64),
    FIELD_OF(vdisk_summary, total.pins, "Pins", U32),
    {0},
};

static const struct field vdisk_fields[] = {
    FIELD_OF(vdisk_status, name, "Name", TEXT),
    FIELD_OF(vdisk_status, holder, "Holder", TEXT),
    FIELD_OF(vdisk_status, lease_ended, "LeaseEnded", FLAG),
    FIELD_OF(vdisk_status, report.usage.size_bytes, "SizeBytes", U64),
    FIELD_OF(vdisk_status, report.usage.live_bytes, "LiveBytes", U64),
    FIELD_OF(vdisk_status, report.usage.stored_bytes, "StoredBytes", U64),
    FIELD_OF(vdisk_status, report.usage.pinned_bytes, "PinnedBytes", U64),
    FIELD_OF(vdisk_status, report.usage.pins, "Pins", U32),
    FIELD_OF(vdisk_status, report.clients, "Clients", U32),
    FIELD_OF(vdisk_status, report.waiting_ms, "WaitingMs", U64),
    FIELD_OF(vdisk_status, report.waiting, "Waiting", TEXT),
    {0},
};

static const struct field s3_fields[] = {
    FIELD_OF(s3_summary, collection, "Collection", TEXT),
    FIELD_OF(s3_summary, gateways, "Gateways", U32),
    FIELD_OF(s3_summary, configured, "ConfiguredPartitions", U32),
    FIELD_OF(s3_summary, partitions, "Partitions", U32),
    FIELD_OF(s3_summary, held, "Held", U32),
    FIELD_OF(s3_summary, waiting, "Waiting", U32),
    FIELD_OF(s3_summary, overdue, "SweepsOverdue", U32),
    FIELD_OF(s3_summary, counted, "Counted", U32),
    FIELD_OF(s3_summary, totals.buckets, "Buckets", U64),
    FIELD_OF(s3_summary, totals.full_buckets, "FullBuckets", U64),
    FIELD_OF(s3_summary, totals.objects, "Objects", U64),
    FIELD_OF(s3_summary, totals.bytes, "Bytes", U64),
    FIELD_OF(s3_summary, totals.trash_objects, "TrashObjects", U64),
    FIELD_OF(s3_summary, totals.trash_bytes, "TrashBytes", U64),
    FIELD_OF(s3_summary, totals.old_objects, "NoncurrentObjects", U64),
    FIELD_OF(s3_summary, totals.old_bytes, "NoncurrentBytes", U64),
    FIELD_OF(s3_summary, totals.upload_bytes, "UploadBytes", U64),
    FIELD_OF(s3_summary, totals.lock_bytes, "ObjectLockBytes", U64),
    FIELD_OF(s3_summary, pinned, "Pinned", U32),
    FIELD_OF(s3_summary, pinned_bytes, "PinnedBytes", U64),
    FIELD_OF(s3_summary, queues, "QueueCount", U32),
    {0},
};

const struct field s3_queue_fields[] = {
    FIELD_OF(s3_queue, bucket, "Bucket", TEXT),
    FIELD_OF(s3_queue, target, "Target", TEXT),
    FIELD_OF(s3_queue, length, "Length", U64),
    FIELD_OF(s3_queue, lag_ms, "LagMs", U64),
    FIELD_OF(s3_queue, rejected, "Rejected", U64),
    FIELD_OF(s3_queue, lost, "Lost", U64),
    FIELD_OF(s3_queue, error, "LastError", TEXT),
    {0},
};

static const struct field holder_fields[] = {
    FIELD_OF(s3_holder_status, address, "Address", TEXT),
    FIELD_OF(s3_holder_status, endpoint, "Endpoint", TEXT),
    {0},
};

static const struct field file_systems_fields[] = {
    FIELD_OF(fs_summary, collection, "Collection", TEXT),
    FIELD_OF(fs_summary, gateways, "Gateways", U32),
    FIELD_OF(fs_summary, partitions, "Partitions", U32),
    FIELD_OF(fs_summary, held, "Held", U32),
    FIELD_OF(fs_summary, waiting, "Waiting", U32),
    FIELD_OF(fs_summary, overdue, "SweepsOverdue", U32),
    FIELD_OF(fs_summary, counted, "Counted", U32),
    FIELD_OF(fs_summary, count, "Count", U32),
    FIELD_OF(fs_summary, full, "Full", U32),
    FIELD_OF(fs_summary, pinned, "Pinned", U32),
    FIELD_OF(fs_summary, pinned_bytes, "PinnedBytes", U64),
    FIELD_OF(fs_summary, mounts, "Mounts", U64),
    FIELD_OF(fs_summary, files, "Files", U64),
    FIELD_OF(fs_summary, bytes, "Bytes", U64),
    FIELD_OF(fs_summary, trash_files, "TrashFiles", U64),
    FIELD_OF(fs_summary, trash_bytes, "TrashBytes", U64),
    {0},
};

static const struct field file_system_fields[] = {
    FIELD_OF(fs_status, report.name, "Name", TEXT),
    FIELD_OF(fs_status, partition, "Partition", U32),
    FIELD_OF(fs_status, holder, "Holder", TEXT),
    FIELD_OF(fs_status, report.collection, "Collection", TEXT),
    FIELD_OF(fs_status, report.mounts, "Mounts", U32),
    FIELD_OF(fs_status, report.files, "Files", U64),
    FIELD_OF(fs_status, report.bytes, "Bytes", U64),
    FIELD_OF(fs_status, report.trash_files, "TrashFiles", U64),
    FIELD_OF(fs_status, report.trash_bytes, "TrashBytes", U64),
    FIELD_OF(fs_status, pinned_bytes, "PinnedBytes", U64),
    FIELD_OF(fs_status, report.quota_files, "QuotaFiles", U64),
    FIELD_OF(fs_status, report.quota_bytes, "QuotaBytes", U64),
    FIELD_OF(fs_status, report.subvolumes, "Subvolumes", U64),
    FIELD_OF(fs_status, report.full_subvolumes, "FullSubvolumes", U64),
    FIELD_OF(fs_status, report.pins.snapshots, "Snapshots", U32),
    FIELD_OF(fs_status, report.pins.claims, "ReadOnlyClaims", U32),
    FIELD_OF(fs_status, report.pins.clones, "UnfinishedClones", U32),
    {0},
};

/* ---- to JSON ---- */

static void put_finding(const struct finding *f, struct jsonw *w)
{
    jsonw_object(w);
    jsonw_put_str(w, "Kind", finding_kind_name(f->kind));
    jsonw_put_str(w, "Severity", severity_name(f->severity));
    fields_put(w, finding_fields, f);
    if (f->disk != 0)
        jsonw_put_u64(w, "DiskId", f->disk - 1);
    if ((f->faults & FAULT_STATE) != 0)
        jsonw_put_bool(w, "HasMasterState", true);
    if ((f->faults & FAULT_EXPIRED) != 0)
        jsonw_put_bool(w, "Expired", true);
    if (f->event != 0) {
        jsonw_put_u64(w, "Event", f->event);
        jsonw_put_bool(w, "Consequence", f->is_consequence);
    }
    jsonw_object_end(w);
}

/* "Replicas" directly in "Capacity" tells programs that enough servers are up for so many. */
static void put_room(const struct capacity *c, struct jsonw *w)
{
    if (c->awaits_servers)
        jsonw_put_object(w, "WithOfflineServers");
    jsonw_put_u64(w, "Replicas", c->replicas);
    jsonw_put_u64(w, "RoomBytes", min_u64(c->room_bytes, INT64_MAX));
    if (c->awaits_servers)
        jsonw_object_end(w);
}

static void put_capacity(const struct capacity *c, uint64_t now_s, struct jsonw *w)
{
    char words[FINDING_TEXT_MAX];

    jsonw_put_object(w, "Capacity");
    fields_put(w, capacity_fields, c);
    if (c->replicas != 0)
        put_room(c, w);
    if (c->type_count > 0)
        FIELDS_PUT_LIST(w, "DiskTypes", disk_type_fields, c->types, c->type_count);
    jsonw_put_double(w, "DaysLeft", capacity_days_left(c));
    jsonw_put_str(w, "Words", capacity_describe(c, now_s, words));
    jsonw_object_end(w);
}

static void put_vdisks(const struct vdisk_summary *s, struct jsonw *w)
{
    jsonw_put_object(w, "VirtualDisks");
    fields_put(w, vdisks_fields, s);
    FIELDS_PUT_LIST(w, "Disks", vdisk_fields, s->list, s->listed);
    jsonw_object_end(w);
}

static void put_s3(const struct s3_summary *s, struct jsonw *w)
{
    jsonw_put_object(w, "S3");
    fields_put(w, s3_fields, s);
    FIELDS_PUT_LIST(w, "Queues", s3_queue_fields, s->queue_list, s->queues_listed);
    jsonw_put_array(w, "Holders");
    for (uint32_t i = 0; i < s->listed; i++) {
        jsonw_object(w);
        fields_put(w, holder_fields, &s->holders[i]);
        jsonw_put_array(w, "Partitions");
        for (uint32_t partition = 0; partition < S3_PARTITIONS_LISTED_MAX; partition++)
            if (s->holder_of[partition] == i + 1)
                jsonw_u64(w, partition);
        jsonw_array_end(w);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
}

static void put_file_systems(const struct fs_summary *s, struct jsonw *w)
{
    jsonw_put_object(w, "FileSystems");
    fields_put(w, file_systems_fields, s);
    FIELDS_PUT_LIST(w, "List", file_system_fields, s->list, s->listed);
    jsonw_object_end(w);
}

void findings_json(const struct findings *all, uint64_t now_s, struct jsonw *w)
{
    jsonw_put_str(w, "Verdict", severity_name(all->verdict));
    jsonw_put_u64(w, "Status", all->verdict);
    jsonw_put_str(w, "Summary", all->summary);
    jsonw_put_u64(w, "AgeSeconds", findings_age_s(all, now_s));
    jsonw_put_array(w, "Findings");
    for (uint32_t i = 0; i < all->count; i++)
        put_finding(&all->list[i], w);
    jsonw_array_end(w);
    jsonw_put_u64(w, "LeftOut", all->left_out);
    jsonw_put_object(w, "Kinds");
    for (enum finding_kind k = 0; k < FINDING_KINDS; k++)
        if (all->of_kind[k] > 0)
            jsonw_put_u64(w, finding_kind_name(k), all->of_kind[k]);
    jsonw_object_end(w);
    put_capacity(&all->capacity, now_s, w);
    if (all->min_replicas[0] != '\0')
        jsonw_put_str(w, "MinReplicas", all->min_replicas);
    if (all->vdisks.count > 0 || all->vdisks.total.pins > 0)
        put_vdisks(&all->vdisks, w);
    if (all->s3.partitions > 0)
        put_s3(&all->s3, w);
    if (all->fs.partitions > 0)
        put_file_systems(&all->fs, w);
}

/* ---- from JSON ---- */

static void take_finding(const json_t *object, struct findings *out)
{
    struct finding f = {.kind = FINDING_OTHER, .severity = SEVERITY_AT_RISK};
    char word[32];

    fields_take_text(object, "Kind", word, sizeof word);
    for (enum finding_kind k = 0; k < FINDING_KINDS; k++)
        if (strcmp(word, finding_kind_name(k)) == 0)
            f.kind = k;
    fields_take_text(object, "Severity", word, sizeof word);
    for (enum severity s = SEVERITY_FINE; s <= SEVERITY_UNREADABLE; s++)
        if (strcmp(word, severity_name(s)) == 0)
            f.severity = s;
    fields_take(object, finding_fields, &f);
    if (json_is_integer(json_object_get(object, "DiskId")))
        f.disk = (uint32_t)fields_take_number(object, "DiskId") + 1;
    if (json_is_true(json_object_get(object, "HasMasterState")))
        f.faults |= FAULT_STATE;
    if (json_is_true(json_object_get(object, "Expired")))
        f.faults |= FAULT_EXPIRED;
    f.event = (uint32_t)fields_take_number(object, "Event");
    f.is_consequence = json_is_true(json_object_get(object, "Consequence"));
    findings_add(out, &f);
}

static struct capacity take_capacity(const json_t *object)
{
    const json_t *with_offline = json_object_get(object, "WithOfflineServers");
    const json_t *room = with_offline != NULL ? with_offline : object;
    struct capacity c = {
        .replicas = (uint16_t)min_u64(fields_take_number(room, "Replicas"), UINT16_MAX),
        .room_bytes = fields_take_number(room, "RoomBytes"),
        .awaits_servers = with_offline != NULL,
    };

    fields_take(object, capacity_fields, &c);
    c.type_count = FIELDS_TAKE_LIST(object, "DiskTypes", disk_type_fields, c.types);
    return c;
}

static void take_vdisks(const json_t *object, struct vdisk_summary *out)
{
    fields_take(object, vdisks_fields, out);
    out->listed = FIELDS_TAKE_LIST(object, "Disks", vdisk_fields, out->list);
}

static void take_s3(const json_t *object, struct s3_summary *out)
{
    fields_take(object, s3_fields, out);
    out->queues_listed = FIELDS_TAKE_LIST(object, "Queues", s3_queue_fields, out->queue_list);
    out->listed = FIELDS_TAKE_LIST(object, "Holders", holder_fields, out->holders);
    for (uint32_t holder = 0; holder < out->listed; holder++) {
        const json_t *partitions = json_object_get(json_array_get(json_object_get(object, "Holders"), holder), "Partitions");

        for (size_t i = 0; i < json_array_size(partitions); i++) {
            json_int_t partition = json_integer_value(json_array_get(partitions, i));

            if (partition >= 0 && partition < S3_PARTITIONS_LISTED_MAX)
                out->holder_of[partition] = (uint8_t)(holder + 1);
        }
    }
}

static void take_file_systems(const json_t *object, struct fs_summary *out)
{
    fields_take(object, file_systems_fields, out);
    out->listed = FIELDS_TAKE_LIST(object, "List", file_system_fields, out->list);
}

int findings_take(const json_t *document, uint64_t now_s, struct findings *out)
{
    const json_t *list = json_object_get(document, "Findings"), *room = json_object_get(document, "Capacity");

    if (!json_is_array(list))
        return DFS_EINVAL;
    findings_clear(out, now_s - min_u64(now_s, fields_take_number(document, "AgeSeconds")));
    out->sent_s = fields_take_number(document, "SentSecond");
    fields_take_text(document, "Summary", out->summary, sizeof out->summary);
    fields_take_text(document, "MinReplicas", out->min_replicas, sizeof out->min_replicas);
    for (size_t i = 0; i < json_array_size(list) && i < FINDINGS_MAX; i++)
        take_finding(json_array_get(list, i), out);
    out->left_out = (uint32_t)fields_take_number(document, "LeftOut");
    for (enum finding_kind k = 0; k < FINDING_KINDS && out->left_out > 0; k++)
        out->of_kind[k] = (uint32_t)fields_take_number(json_object_get(document, "Kinds"), finding_kind_name(k));
    out->capacity = take_capacity(room);
    for (enum traffic_count i = 0; i < TRAFFIC_COUNTS; i++)
        out->traffic.count[i] = fields_take_number(json_object_get(document, "Traffic"), traffic_count_name(i));
    take_vdisks(json_object_get(document, "VirtualDisks"), &out->vdisks);
    take_s3(json_object_get(document, "S3"), &out->s3);
    take_file_systems(json_object_get(document, "FileSystems"), &out->fs);
    return 0;
}

int findings_parse(struct bytes json, uint64_t now_s, struct findings *out)
{
    json_t *document = json.n <= FINDINGS_JSON_MAX ? json_loadb(json.p, json.n, 0, NULL) : NULL;
    int rc = findings_take(document, now_s, out);

    json_decref(document);
    return rc;
}

/* ---- for monitoring ---- */

void findings_metrics(const struct findings *all, const char *scope, uint64_t now_s, struct text_buffer *out)
{
    const struct {
        const char *name, *help;
        double value;
    } gauges[] = {
        {"health", "Overall health: 0 fine, 1 at risk, 2 some data cannot be read.", all->verdict},
        {"health_age_seconds", "Age of the oldest information in the health report.", (double)findings_age_s(all, now_s)},
        {"space_bytes", "Total size of the disks.", (double)all->capacity.total_bytes},
        {"space_free_bytes", "Disk space that is available for new blobs.", (double)all->capacity.available_bytes},
        {"space_days_left", "Days until the disks are full, at the rate of the last day.", capacity_days_left(&all->capacity)},
    };
    struct metric_family f;
    char name[64];

    for (size_t i = 0; i < ARRAY_LEN(gauges); i++) {
        snprintf(name, sizeof name, "dfs_%s_%s", scope, gauges[i].name);
        metric_put_double(metric_family(out, METRIC_GAUGE, name, gauges[i].help), NULL, gauges[i].value);
    }
    snprintf(name, sizeof name, "dfs_%s_findings", scope);
    f = metric_family(out, METRIC_GAUGE, name, "Problems that dfs status reports, by kind.");
    for (enum finding_kind k = 0; k < FINDING_KINDS; k++)
        metric_put(f, LABELS("kind", finding_kind_name(k)), all->of_kind[k]);
}

#define LINE(id, name, words) name ": " words "\n"
#define LINE_ROW(id, name, words) LINE(id, name, words),
static_assert(sizeof("unreadable\n" FINDING_KINDS_EACH(LINE)) <= FINDINGS_BRIEF_MAX, "all lines fit");

const char *findings_brief(const struct findings *all, char out[FINDINGS_BRIEF_MAX])
{
    static const char *const lines[] = {FINDING_KINDS_EACH(LINE_ROW)};
    size_t n = (size_t)snprintf(out, FINDINGS_BRIEF_MAX, "%s\n", severity_name(all->verdict));

    for (enum finding_kind k = 0; k < FINDING_KINDS; k++)
        if (all->of_kind[k] > 0)
            n += (size_t)snprintf(out + n, FINDINGS_BRIEF_MAX - n, "%s", lines[k]);
    return out;
}
