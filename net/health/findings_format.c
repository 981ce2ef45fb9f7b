/* Converts findings to and from JSON, and to metrics. */
#include "net/health/findings_format.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "needle/check.h"
#include "needle/err.h"
#include "net/text/ascii.h"

/* ---- to JSON ---- */

static void put_finding(const struct finding *f, struct jsonw *w)
{
    jsonw_object(w);
    jsonw_put_str(w, "Kind", finding_kind_name(f->kind));
    jsonw_put_str(w, "Severity", severity_name(f->severity));
    jsonw_put_str(w, "Server", f->server);
    jsonw_put_u64(w, "SinceSecond", f->since_s);
    jsonw_put_str(w, "What", f->what);
    jsonw_put_str(w, "Doing", f->doing);
    jsonw_put_str(w, "Advice", f->advice);
    if (f->origin[0] != '\0')
        jsonw_put_str(w, "Origin", f->origin);
    if (f->is_faulty_node)
        jsonw_put_bool(w, "FaultyNode", true);
    if (f->affects_clients)
        jsonw_put_bool(w, "AffectsClients", true);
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

static void put_disk_types(const struct capacity *c, struct jsonw *w)
{
    jsonw_put_array(w, "DiskTypes");
    for (const struct type_capacity *type = c->types; type < c->types + c->type_count; type++) {
        jsonw_object(w);
        jsonw_put_str(w, "Type", type->name);
        jsonw_put_u64(w, "FreeBytes", min_u64(type->available_bytes, INT64_MAX));
        jsonw_put_u64(w, "CapacityBytes", min_u64(type->capacity_bytes, INT64_MAX));
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

/* The numbers are sums of what servers report, and many JSON parsers, ours included, reject numbers above INT64_MAX. */
static void put_capacity(const struct capacity *c, uint64_t now_s, struct jsonw *w)
{
    char words[FINDING_TEXT_MAX];

    jsonw_put_object(w, "Capacity");
    jsonw_put_u64(w, "TotalBytes", min_u64(c->total_bytes, INT64_MAX));
    jsonw_put_u64(w, "FreeBytes", min_u64(c->available_bytes, INT64_MAX));
    jsonw_put_u64(w, "DiskFreeBytes", min_u64(c->free_bytes, INT64_MAX));
    jsonw_put_u64(w, "ReservedBytes", min_u64(c->reserved_bytes, INT64_MAX));
    jsonw_put_u64(w, "TrashBytes", min_u64(c->trash_bytes, INT64_MAX));
    jsonw_put_u64(w, "GarbageBytes", min_u64(c->garbage_bytes, INT64_MAX));
    jsonw_put_u64(w, "BytesPerDay", min_u64(c->bytes_per_day, INT64_MAX));
    if (c->replicas != 0)
        put_room(c, w);
    if (c->type_count > 0)
        put_disk_types(c, w);
    jsonw_put_double(w, "DaysLeft", capacity_days_left(c));
    jsonw_put_str(w, "Words", capacity_describe(c, now_s, words));
    jsonw_object_end(w);
}

static void put_usage(const struct journal_usage *usage, struct jsonw *w)
{
    jsonw_put_u64(w, "SizeBytes", min_u64(usage->size_bytes, INT64_MAX));
    jsonw_put_u64(w, "LiveBytes", min_u64(usage->live_bytes, INT64_MAX));
    jsonw_put_u64(w, "StoredBytes", min_u64(usage->stored_bytes, INT64_MAX));
    jsonw_put_u64(w, "PinnedBytes", min_u64(usage->pinned_bytes, INT64_MAX));
    jsonw_put_u64(w, "Pins", usage->pins);
}

static void put_vdisks(const struct vdisk_summary *s, struct jsonw *w)
{
    jsonw_put_object(w, "VirtualDisks");
    jsonw_put_u64(w, "Count", s->count);
    jsonw_put_u64(w, "Held", s->held);
    jsonw_put_u64(w, "Waiting", s->waiting);
    jsonw_put_u64(w, "LeaseEnded", s->lease_ended);
    put_usage(&s->total, w);
    jsonw_put_array(w, "Disks");
    for (const struct vdisk_status *disk = s->list; disk < s->list + s->listed; disk++) {
        jsonw_object(w);
        jsonw_put_str(w, "Name", disk->name);
        jsonw_put_str(w, "Holder", disk->holder);
        jsonw_put_bool(w, "LeaseEnded", disk->lease_ended);
        put_usage(&disk->report.usage, w);
        jsonw_put_u64(w, "Clients", disk->report.clients);
        jsonw_put_u64(w, "WaitingMs", disk->report.waiting_ms);
        jsonw_put_str(w, "Waiting", disk->report.waiting);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
    jsonw_object_end(w);
}

static void put_queues(const struct s3_summary *s, struct jsonw *w)
{
    jsonw_put_u64(w, "QueueCount", s->queues);
    jsonw_put_array(w, "Queues");
    for (const struct s3_queue *q = s->queue_list; q < s->queue_list + s->queues_listed; q++) {
        jsonw_object(w);
        s3_queue_put_members(q, w);
        jsonw_object_end(w);
    }
    jsonw_array_end(w);
}

static void put_s3(const struct s3_summary *s, struct jsonw *w)
{
    jsonw_put_object(w, "S3");
    jsonw_put_str(w, "Collection", s->collection);
    jsonw_put_u64(w, "Gateways", s->gateways);
    jsonw_put_u64(w, "ConfiguredPartitions", s->configured);
    jsonw_put_u64(w, "Partitions", s->partitions);
    jsonw_put_u64(w, "Held", s->held);
    jsonw_put_u64(w, "Waiting", s->waiting);
    jsonw_put_u64(w, "SweepsOverdue", s->overdue);
    jsonw_put_u64(w, "Counted", s->counted);
    jsonw_put_u64(w, "Buckets", min_u64(s->totals.buckets, INT64_MAX));
    jsonw_put_u64(w, "FullBuckets", min_u64(s->totals.full_buckets, INT64_MAX));
    jsonw_put_u64(w, "Objects", min_u64(s->totals.objects, INT64_MAX));
    jsonw_put_u64(w, "Bytes", min_u64(s->totals.bytes, INT64_MAX));
    jsonw_put_u64(w, "TrashObjects", min_u64(s->totals.trash_objects, INT64_MAX));
    jsonw_put_u64(w, "TrashBytes", min_u64(s->totals.trash_bytes, INT64_MAX));
    jsonw_put_u64(w, "NoncurrentBytes", min_u64(s->totals.old_bytes, INT64_MAX));
    jsonw_put_u64(w, "UploadBytes", min_u64(s->totals.upload_bytes, INT64_MAX));
    jsonw_put_u64(w, "ObjectLockBytes", min_u64(s->totals.lock_bytes, INT64_MAX));
    jsonw_put_u64(w, "Pinned", s->pinned);
    jsonw_put_u64(w, "PinnedBytes", min_u64(s->pinned_bytes, INT64_MAX));
    put_queues(s, w);
    jsonw_put_array(w, "Holders");
    for (uint32_t i = 0; i < s->listed; i++) {
        jsonw_object(w);
        jsonw_put_str(w, "Address", s->holders[i].address);
        jsonw_put_str(w, "Endpoint", s->holders[i].endpoint);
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

static void put_file_system(const struct fs_status *fs, struct jsonw *w)
{
    jsonw_object(w);
    jsonw_put_str(w, "Name", fs->report.name);
    jsonw_put_u64(w, "Partition", fs->partition);
    jsonw_put_str(w, "Holder", fs->holder);
    jsonw_put_str(w, "Collection", fs->report.collection);
    jsonw_put_u64(w, "Mounts", fs->report.mounts);
    jsonw_put_u64(w, "Files", fs->report.files);
    jsonw_put_u64(w, "Bytes", fs->report.bytes);
    jsonw_put_u64(w, "TrashFiles", fs->report.trash_files);
    jsonw_put_u64(w, "TrashBytes", fs->report.trash_bytes);
    jsonw_put_u64(w, "PinnedBytes", min_u64(fs->pinned_bytes, INT64_MAX));
    jsonw_put_u64(w, "QuotaFiles", fs->report.quota_files);
    jsonw_put_u64(w, "QuotaBytes", fs->report.quota_bytes);
    jsonw_put_u64(w, "Subvolumes", fs->report.subvolumes);
    jsonw_put_u64(w, "FullSubvolumes", fs->report.full_subvolumes);
    jsonw_put_u64(w, "Snapshots", fs->report.pins.snapshots);
    jsonw_put_u64(w, "ReadOnlyClaims", fs->report.pins.claims);
    jsonw_put_u64(w, "UnfinishedClones", fs->report.pins.clones);
    jsonw_object_end(w);
}

static void put_file_systems(const struct fs_summary *s, struct jsonw *w)
{
    jsonw_put_object(w, "FileSystems");
    jsonw_put_str(w, "Collection", s->collection);
    jsonw_put_u64(w, "Gateways", s->gateways);
    jsonw_put_u64(w, "Partitions", s->partitions);
    jsonw_put_u64(w, "Held", s->held);
    jsonw_put_u64(w, "Waiting", s->waiting);
    jsonw_put_u64(w, "SweepsOverdue", s->overdue);
    jsonw_put_u64(w, "Counted", s->counted);
    jsonw_put_u64(w, "Count", s->count);
    jsonw_put_u64(w, "Full", s->full);
    jsonw_put_u64(w, "Pinned", s->pinned);
    jsonw_put_u64(w, "PinnedBytes", min_u64(s->pinned_bytes, INT64_MAX));
    jsonw_put_u64(w, "Mounts", s->mounts);
    jsonw_put_u64(w, "Files", min_u64(s->files, INT64_MAX));
    jsonw_put_u64(w, "Bytes", min_u64(s->bytes, INT64_MAX));
    jsonw_put_u64(w, "TrashFiles", min_u64(s->trash_files, INT64_MAX));
    jsonw_put_u64(w, "TrashBytes", min_u64(s->trash_bytes, INT64_MAX));
    jsonw_put_array(w, "List");
    for (uint32_t i = 0; i < s->listed; i++)
        put_file_system(&s->list[i], w);
    jsonw_array_end(w);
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

static uint64_t number_at(const json_t *object, const char *key)
{
    json_int_t n = json_integer_value(json_object_get(object, key));

    return n > 0 ? (uint64_t)n : 0;
}

static void take_text(const json_t *object, const char *key, char *out, size_t cap)
{
    const char *text = json_string_value(json_object_get(object, key));

    snprintf(out, cap, "%s", text != NULL ? text : "");
    for (; *out != '\0'; out++)
        if (ascii_is_control(*out) && *out != '\n')
            *out = '?';
}

static void take_finding(const json_t *object, struct findings *out)
{
    struct finding f = {.kind = FINDING_OTHER, .severity = SEVERITY_AT_RISK, .since_s = number_at(object, "SinceSecond")};
    char word[32];

    take_text(object, "Kind", word, sizeof word);
    for (enum finding_kind k = 0; k < FINDING_KINDS; k++)
        if (strcmp(word, finding_kind_name(k)) == 0)
            f.kind = k;
    take_text(object, "Severity", word, sizeof word);
    for (enum severity s = SEVERITY_FINE; s <= SEVERITY_UNREADABLE; s++)
        if (strcmp(word, severity_name(s)) == 0)
            f.severity = s;
    take_text(object, "Server", f.server, sizeof f.server);
    take_text(object, "What", f.what, sizeof f.what);
    take_text(object, "Doing", f.doing, sizeof f.doing);
    take_text(object, "Advice", f.advice, sizeof f.advice);
    take_text(object, "Origin", f.origin, sizeof f.origin);
    f.is_faulty_node = json_is_true(json_object_get(object, "FaultyNode"));
    f.affects_clients = json_is_true(json_object_get(object, "AffectsClients"));
    if (json_is_integer(json_object_get(object, "DiskId")))
        f.disk = (uint32_t)number_at(object, "DiskId") + 1;
    if (json_is_true(json_object_get(object, "HasMasterState")))
        f.faults |= FAULT_STATE;
    if (json_is_true(json_object_get(object, "Expired")))
        f.faults |= FAULT_EXPIRED;
    f.event = (uint32_t)number_at(object, "Event");
    f.is_consequence = json_is_true(json_object_get(object, "Consequence"));
    findings_add(out, &f);
}

static void take_disk_types(const json_t *array, struct capacity *c)
{
    c->type_count = (uint32_t)min_u64(json_array_size(array), CAPACITY_TYPES_MAX);
    for (uint32_t i = 0; i < c->type_count; i++) {
        const json_t *object = json_array_get(array, i);

        label_text(bytes_str(json_string_value(json_object_get(object, "Type"))), c->types[i].name, sizeof c->types[i].name);
        c->types[i].available_bytes = number_at(object, "FreeBytes");
        c->types[i].capacity_bytes = number_at(object, "CapacityBytes");
    }
}

static struct capacity take_capacity(const json_t *object)
{
    const json_t *with_offline = json_object_get(object, "WithOfflineServers");
    const json_t *room = with_offline != NULL ? with_offline : object;
    struct capacity c = {
        .total_bytes = number_at(object, "TotalBytes"),
        .available_bytes = number_at(object, "FreeBytes"),
        .bytes_per_day = number_at(object, "BytesPerDay"),
        .free_bytes = number_at(object, "DiskFreeBytes"),
        .reserved_bytes = number_at(object, "ReservedBytes"),
        .trash_bytes = number_at(object, "TrashBytes"),
        .garbage_bytes = number_at(object, "GarbageBytes"),
        .replicas = (uint16_t)min_u64(number_at(room, "Replicas"), UINT16_MAX),
        .room_bytes = number_at(room, "RoomBytes"),
        .awaits_servers = with_offline != NULL,
    };

    take_disk_types(json_object_get(object, "DiskTypes"), &c);
    return c;
}

static struct journal_usage take_usage(const json_t *object)
{
    return (struct journal_usage){number_at(object, "SizeBytes"), number_at(object, "LiveBytes"), number_at(object, "StoredBytes"),
                                  number_at(object, "PinnedBytes"), (uint32_t)number_at(object, "Pins")};
}

static void take_vdisks(const json_t *object, struct vdisk_summary *out)
{
    const json_t *list = json_object_get(object, "Disks");

    out->count = (uint32_t)number_at(object, "Count");
    out->held = (uint32_t)number_at(object, "Held");
    out->waiting = (uint32_t)number_at(object, "Waiting");
    out->lease_ended = (uint32_t)number_at(object, "LeaseEnded");
    out->total = take_usage(object);
    for (; out->listed < json_array_size(list) && out->listed < VDISKS_LISTED_MAX; out->listed++) {
        const json_t *item = json_array_get(list, out->listed);
        struct vdisk_status *disk = &out->list[out->listed];

        take_text(item, "Name", disk->name, sizeof disk->name);
        take_text(item, "Holder", disk->holder, sizeof disk->holder);
        disk->lease_ended = json_is_true(json_object_get(item, "LeaseEnded"));
        disk->report.usage = take_usage(item);
        disk->report.clients = (uint32_t)number_at(item, "Clients");
        disk->report.waiting_ms = number_at(item, "WaitingMs");
        take_text(item, "Waiting", disk->report.waiting, sizeof disk->report.waiting);
    }
}

static void take_queues(const json_t *object, struct s3_summary *out)
{
    const json_t *list = json_object_get(object, "Queues");

    out->queues = (uint32_t)number_at(object, "QueueCount");
    for (; out->queues_listed < json_array_size(list) && out->queues_listed < S3_SUMMARY_QUEUES_MAX; out->queues_listed++) {
        const json_t *item = json_array_get(list, out->queues_listed);
        struct s3_queue *q = &out->queue_list[out->queues_listed];

        take_text(item, "Bucket", q->bucket, sizeof q->bucket);
        take_text(item, "Target", q->target, sizeof q->target);
        take_text(item, "LastError", q->error, sizeof q->error);
        q->length = number_at(item, "Length");
        q->lag_ms = number_at(item, "LagMs");
        q->rejected = number_at(item, "Rejected");
        q->lost = number_at(item, "Lost");
    }
}

static void take_s3(const json_t *object, struct s3_summary *out)
{
    const json_t *list = json_object_get(object, "Holders");

    take_text(object, "Collection", out->collection, sizeof out->collection);
    out->gateways = (uint32_t)number_at(object, "Gateways");
    out->configured = (uint32_t)number_at(object, "ConfiguredPartitions");
    out->partitions = (uint32_t)number_at(object, "Partitions");
    out->held = (uint32_t)number_at(object, "Held");
    out->waiting = (uint32_t)number_at(object, "Waiting");
    out->overdue = (uint32_t)number_at(object, "SweepsOverdue");
    out->counted = (uint32_t)number_at(object, "Counted");
    out->totals.buckets = number_at(object, "Buckets");
    out->totals.full_buckets = number_at(object, "FullBuckets");
    out->totals.objects = number_at(object, "Objects");
    out->totals.bytes = number_at(object, "Bytes");
    out->totals.trash_objects = number_at(object, "TrashObjects");
    out->totals.trash_bytes = number_at(object, "TrashBytes");
    out->totals.old_bytes = number_at(object, "NoncurrentBytes");
    out->totals.upload_bytes = number_at(object, "UploadBytes");
    out->totals.lock_bytes = number_at(object, "ObjectLockBytes");
    out->pinned = (uint32_t)number_at(object, "Pinned");
    out->pinned_bytes = number_at(object, "PinnedBytes");
    take_queues(object, out);
    for (; out->listed < json_array_size(list) && out->listed < S3_HOLDERS_LISTED_MAX; out->listed++) {
        const json_t *item = json_array_get(list, out->listed), *partitions = json_object_get(item, "Partitions");
        struct s3_holder_status *holder = &out->holders[out->listed];

        take_text(item, "Address", holder->address, sizeof holder->address);
        take_text(item, "Endpoint", holder->endpoint, sizeof holder->endpoint);
        for (size_t i = 0; i < json_array_size(partitions); i++) {
            json_int_t partition = json_integer_value(json_array_get(partitions, i));

            if (partition >= 0 && partition < S3_PARTITIONS_LISTED_MAX)
                out->holder_of[partition] = (uint8_t)(out->listed + 1);
        }
    }
}

static void take_file_system(const json_t *object, struct fs_status *out)
{
    take_text(object, "Name", out->report.name, sizeof out->report.name);
    out->partition = (uint32_t)number_at(object, "Partition");
    take_text(object, "Holder", out->holder, sizeof out->holder);
    take_text(object, "Collection", out->report.collection, sizeof out->report.collection);
    out->report.mounts = (uint32_t)number_at(object, "Mounts");
    out->report.files = number_at(object, "Files");
    out->report.bytes = number_at(object, "Bytes");
    out->report.trash_files = number_at(object, "TrashFiles");
    out->report.trash_bytes = number_at(object, "TrashBytes");
    out->pinned_bytes = number_at(object, "PinnedBytes");
    out->report.subvolumes = number_at(object, "Subvolumes");
    out->report.full_subvolumes = number_at(object, "FullSubvolumes");
    out->report.pins.snapshots = (uint32_t)number_at(object, "Snapshots");
    out->report.pins.claims = (uint32_t)number_at(object, "ReadOnlyClaims");
    out->report.pins.clones = (uint32_t)number_at(object, "UnfinishedClones");
    out->report.quota_files = number_at(object, "QuotaFiles");
    out->report.quota_bytes = number_at(object, "QuotaBytes");
}

static void take_file_systems(const json_t *object, struct fs_summary *out)
{
    const json_t *list = json_object_get(object, "List");

    take_text(object, "Collection", out->collection, sizeof out->collection);
    out->gateways = (uint32_t)number_at(object, "Gateways");
    out->partitions = (uint32_t)number_at(object, "Partitions");
    out->held = (uint32_t)number_at(object, "Held");
    out->waiting = (uint32_t)number_at(object, "Waiting");
    out->overdue = (uint32_t)number_at(object, "SweepsOverdue");
    out->counted = (uint32_t)number_at(object, "Counted");
    out->count = (uint32_t)number_at(object, "Count");
    out->full = (uint32_t)number_at(object, "Full");
    out->pinned = (uint32_t)number_at(object, "Pinned");
    out->pinned_bytes = number_at(object, "PinnedBytes");
    out->mounts = number_at(object, "Mounts");
    out->files = number_at(object, "Files");
    out->bytes = number_at(object, "Bytes");
    out->trash_files = number_at(object, "TrashFiles");
    out->trash_bytes = number_at(object, "TrashBytes");
    for (; out->listed < json_array_size(list) && out->listed < FILE_SYSTEMS_LISTED_MAX; out->listed++)
        take_file_system(json_array_get(list, out->listed), &out->list[out->listed]);
}

int findings_take(const json_t *document, uint64_t now_s, struct findings *out)
{
    const json_t *list = json_object_get(document, "Findings"), *room = json_object_get(document, "Capacity");

    if (!json_is_array(list))
        return DFS_EINVAL;
    findings_clear(out, now_s - min_u64(now_s, number_at(document, "AgeSeconds")));
    out->sent_s = number_at(document, "SentSecond");
    take_text(document, "Summary", out->summary, sizeof out->summary);
    take_text(document, "MinReplicas", out->min_replicas, sizeof out->min_replicas);
    for (size_t i = 0; i < json_array_size(list) && i < FINDINGS_MAX; i++)
        take_finding(json_array_get(list, i), out);
    out->left_out = (uint32_t)number_at(document, "LeftOut");
    for (enum finding_kind k = 0; k < FINDING_KINDS && out->left_out > 0; k++)
        out->of_kind[k] = (uint32_t)number_at(json_object_get(document, "Kinds"), finding_kind_name(k));
    out->capacity = take_capacity(room);
    for (enum traffic_count i = 0; i < TRAFFIC_COUNTS; i++)
        out->traffic.count[i] = number_at(json_object_get(document, "Traffic"), traffic_count_name(i));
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
_Static_assert(sizeof("unreadable\n" FINDING_KINDS_EACH(LINE)) <= FINDINGS_BRIEF_MAX, "all lines fit");

const char *findings_brief(const struct findings *all, char out[FINDINGS_BRIEF_MAX])
{
    static const char *const lines[] = {FINDING_KINDS_EACH(LINE_ROW)};
    size_t n = (size_t)snprintf(out, FINDINGS_BRIEF_MAX, "%s\n", severity_name(all->verdict));

    for (enum finding_kind k = 0; k < FINDING_KINDS; k++)
        if (all->of_kind[k] > 0)
            n += (size_t)snprintf(out + n, FINDINGS_BRIEF_MAX - n, "%s", lines[k]);
    return out;
}
